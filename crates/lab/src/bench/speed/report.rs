//! The samples and their goals as Markdown tables.

use super::goals::{CPU, Field, MEDIAN, P99, RATE, THREAD, goals, limit, ratio, select};
use super::rows::{ROWS, Row};
use super::sample::{Sample, Server};
use crate::numbers::{median, short};

const HEAD: &str = "| row | server | per second | ratio | p99, ms | CPU, µs | busiest thread, µs \
    | main thread, µs | serial | projected ceiling per second | failed | limit |\n\
    |---|---|---|---|---|---|---|---|---|---|---|---|\n";
const GOALS_HEAD: &str = "| row | server | measure | result | goal | reached |\n\
    |---|---|---|---|---|---|\n";
const ARRIVALS_HEAD: &str = "| row | server | median, ms | median over etcd's | p99, ms \
    | p99 over etcd's |\n|---|---|---|---|---|---|\n";

/// Formats the medians over all rounds.
pub fn markdown(samples: &[Sample]) -> String {
    let (mut figures, mut verdicts) = (String::from(HEAD), String::from(GOALS_HEAD));
    let mut latencies = String::new();
    for row in ROWS {
        let mut servers = Vec::new();
        for sample in samples.iter().filter(|sample| sample.row == row.name) {
            if !servers.contains(&sample.server) {
                servers.push(sample.server);
            }
        }
        for server in servers {
            figures += &line(samples, row, server);
            if row.arrivals_per_second.is_some() {
                latencies += &latency_line(samples, row, server);
            }
            for (measure, result, goal) in goals(samples, row, server) {
                let (row, verdict) = (row.name, goal.cells("", Some(result)));
                verdicts +=
                    &format!("| {row} | {server} | {measure} | {result:.3} | {verdict} |\n");
            }
        }
    }
    match latencies.is_empty() {
        true => format!("{figures}\n{verdicts}"),
        false => format!("{figures}\n{verdicts}\n{ARRIVALS_HEAD}{latencies}"),
    }
}

/// Formats the latencies of a fixed-rate workload, in which only latency distinguishes servers.
fn latency_line(samples: &[Sample], row: &Row, server: Server) -> String {
    let (own, reference) = ((row.name, server), (row.name, row.reference()));
    let cells = [MEDIAN, P99].map(|field| {
        let ms = median(&Vec::from_iter(select(samples, own).into_iter().map(field)));
        let times = ratio(samples, own, field, reference, field).filter(|_| own != reference);
        let times = times.map_or("-".into(), |times| format!("{times:.2}x"));
        format!("{} | {times}", ms.filter(|ms| ms.is_finite()).map_or("-".into(), short))
    });
    format!("| {} | {server} | {} |\n", row.name, cells.join(" | "))
}

fn line(samples: &[Sample], row: &Row, server: Server) -> String {
    let own = select(samples, (row.name, server));
    let show = |figures: Vec<f64>| median(&figures).map_or("-".into(), short);
    let of = |field: Field| show(own.iter().map(|sample| field(sample)).collect());
    let against = |field, other| {
        let ratio = ratio(samples, (row.name, server), field, (row.name, row.reference()), other);
        ratio.filter(|_| server != row.reference())
    };
    let mut names: Vec<&str> = own.iter().map(|sample| &*sample.busiest_thread).collect();
    names.sort_unstable();
    names.dedup();
    let cells = [
        row.name.into(),
        server.to_string(),
        of(RATE),
        against(RATE, RATE).map_or("-".into(), |ratio| format!("{ratio:.2}x")),
        show(own.iter().filter_map(|sample| sample.p99_ms).collect()),
        of(CPU),
        format!("{} ({})", of(THREAD), names.join(", ")),
        of(|sample| sample.main_thread_us),
        against(THREAD, CPU).map_or("-".into(), |serial| format!("{serial:.3}")),
        if server == row.reference() { "-".into() } else { of(|it| 1e6 / it.busiest_thread_us) },
        own.iter().map(|sample| sample.failed).sum::<u64>().to_string(),
        limit(row, server).into(),
    ];
    format!("| {} |\n", cells.join(" | "))
}
