//! Measures how the cost of a write scales. One dimension varies at a time, and each of its values
//! is a workload, such as `keys-1000`.

use std::time::Duration;

use tokio::time::sleep;

use super::http::V2;
use crate::bench::clients::wrk::{Load, PUTS};
use crate::bench::error::Result;
use crate::bench::options::Setup;
use crate::bench::plot::{self, Panel};
use crate::bench::report::distinct;
use crate::bench::results::{Metric, Results, Series};
use crate::bench::server::Subject::Caspaxos;
use crate::bench::workload::{Schedule, Suite, Workload};

/// A pause in which the requests left over from a load finish. Otherwise they would compete with
/// the next load, as if there were twice the connections.
const SETTLING: Duration = Duration::from_millis(250);

/// A name, its values, and how one of them changes the load or the cluster.
type Dimension = (&'static str, &'static [u64], fn(u64, &mut Load, &mut Setup));

const DIMENSIONS: [Dimension; 5] = [
    ("connections", &[1, 8, 64, 256, 1_024], |at, load, _| load.connections = at as usize),
    ("keys", &[1_000, 100_000, 1_000_000], |at, load, setup| {
        (load.keys, setup.preloaded_keys) = (at, at);
    }),
    ("value-bytes", &[100, 1_024, 65_536], |at, load, _| load.value_bytes = at as usize),
    ("nodes", &[3, 5, 7], |at, _, setup| setup.nodes = at as u16),
    ("shards", &[1, 2], |at, _, setup| setup.shards = at as u16),
];

/// Returns the dimensions with these names, or all if there is none.
pub fn select(names: &[String]) -> Result<Vec<Suite>, String> {
    let mut suites = Vec::from(DIMENSIONS.map(suite));
    let known = Vec::from_iter(suites.iter().map(|suite| suite.name));
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(format!("there is no dimension \"{name}\"; choose from {}", known.join(", ")));
    }
    suites.retain(|suite| names.is_empty() || names.iter().any(|name| name == suite.name));
    Ok(suites)
}

fn suite((name, points, vary): Dimension) -> Suite {
    let point = |&at: &u64| {
        let (mut load, mut setup) = (PUTS, Setup::default());
        vary(at, &mut load, &mut setup);
        let subjects = if name == "shards" { &[Caspaxos] } else { V2 };
        let workload = Workload::new(format!("{name}-{at}"), subjects, async move |testbed| {
            // Warm the server up, and write values of the measured size.
            load.run(testbed, Duration::from_secs(1)).await?;
            sleep(SETTLING).await;
            let sample = load.measure(testbed).await;
            sleep(SETTLING).await;
            sample
        });
        Workload { setup, ..workload }
    };
    Suite::new(name, Schedule::Turns, points.iter().map(point).collect())
}

/// Plots the write rates of each dimension that was measured.
pub fn svg(results: &Results) -> Result<String> {
    let panel = |(name, points, _): Dimension| {
        let servers = results.series.iter().filter(|it| it.group == name).map(|it| it.server);
        let curves = distinct(servers).into_iter().map(|server| {
            let at = |at| results.get(&format!("{name}-{at}"), server, Metric::PerSecond);
            (server.to_string(), points.iter().map(|it| at(it).map(Series::summary)).collect())
        });
        let ticks = points.iter().map(u64::to_string).collect();
        Panel { title: format!("PUT/s by {name}"), ticks, curves: curves.collect() }
    };
    let panels = DIMENSIONS.map(panel).into_iter().filter(|panel| !panel.curves.is_empty());
    plot::draw(&Vec::from_iter(panels))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bench::server::{Server, Subject};

    #[test]
    fn each_measured_dimension_has_a_panel() {
        let mut results = Results::default();
        for (name, rate) in [("nodes-3", 2_000.0), ("nodes-5", 500.0)] {
            results.add("nodes", name, Server::of(Subject::Raft), vec![(Metric::PerSecond, rate)]);
        }
        let svg = svg(&results).unwrap();
        for text in ["PUT/s by nodes", "Raft", "3", "5", "7", "2,000"] {
            assert!(svg.contains(&format!("\n{text}\n")), "{text} is not in: {svg}");
        }
        assert!(!svg.contains("connections"), "{svg}");
    }
}
