//! What clients ask the nodes of a cluster, as it happens: how much a second, with which
//! outcome, and how long it takes.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;

use super::dump::{aligned, row};
use super::output::say_anew;
use super::{ControlError, metrics, require_one_cluster};
use client::{Endpoint, Operator};
use config::Cluster;

/// How long a node may take to tell what it knows of all.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The figures of one node.
#[derive(Default)]
struct Figures {
    /// Requests that were done, or whose key was not as they wanted it.
    done: f64,
    /// Those that failed, may have, or were refused.
    undone: f64,
    /// How many requests took no longer than so many seconds, by the bits of that: positive
    /// numbers are in the order of their bits.
    within: BTreeMap<u64, f64>,
    /// Seconds of a processor.
    processor: f64,
    memory_bytes: f64,
    connections: f64,
}

/// Shows a line for each node again and again, `count` times if that is given. It belongs
/// to an actix system.
pub async fn show_top(
    file: &Path,
    every: Duration,
    count: Option<u64>,
) -> Result<(), ControlError> {
    show_top_of(&Cluster::load(file)?, every, count).await
}

/// Like [`show_top`], for a loaded cluster file.
pub async fn show_top_of(
    cluster: &Cluster,
    every: Duration,
    count: Option<u64>,
) -> Result<(), ControlError> {
    let urls = cluster.in_order().filter_map(|node| node.admin_url());
    let nodes: Vec<Operator> = urls.map(|url| Operator::new(&url.to_string())).collect();
    require_one_cluster(nodes.iter().map(Operator::url)).await?;
    show(async || ask(&nodes).await, every, count).await
}

/// Like [`show_top`], for client addresses.
pub async fn show_top_at(
    endpoints: &[Endpoint],
    every: Duration,
    count: Option<u64>,
) -> Result<(), ControlError> {
    require_one_cluster(endpoints.iter().map(Endpoint::url)).await?;
    let nodes: Vec<_> = endpoints.iter().map(|it| (it.name(), Operator::new(it.url()))).collect();
    show(async || ask_each(&nodes).await, every, count).await
}

async fn show(
    sample: impl AsyncFn() -> Result<Told, ControlError>,
    every: Duration,
    count: Option<u64>,
) -> Result<(), ControlError> {
    let (mut before, mut since) = (sample().await?, Instant::now());
    let mut left = count.unwrap_or(u64::MAX);
    while left > 0 {
        tokio::time::sleep(every).await;
        let (now, at) = (sample().await?, Instant::now());
        let mut table = vec![row([
            "node", "done/s", "undone/s", "p50 ms", "p99 ms", "clients", "cpu", "memory",
        ])];
        table.extend(now.iter().map(|(node, now)| {
            let [now, before] = [Some(now), before.get(node)].map(|told| told?.as_ref().ok());
            match (now, before) {
                (Some(now), Some(before)) => line(node, before, now, at - since),
                _ => row([node, "-", "-", "-", "-", "-", "-", "-"]),
            }
        }));
        let mut lines = aligned(&table);
        lines
            .extend(now.iter().filter_map(|(node, told)| {
                told.as_ref().err().map(|why| format!("{node}: {why}"))
            }));
        say_anew(&lines);
        (before, since) = (now, at);
        left -= 1;
    }
    Ok(())
}

type Told = BTreeMap<String, Result<Figures, String>>;

/// Fails if no node responds.
async fn ask_each(nodes: &[(&str, Operator)]) -> Result<Told, ControlError> {
    let each = nodes.iter().map(async |(name, node)| {
        let text = metrics::read(node, TIMEOUT).await.map_err(|error| error.to_string());
        (name.to_string(), text.map(|text| Figures::read(&text)))
    });
    let told: Told = join_all(each).await.into_iter().collect();
    let errors: Option<Vec<_>> = told.values().map(|it| it.as_ref().err().cloned()).collect();
    errors.map_or(Ok(told), |errors| Err(ControlError::NotNow(errors.join("; "))))
}

/// What the first node that answers knows of all.
async fn ask(nodes: &[Operator]) -> Result<Told, ControlError> {
    let mut last = "no node of the cluster file has an admin listener".to_owned();
    for node in nodes {
        match node.get("/nodes", TIMEOUT).await {
            Ok(answer) => {
                let each = answer.as_array().into_iter().flatten().map(|told| {
                    let text = |field: &str| told[field].as_str();
                    let figures = text("metrics").map(Figures::read);
                    let why = || text("error").unwrap_or("no metrics reported").to_owned();
                    (text("node").unwrap_or_default().to_owned(), figures.ok_or_else(why))
                });
                return Ok(each.collect());
            }
            Err(error) => last = error.to_string(),
        }
    }
    Err(ControlError::NotNow(last))
}

impl Figures {
    /// Reads the text format of Prometheus.
    fn read(text: &str) -> Figures {
        let mut figures = Figures::default();
        for line in text.lines().filter(|line| !line.starts_with('#')) {
            let Some((name, value)) = line.rsplit_once(' ') else { continue };
            let Ok(value) = value.parse::<f64>() else { continue };
            let (name, labels) = name.split_once('{').unwrap_or((name, ""));
            let label = |name: &str| {
                let mut labels = labels.trim_end_matches('}').split(',');
                let quoted = labels.find_map(|label| label.strip_prefix(name)?.strip_prefix('='));
                quoted.unwrap_or_default().trim_matches('"')
            };
            match name {
                "gryadka_request_duration_seconds_count" if label("api") != "admin" => {
                    match label("outcome") {
                        "done" | "precondition" => figures.done += value,
                        _ => figures.undone += value,
                    }
                }
                "gryadka_request_duration_seconds_bucket" if label("api") != "admin" => {
                    let bound: f64 = label("le").parse().unwrap_or(f64::INFINITY);
                    *figures.within.entry(bound.to_bits()).or_default() += value;
                }
                "gryadka_processor_seconds_total" => figures.processor = value,
                "process_resident_memory_bytes" => figures.memory_bytes = value,
                "gryadka_client_connections" => figures.connections = value,
                _ => {}
            }
        }
        figures
    }

    /// The time that this share of the requests since `before` did not exceed, in seconds,
    /// as Prometheus estimates it; `None` when there were none.
    fn quantile(&self, before: &Figures, share: f64) -> Option<f64> {
        let grown = self.within.iter().map(|(bound, count)| {
            (f64::from_bits(*bound), count - before.within.get(bound).copied().unwrap_or_default())
        });
        let grown: Vec<(f64, f64)> = grown.collect();
        let rank = share * grown.last().map(|(_, all)| *all).filter(|all| *all > 0.0)?;
        let at = grown.iter().position(|(_, count)| *count >= rank)?;
        let (low, below) = if at == 0 { (0.0, 0.0) } else { grown[at - 1] };
        let (high, up_to) = grown[at];
        Some(if high.is_finite() {
            low + (high - low) * (rank - below) / (up_to - below)
        } else {
            low
        })
    }
}

fn line(node: &str, before: &Figures, now: &Figures, passed: Duration) -> Vec<String> {
    let passed = passed.as_secs_f64();
    // A node that was started anew counts from nothing.
    let rate = |before: f64, now: f64| format!("{:.0}", (now - before).max(0.0) / passed);
    let time = |share: f64| {
        let time = now.quantile(before, share);
        time.map_or_else(|| "-".into(), |seconds| format!("{:.1}", seconds * 1000.0))
    };
    vec![
        node.to_owned(),
        rate(before.done, now.done),
        rate(before.undone, now.undone),
        time(0.5),
        time(0.99),
        now.connections.to_string(),
        format!("{:.0} %", (now.processor - before.processor).max(0.0) / passed * 100.0),
        format!("{:.0} MB", now.memory_bytes / 1e6),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_and_times_are_those_between_two_looks() {
        let told = |count: u64, slow: u64| {
            let labels = r#"api="raw",method="PUT",outcome="done""#;
            let name = "gryadka_request_duration_seconds";
            Figures::read(&format!(
                "# TYPE {name} histogram\n{name}_bucket{{{labels},le=\"0.001\"}} {}\n\
                 {name}_bucket{{{labels},le=\"0.004\"}} {count}\n\
                 {name}_bucket{{{labels},le=\"+Inf\"}} {count}\n{name}_count{{{labels}}} {count}\n\
                 {name}_count{{api=\"admin\",outcome=\"done\"}} 99\ngryadka_processor_seconds_total {}\n",
                count - slow,
                count as f64 / 1000.0,
            ))
        };
        let line = line("p1", &told(100, 0), &told(300, 20), Duration::from_secs(2));
        assert_eq!(line, ["p1", "100", "0", "0.6", "3.7", "0", "10 %", "0 MB"]);
    }
}
