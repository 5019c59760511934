//! A soak test: checks that throughput holds, and memory and disk use stay bounded, under sustained
//! full load.

use std::convert::Infallible;
use std::time::Duration;

use indicatif::ProgressBar;
use serde::Serialize;

use super::fill::fill;
use super::table::{CONNECTIONS, VALUE_BYTES};
use super::{BenchError, ClusterSize, Figure, Load, Place, RunningCluster, Subject, Work};
use crate::numbers::short;

/// The settings of a soak test.
#[derive(Clone, Debug)]
pub struct SoakOptions {
    /// The system under test.
    pub subject: Subject,
    /// The number of measurement windows.
    pub windows: u32,
    /// The length of a measurement window.
    pub window: Duration,
    /// The number of keys, all of which are preloaded.
    pub keys: u64,
    /// Where the cluster runs.
    pub place: Place,
}

/// The results of a soak test.
#[derive(Debug, Serialize)]
pub struct Soak {
    subject: Subject,
    windows: Vec<Window>,
}

#[derive(Debug, Serialize)]
struct Window {
    figure: Figure,
    /// The highest memory use of any node at the end of the window.
    memory_bytes: u64,
    /// The peak disk use of all nodes together during the window.
    disk_bytes: u64,
}

/// How often disk use is sampled.
const LOOK: Duration = Duration::from_secs(1);

/// Sends durable writes to one node continuously.
pub async fn soak(options: &SoakOptions) -> Result<Soak, BenchError> {
    let subject = options.subject;
    let cluster = RunningCluster::start(subject, ClusterSize::default(), &options.place, 1).await?;
    let leader = cluster.leader();
    let load = Load {
        work: Work::Put,
        urls: &cluster.urls[leader..=leader],
        connections: CONNECTIONS,
        keys: options.keys,
        value_bytes: VALUE_BYTES,
        duration: options.window,
    };
    fill(&cluster, 0..options.keys, VALUE_BYTES).await?;
    let progress = ProgressBar::new(options.windows.into()).with_message("windows");
    let mut windows = Vec::new();
    for _ in 0..options.windows {
        let mut disk_bytes = 0;
        let figure = tokio::select! {
            figure = load.run(subject, &cluster.directory) => figure?,
            never = look_at_disk(&cluster, &mut disk_bytes) => match never {},
        };
        let memory_bytes = cluster.memory_bytes();
        windows.push(Window { figure, memory_bytes, disk_bytes });
        progress.inc(1);
    }
    progress.finish_and_clear();
    Ok(Soak { subject, windows })
}

async fn look_at_disk(cluster: &RunningCluster, most: &mut u64) -> Infallible {
    loop {
        *most = cluster.disk_bytes().max(*most);
        tokio::time::sleep(LOOK).await;
    }
}

impl Soak {
    /// Formats a Markdown table with a row for each window, and compares the last with the second.
    pub fn markdown(&self) -> String {
        let mut text = format!(
            "{}:\n\n| window | PUT/s | p50 ms | p99 ms | p99.9 ms | of p50 (goal 5x) | errors | \
             MiB of the largest node | MiB on disk, all nodes |\n|{}\n",
            self.subject,
            "---|".repeat(9),
        );
        for (number, window) in (1..).zip(&self.windows) {
            let Window { figure, memory_bytes, disk_bytes } = window;
            let milliseconds = |us: u64| short(us as f64 / 1e3);
            let mib = |bytes: u64| short(bytes as f64 / f64::from(1 << 20));
            text += &format!(
                "| {number} | {} | {} | {} | {} | {:.1}x | {} | {} | {} |\n",
                short(figure.per_second()),
                milliseconds(figure.p50_us),
                milliseconds(figure.p99_us),
                milliseconds(figure.p999_us),
                figure.p999_us as f64 / figure.p50_us.max(1) as f64,
                figure.errors,
                mib(*memory_bytes),
                mib(*disk_bytes),
            );
        }
        // Compare with the second window, because the first is the warm-up.
        if let [_, second, .., last] = &self.windows[..] {
            let ratio = |what: fn(&Window) -> f64| what(last) / what(second);
            text += &format!(
                "\nThe last window beside the second: {:.2}x PUT/s, {:.2}x memory, {:.2}x disk.\n",
                ratio(|window| window.figure.per_second()),
                ratio(|window| window.memory_bytes as f64),
                ratio(|window| window.disk_bytes as f64),
            );
        }
        text
    }
}
