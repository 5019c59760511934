//! `gryadkactl top`: a live view of each node's request rates, latencies, disk and links.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use health::{Timings, slow_parts};

use crate::cluster::members::Skipped;
use crate::cluster::metrics::Metrics;
use crate::cluster::{ClusterHandle, Node};
use crate::error::ControlError;
use crate::output::table::{aligned, row};
use crate::output::{is_output_closed, redraw};

/// The metrics of one node.
#[derive(Default)]
struct NodeMetrics {
    /// Requests that succeeded or failed only their precondition.
    done: f64,
    /// Requests that failed, were rejected, or have an unknown outcome.
    undone: f64,
    /// The cumulative latency histogram. Each key is a bucket's upper bound in seconds, as
    /// `f64::to_bits`, which preserves the order of positive floats.
    within: BTreeMap<u64, f64>,
    /// When the process started.
    started: f64,
    /// CPU time, in seconds.
    processor: f64,
    memory_bytes: f64,
    connections: f64,
    timings: Timings,
    /// On CASPaxos, the round trip to a quorum in seconds. Only requests update it.
    quorum_round_trip: Option<f64>,
}

/// Prints a line for each node at the interval `every`, `count` times or forever. One of the admin
/// listeners in `admins` collects the metrics of all nodes.
pub async fn show_top_of(
    admins: &ClusterHandle,
    every: Duration,
    count: Option<u64>,
) -> Result<(), ControlError> {
    if admins.nodes().is_empty() {
        return Err(ControlError::NotNow(
            "no node of the cluster file has an admin listener".into(),
        ));
    }
    show(async || ask(admins).await, every, count).await
}

/// Prints the lines of [`show_top_of`], with the metrics from each member's client listener.
pub async fn show_top_at(
    cluster: &ClusterHandle,
    every: Duration,
    count: Option<u64>,
) -> Result<(), ControlError> {
    let (mut all, mut is_complete) = (cluster.clone(), false);
    let sample = async || {
        let mut skipped = Skipped::default();
        // Look again while a member is missing, because it may have come back.
        if !is_complete {
            (all, skipped) = all.with_all_members().await;
            is_complete = skipped.0.is_empty();
        }
        ask_each(&all, skipped).await
    };
    show(sample, every, count).await
}

async fn show(
    mut sample: impl AsyncFnMut() -> Result<Poll, ControlError>,
    every: Duration,
    count: Option<u64>,
) -> Result<(), ControlError> {
    let (mut before, mut since) = (sample().await?, Instant::now());
    let mut left = count.unwrap_or(u64::MAX);
    while left > 0 && !is_output_closed() {
        tokio::time::sleep(every).await;
        let (now, at) = (sample().await?, Instant::now());
        let mut table = vec![row([
            "node", "done/s", "undone/s", "p50 ms", "p99 ms", "clients", "cpu", "memory",
            "sync ms", "rtt ms",
        ])];
        table.extend(now.iter().map(|(node, now)| {
            let [now, before] = [Some(now), before.get(node)].map(|data| data?.as_ref().ok());
            match (now, before) {
                // The counters of a node that has restarted say nothing about this interval.
                (Some(now), Some(before)) if now.started == before.started => {
                    line(node, before, now, at - since)
                }
                _ => row([node, "-", "-", "-", "-", "-", "-", "-", "-", "-"]),
            }
        }));
        let mut lines = aligned(&table);
        lines.extend(failures(&now).0.iter().map(|(node, why)| format!("{node}: {why}")));
        let timings =
            now.iter().filter_map(|(node, it)| Some((&**node, &it.as_ref().ok()?.timings)));
        lines.extend(slow_parts(timings));
        redraw(&lines);
        (before, since) = (now, at);
        left -= 1;
    }
    failures(&before).require_none()
}

/// One sample of the cluster: each node's metrics or error, by the node's name.
type Poll = BTreeMap<String, Result<NodeMetrics, String>>;

fn failures(poll: &Poll) -> Skipped {
    let failed =
        poll.iter().filter_map(|(node, it)| Some((node.clone(), it.as_ref().err()?.clone())));
    Skipped(failed.collect())
}

/// Reads each node's own metrics. Fails only if no node responds.
async fn ask_each(cluster: &ClusterHandle, skipped: Skipped) -> Result<Poll, ControlError> {
    let timeout = cluster.timeouts().dial;
    let each = cluster.ask_all(async |node| Metrics::read(node, timeout).await).await;
    let each = cluster.nodes().iter().zip(each).map(|(node, metrics)| {
        let figures = metrics.map(|it| NodeMetrics::of(&it)).map_err(|error| error.to_string());
        (node.name().to_owned(), figures)
    });
    let data: Poll =
        each.chain(skipped.0.into_iter().map(|(name, why)| (name, Err(why)))).collect();
    let errors: Option<Vec<_>> = data.values().map(|it| it.as_ref().err().cloned()).collect();
    errors.map_or(Ok(data), |errors| Err(ControlError::NotNow(errors.join("; "))))
}

/// Gets the metrics of all nodes through the first node that responds.
async fn ask(admins: &ClusterHandle) -> Result<Poll, ControlError> {
    let get = async |node: &Node| node.get("/nodes", admins.timeouts().dial).await;
    let answer = admins.ask_any(Duration::ZERO, |_| true, get).await?;
    let each = answer.as_array().into_iter().flatten().map(|data| {
        let text = |field: &str| data[field].as_str();
        let figures = text("metrics").map(|text| NodeMetrics::of(&Metrics::parse(text)));
        let why = || text("error").unwrap_or("no metrics reported").to_owned();
        (text("node").unwrap_or_default().to_owned(), figures.ok_or_else(why))
    });
    Ok(each.collect())
}

impl NodeMetrics {
    fn of(metrics: &Metrics) -> NodeMetrics {
        let get = |name| metrics.get(name).unwrap_or_default();
        let mut figures = NodeMetrics {
            started: get("process_start_time_seconds"),
            timings: metrics.timings(),
            quorum_round_trip: metrics.get("gryadka_quorum_round_trip_seconds"),
            processor: get("gryadka_processor_seconds_total"),
            memory_bytes: get("process_resident_memory_bytes"),
            connections: get("gryadka_client_connections"),
            ..NodeMetrics::default()
        };
        let of_clients = |name| metrics.all(name).filter(|it| it.label("api") != "admin");
        for sample in of_clients("gryadka_request_duration_seconds_count") {
            match sample.label("outcome") {
                "done" | "precondition" => figures.done += sample.value,
                _ => figures.undone += sample.value,
            }
        }
        for sample in of_clients("gryadka_request_duration_seconds_bucket") {
            let bound: f64 = sample.label("le").parse().unwrap_or(f64::INFINITY);
            *figures.within.entry(bound.to_bits()).or_default() += sample.value;
        }
        figures
    }

    /// Estimates a latency quantile of the requests since `before`, in seconds, as Prometheus
    /// does. Returns `None` if there were no requests.
    fn quantile(&self, before: &NodeMetrics, share: f64) -> Option<f64> {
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

fn line(node: &str, before: &NodeMetrics, now: &NodeMetrics, passed: Duration) -> Vec<String> {
    let passed = passed.as_secs_f64();
    let rate = |before: f64, now: f64| format!("{:.0}", (now - before) / passed);
    let shown = |ms: Option<f64>| ms.map_or_else(|| "-".into(), |ms| format!("{ms:.1}"));
    let time = |share: f64| shown(now.quantile(before, share).map(|seconds| seconds * 1000.0));
    let to_quorum = now.quorum_round_trip.filter(|_| now.done > before.done);
    let farthest = now.timings.round_trips_ms.values().copied().reduce(f64::max);
    vec![
        node.to_owned(),
        rate(before.done, now.done),
        rate(before.undone, now.undone),
        time(0.5),
        time(0.99),
        now.connections.to_string(),
        format!("{:.0} %", (now.processor - before.processor) / passed * 100.0),
        format!("{:.0} MB", now.memory_bytes / 1e6),
        shown(now.timings.sync_ms),
        shown(farthest.or(to_quorum.map(|seconds| seconds * 1000.0))),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_and_times_are_those_between_two_looks() {
        let data = |count: u64, slow: u64| {
            let labels = r#"api="raw",method="PUT",outcome="done""#;
            let name = "gryadka_request_duration_seconds";
            NodeMetrics::of(&Metrics::parse(&format!(
                "# TYPE {name} histogram\n{name}_bucket{{{labels},le=\"0.001\"}} {}\n\
                 {name}_bucket{{{labels},le=\"0.004\"}} {count}\n\
                 {name}_bucket{{{labels},le=\"+Inf\"}} {count}\n{name}_count{{{labels}}} {count}\n\
                 {name}_count{{api=\"admin\",outcome=\"done\"}} 99\ngryadka_processor_seconds_total {}\n",
                count - slow,
                count as f64 / 1000.0,
            )))
        };
        let line = line("p1", &data(100, 0), &data(300, 20), Duration::from_secs(2));
        assert_eq!(line, ["p1", "100", "0", "0.6", "3.7", "0", "10 %", "0 MB", "-", "-"]);
    }
}
