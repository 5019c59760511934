//! Latency in a cluster whose three nodes are far apart, as in section 3.2 of the CASPaxos paper.
//!
//! Each region is a simulated host whose packets to the others are delayed. `Regions::measure`
//! starts a *target* (a system under test) on them, and runs clients against each region's node.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use futures::future::join_all;
use kv::{Command, Key};
use load::cluster::ClusterError;
use load::increments::increment;
use load::{Cause, Failure};

use super::LabError;
use super::deployment::DeployedTarget;
use super::hosts::Host;
use super::packet_delay::separate;
use super::statistics::Latency;
use super::target::Target;
use crate::bench::plot::{Panel, draw};
use crate::driver::{Client, leader};

const NAMES: [&str; 3] = ["A", "B", "C"];
/// The leader's region. With the paper's round trips, it is Southeast Asia, as in the paper.
const LEADERS_REGION: usize = 2;
/// Requests in this initial period open connections and create keys, and are not counted.
const WARM_UP: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// Three regions, and the latencies measured in them.
pub struct Regions {
    hosts: Vec<Host>,
    round_trips: [Duration; 3],
    /// The index of the host in the leader's region.
    leaders_host: Arc<AtomicUsize>,
    measured: Vec<Measured>,
}

/// The results of one target. Each list has one `Sample` per region, in the order of `NAMES`.
struct Measured {
    target: String,
    /// The leader's region at the end, if the target has a leader.
    leader: Option<usize>,
    writes: Vec<Sample>,
    reads: Vec<Sample>,
    increments: Vec<Sample>,
    shared_writes: Vec<Sample>,
    shared_increments: Vec<Sample>,
}

/// What a client repeats.
enum Step {
    Request(Command),
    /// A read and a compare-and-swap.
    Increment,
}

/// The keys that the clients of a region use.
#[derive(Clone, Copy)]
enum Keys {
    /// This many clients have a key each.
    Own(usize),
    /// One client shares a key with the other regions.
    Shared,
}

#[derive(Clone, Copy, PartialEq)]
enum Outcome {
    Done,
    LostRace,
    Error,
}

/// What the clients of one region saw.
struct Sample {
    latency: Option<Latency>,
    /// The mean time per success, which includes the attempts that failed or lost a race.
    mean_ms: Option<f64>,
    errors: usize,
}

/// The round trip between two different regions. The pairs A-B, A-C and B-C have the indices 0, 1
/// and 2, which is the sum of their regions' indices minus 1.
fn between(round_trips: [Duration; 3], one: usize, other: usize) -> Duration {
    round_trips[one + other - 1]
}

/// The region of a host. Regions are rotated so that whichever host leads is in `LEADERS_REGION`,
/// and so no target has to support moving its leader.
fn region_of(host: usize, leaders_host: usize) -> usize {
    (host + LEADERS_REGION - leaders_host) % 3
}

impl Regions {
    /// Creates regions with the round trips A-B, A-C and B-C, in an
    /// [`isolated`](super::isolated) process.
    pub fn new(round_trips: [Duration; 3]) -> Result<Regions, LabError> {
        let hosts = Host::make(3)?;
        let leaders_host = Arc::new(AtomicUsize::new(LEADERS_REGION));
        let current = leaders_host.clone();
        separate(&hosts, move |one, other| {
            let leader = current.load(Ordering::Relaxed);
            between(round_trips, region_of(one, leader), region_of(other, leader))
        })?;
        Ok(Regions { hosts, round_trips, leaders_host, measured: Vec::new() })
    }

    /// Starts a target under `directory`, then runs each workload in all regions for `time`.
    pub async fn measure(
        &mut self,
        target: &Target,
        time: Duration,
        directory: &Path,
    ) -> Result<(), LabError> {
        target.version()?;
        let directory = directory.join("run");
        // `false` gives the nodes the ordinary disk, not a small tmpfs each.
        let site = DeployedTarget::open(target, &self.hosts, &directory, false).await?;
        let leaders_host = leader(target.api(), &site.cluster).unwrap_or(LEADERS_REGION);
        self.leaders_host.store(leaders_host, Ordering::Relaxed);
        let mut urls = site.cluster.urls();
        // Reorder the URLs from host order to region order.
        urls.rotate_right(region_of(0, leaders_host));
        let in_all = async |step, keys| {
            let regions = NAMES.iter().zip(&urls);
            join_all(regions.map(|(name, url)| sample(target, name, url, &step, keys, time))).await
        };
        let write = || Step::Request(Command::Set("1".into()));
        self.measured.push(Measured {
            target: target.to_string(),
            writes: in_all(write(), Keys::Own(4)).await,
            reads: in_all(Step::Request(Command::Get), Keys::Own(4)).await,
            increments: in_all(Step::Increment, Keys::Own(1)).await,
            shared_writes: in_all(write(), Keys::Shared).await,
            shared_increments: in_all(Step::Increment, Keys::Shared).await,
            // An election may have moved the leader meanwhile.
            leader: leader(target.api(), &site.cluster).map(|host| region_of(host, leaders_host)),
        });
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
             | Read p50/p99, ms | Mean increment, ms | Mean write of a shared key, ms \
             | Mean increment of a shared key, ms | Errors |\n\
             |---|---|---|---|---|---|---|---|---|\n",
        );
        let show = |sample: &Sample| {
            sample.latency.map_or("-".into(), |it| format!("{:.1}/{:.1}", it.p50, it.p99))
        };
        let mean = |sample: &Sample| sample.mean_ms.map_or("-".into(), |it| format!("{it:.0}"));
        for measured @ Measured { target, leader, writes, reads, .. } in &self.measured {
            for (region, (write, read)) in writes.iter().zip(reads).enumerate() {
                let to = |step| between(self.round_trips, region, (region + step) % 3);
                let nearest_ms = to(1).min(to(2)).as_secs_f64() * 1e3;
                let means =
                    [&measured.increments, &measured.shared_writes, &measured.shared_increments]
                        .map(|samples| &samples[region]);
                table += &format!(
                    "| {target} | {}{} | {} | {} | {} | {} | {} |\n",
                    NAMES[region],
                    if *leader == Some(region) { " (leader)" } else { "" },
                    show(write),
                    write.latency.map_or("-".into(), |it| format!("{:.2}", it.p50 / nearest_ms)),
                    show(read),
                    means.map(mean).join(" | "),
                    write.errors + read.errors + means.iter().map(|it| it.errors).sum::<usize>(),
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

/// Has each client of a region repeat a step, at least once after the warm-up.
async fn sample(
    target: &Target,
    region: &str,
    url: &str,
    step: &Step,
    keys: Keys,
    time: Duration,
) -> Sample {
    let start = Instant::now() + WARM_UP;
    let names = match keys {
        Keys::Own(clients) => (0..clients).map(|number| format!("{region}{number}")).collect(),
        Keys::Shared => vec!["shared".to_owned()],
    };
    let clients = names.iter().map(async |name| {
        let key = Key::try_from(name.as_str()).expect("a short name");
        let (mut client, mut attempts) =
            (Client::new(target.api(), url, REQUEST_TIMEOUT), Vec::new());
        while Instant::now() < start + time || attempts.is_empty() {
            let began = Instant::now();
            let outcome = step.perform(&mut client, &key).await;
            // Skip an attempt that ends after the measured period, unless it is the only one. It
            // may have succeeded only because its rivals had stopped, which would hide starvation.
            if began >= start && (Instant::now() < start + time || attempts.is_empty()) {
                attempts.push((outcome, began.elapsed()));
            }
            if outcome == Outcome::Error {
                tokio::time::sleep(ERROR_PAUSE).await;
            }
        }
        attempts
    });
    Sample::of(&join_all(clients).await.concat())
}

impl Step {
    async fn perform(&self, client: &mut Client, key: &Key) -> Outcome {
        match self {
            Step::Request(command) => {
                client.perform(key, command).await.map_or(Outcome::Error, |_| Outcome::Done)
            }
            Step::Increment => match increment(client, key).await {
                Ok(_) => Outcome::Done,
                Err(Failure { cause: Cause::Conflict { .. }, .. }) => Outcome::LostRace,
                Err(_) => Outcome::Error,
            },
        }
    }
}

impl Sample {
    fn of(attempts: &[(Outcome, Duration)]) -> Sample {
        let with = |outcome| attempts.iter().filter(move |it| it.0 == outcome);
        let done: Vec<u64> = with(Outcome::Done).map(|it| it.1.as_nanos() as u64).collect();
        let total: Duration = attempts.iter().map(|it| it.1).sum();
        let mean_ms = total.checked_div(done.len() as u32).map(|it| it.as_secs_f64() * 1e3);
        Sample { latency: Latency::of(done), mean_ms, errors: with(Outcome::Error).count() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_host_can_be_in_the_leaders_region() {
        let regions = |leader| [0, 1, 2].map(|host| region_of(host, leader));
        assert_eq!([0, 1, 2].map(regions), [[2, 0, 1], [1, 2, 0], [0, 1, 2]]);
    }

    #[test]
    fn a_lost_race_costs_time_but_is_neither_a_success_nor_an_error() {
        use Outcome::{Done, Error, LostRace};
        let sample = |outcomes: &[Outcome]| {
            let attempts = outcomes.iter().map(|it| (*it, Duration::from_secs(1)));
            let sample = Sample::of(&attempts.collect::<Vec<_>>());
            (sample.mean_ms, sample.latency.map(|it| it.p99), sample.errors)
        };
        assert_eq!(sample(&[Done, LostRace, Error, Done]), (Some(2000.0), Some(1000.0), 1));
        assert_eq!(sample(&[LostRace, LostRace]), (None, None, 0));
    }
}
