//! Latency in a cluster whose three nodes are far apart.

use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use kv::{Command, Key};
use load::cluster::ClusterError;

use super::LabError;
use super::deployment::DeployedTarget;
use super::hosts::Host;
use super::packet_delay::separate;
use super::statistics::Latency;
use super::target::Target;
use crate::bench::plot::{Panel, draw};
use crate::driver::{Client, leader};

const NAMES: [&str; 3] = ["A", "B", "C"];
/// Clients per region, each with its own key.
const CLIENTS: usize = 4;
/// Requests in this initial period open connections and create keys, and are not counted.
const WARM_UP: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// Three regions, and the latencies measured in them.
pub struct Regions {
    hosts: Vec<Host>,
    round_trips: [Duration; 3],
    measured: Vec<Measured>,
}

struct Measured {
    target: String,
    leader: Option<usize>,
    writes: Vec<Sample>,
    reads: Vec<Sample>,
}

/// What the clients of one region saw.
struct Sample {
    latency: Option<Latency>,
    errors: usize,
}

/// The round trip between two different regions.
fn between(round_trips: [Duration; 3], one: usize, other: usize) -> Duration {
    round_trips[one + other - 1]
}

impl Regions {
    /// Creates regions with the round trips A-B, A-C and B-C, in an
    /// [`isolated`](super::isolated) process.
    pub fn new(round_trips: [Duration; 3]) -> Result<Regions, LabError> {
        let hosts = Host::make(3)?;
        separate(&hosts, |one, other| between(round_trips, one, other))?;
        Ok(Regions { hosts, round_trips, measured: Vec::new() })
    }

    /// Starts a target under `directory`, then writes and reads in all regions for `time` each.
    pub async fn measure(
        &mut self,
        target: &Target,
        time: Duration,
        directory: &Path,
    ) -> Result<(), LabError> {
        target.version()?;
        let directory = directory.join("run");
        let site = DeployedTarget::open(target, &self.hosts, &directory, false).await?;
        let urls = site.cluster.urls();
        let in_all = async |command| {
            let regions = NAMES.iter().zip(&urls);
            join_all(regions.map(|(name, url)| sample(target, name, url, &command, time))).await
        };
        let writes = in_all(Command::Set("1".into())).await;
        let reads = in_all(Command::Get).await;
        let leader = leader(target.api(), &site.cluster);
        self.measured.push(Measured { target: target.to_string(), leader, writes, reads });
        drop(site);
        DeployedTarget::remove(&directory)
    }

    /// Writes `regions.md` and `regions.svg` to a directory, and returns the Markdown.
    pub fn report(&self, directory: &Path) -> Result<String, LabError> {
        let (table, plot) = (self.table(), directory.join("regions.svg"));
        let panels = [
            self.panel("Median write latency, ms", |it| &it.writes),
            self.panel("Median linearizable read latency, ms", |it| &it.reads),
        ];
        let svg = draw(&panels)
            .map_err(|error| LabError::File { path: plot.clone(), why: error.to_string() })?;
        for (path, text) in [(plot, &svg), (directory.join("regions.md"), &table)] {
            std::fs::write(&path, text).map_err(ClusterError::of_file(&path))?;
        }
        Ok(table)
    }

    fn table(&self) -> String {
        let mut table = String::from(
            "| Target | Region | Write p50/p99, ms | In round trips to the nearest quorum \
             | Read p50/p99, ms | Errors |\n|---|---|---|---|---|---|\n",
        );
        let show = |sample: &Sample| {
            sample.latency.map_or("-".into(), |it| format!("{:.1}/{:.1}", it.p50, it.p99))
        };
        for Measured { target, leader, writes, reads } in &self.measured {
            for (region, (write, read)) in writes.iter().zip(reads).enumerate() {
                let to = |step| between(self.round_trips, region, (region + step) % 3);
                let nearest_ms = to(1).min(to(2)).as_secs_f64() * 1e3;
                table += &format!(
                    "| {target} | {}{} | {} | {} | {} | {} |\n",
                    NAMES[region],
                    if *leader == Some(region) { " (leader)" } else { "" },
                    show(write),
                    write.latency.map_or("-".into(), |it| format!("{:.2}", it.p50 / nearest_ms)),
                    show(read),
                    write.errors + read.errors,
                );
            }
        }
        table
    }

    fn panel(&self, title: &str, samples: fn(&Measured) -> &[Sample]) -> Panel {
        let medians = |it| samples(it).iter().map(|sample| Some(sample.latency?.p50)).collect();
        Panel {
            title: title.into(),
            ticks: NAMES.map(|name| format!("region {name}")).into(),
            curves: self.measured.iter().map(|it| (it.target.clone(), medians(it))).collect(),
        }
    }
}

/// Has each client of a region repeat a command on its own key, at least once after the warm-up.
async fn sample(
    target: &Target,
    region: &str,
    url: &str,
    command: &Command,
    time: Duration,
) -> Sample {
    let start = Instant::now() + WARM_UP;
    let clients = (0..CLIENTS).map(async |number| {
        let key = Key::try_from(format!("{region}{number}").as_str()).expect("a short name");
        let (mut client, mut results) =
            (Client::new(target.api(), url, REQUEST_TIMEOUT), Vec::new());
        while Instant::now() < start + time || results.is_empty() {
            let began = Instant::now();
            let is_done = client.perform(&key, command).await.is_ok();
            if began >= start {
                results.push(is_done.then(|| began.elapsed().as_nanos() as u64));
            }
            if !is_done {
                tokio::time::sleep(ERROR_PAUSE).await;
            }
        }
        results
    });
    let results = join_all(clients).await.concat();
    let errors = results.iter().filter(|took| took.is_none()).count();
    Sample { latency: Latency::of(results.into_iter().flatten().collect()), errors }
}
