//! One run of a fault experiment: starts the clients, injects a fault, and computes the results.
//!
//! The *target* is the system under test, and the *victim* is the node that the fault hits. Each
//! node has a client that increments a key of its own, which gives the rates and latencies. A
//! second client increments keys that all nodes share, to expose results that are not linearizable.

use std::collections::BTreeMap;
use std::time::Duration;

use load::cluster::{Node, written_to_disk_of};
use rand::seq::IteratorRandom;
use serde::{Deserialize, Serialize};

use super::LabError;
use super::clients::{Clients, Record};
use super::deployment::DeployedTarget;
use super::fault::Fault;
use super::plan::{Plan, Victim};
use super::statistics::{CLASSES, Latency, Window};
use super::verdict::Verdict;
use crate::driver::leader;

/// The results of one run.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Run {
    /// The name of the system under test, such as `raft` or `etcd3`.
    pub target: String,
    /// The injected fault.
    pub fault: Fault,
    /// The index of the node that was hit; `None` if the fault hit no node or all nodes.
    pub victim: Option<usize>,
    /// Whether the node that was chosen for the fault was the leader when the run began.
    pub hit_the_leader: bool,
    /// The periods before, during and after the fault.
    pub windows: [Window; 3],
    /// The results for each node.
    pub nodes: Vec<NodeResults>,
    /// A latency histogram of all nodes for each tenth of a second. The buckets end at 1 ms, 2 ms,
    /// 4 ms and so on.
    pub latencies: Vec<[u32; CLASSES]>,
    /// The number of failed requests, by error message.
    pub failures: BTreeMap<String, usize>,
    /// The number of failed requests at the nodes that the fault did not hit. The victim's clients
    /// fail whatever the product does.
    pub other_failures: Option<usize>,
    /// The number of failed requests that may have taken effect.
    pub unknown: usize,
    /// Whether the history was linearizable.
    pub verdict: Verdict,
}

/// One node's resource use, and the results of its client with an unshared key. Arrays hold the
/// values before, during and after the fault.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct NodeResults {
    /// Increments per second.
    pub per_second: [f64; 3],
    /// The longest time without a successful increment, in milliseconds.
    pub silence_ms: [f64; 3],
    /// The latency of the increments.
    pub latency: [Option<Latency>; 3],
    /// The time from the end of the fault to the first increment.
    pub return_ms: f64,
    /// The time from the end of the fault until the rate is back to 90% of its earlier value.
    pub recovery_ms: Option<f64>,
    /// The number of increments in each tenth of a second.
    pub by_tenth_of_second: Vec<u32>,
    /// The node's resource use before the fault.
    pub usage: Usage,
}

/// The resource use of a node's processes.
#[derive(Clone, Copy, PartialEq, Default, Debug, Serialize, Deserialize)]
pub struct Usage {
    /// The average number of busy CPU cores.
    pub processors: f64,
    /// An equal share of the disk writes of all nodes, if the OS reports them.
    pub written_mib_per_second: Option<f64>,
    /// The resident memory, in MiB.
    pub memory_mib: f64,
}

const WARM_UP: Duration = Duration::from_secs(1);
/// The longest extra time that clients run after the fault, waiting for every node to serve again.
const RETURN_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs clients against a serving target, and injects a fault. `name` is the key prefix, and must
/// be unique to the run. Returns the results and the clients' raw observations.
pub async fn run(
    site: &mut DeployedTarget,
    fault: Fault,
    plan: Plan,
    name: &str,
) -> Result<(Run, Record), LabError> {
    let api = site.target.api();
    let leader = leader(api, &site.cluster);
    let hit = choose(plan.victim, leader, site.hosts.len());
    let clients = Clients::start(api, &site.cluster.urls(), name, &plan);
    let now = || clients.now();
    tokio::time::sleep(WARM_UP).await;
    let (counted, used) = (now(), taken(site));
    tokio::time::sleep(plan.before.saturating_sub(WARM_UP)).await;
    let begun = now();
    let usage = usage_since(&used, site, Window { from: counted, to: begun });
    fault.begin(site, hit).await?;
    fault.last(site, hit, plan.fault).await?;
    let ended = now();
    fault.end(site, hit).await?;
    tokio::time::sleep(plan.after).await;
    // Keep running until all nodes serve, so that an outage is measured to its end.
    let returned = async {
        while !clients.are_all_served_since(ended) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let _ = tokio::time::timeout(RETURN_TIMEOUT, returned).await;
    let over = now();
    let record = clients.stop();
    let window = |from, to| Window { from, to };
    let windows = [window(counted, begun), window(begun, ended), window(ended, over)];
    let mut failures = BTreeMap::new();
    record.failures.iter().for_each(|it| *failures.entry(it.why.clone()).or_default() += 1);
    let nodes = usage.into_iter().enumerate();
    let victim = (fault != Fault::None && !fault.hits_all()).then_some(hit);
    let result = Run {
        target: site.target.to_string(),
        fault,
        victim,
        hit_the_leader: leader == Some(hit),
        windows,
        nodes: nodes.map(|(node, usage)| figures(&record, node, windows, usage)).collect(),
        latencies: record.increments().by_time_and_latency(whole(windows)),
        failures,
        other_failures: Some(record.failures.iter().filter(|it| Some(it.node) != victim).count()),
        unknown: record.failures.iter().filter(|it| it.is_unknown).count(),
        verdict: Verdict::of(&record.history),
    };
    Ok((result, record))
}

/// Picks the index of the node to hit. If there is no leader, as in CASPaxos, any node may be hit.
fn choose(victim: Victim, leader: Option<usize>, nodes: usize) -> usize {
    let random = |is_meant: &dyn Fn(usize) -> bool| {
        (0..nodes).filter(|node| is_meant(*node)).choose(&mut rand::rng())
    };
    let chosen = match victim {
        Victim::Leader => leader,
        Victim::Follower => leader.and_then(|leader| random(&|node| node != leader)),
        Victim::Random => None,
    };
    chosen.or_else(|| random(&|_| true)).expect("there are nodes")
}

/// A reading of the resource counters: each node's CPU time, and the writes to the shared disk.
struct UsageSample {
    processor_time: Vec<Duration>,
    written_bytes: Option<u64>,
}

/// Reads the resource counters.
fn taken(site: &mut DeployedTarget) -> UsageSample {
    let time = |node: &mut Node| node.processes().map(|it| it.processor_time()).sum();
    let processor_time = site.cluster.nodes.iter_mut().map(time).collect();
    UsageSample { processor_time, written_bytes: written_to_disk_of(&site.directory) }
}

fn usage_since(before: &UsageSample, site: &mut DeployedTarget, window: Window) -> Vec<Usage> {
    const MIB: f64 = 1024.0 * 1024.0;
    let seconds = window.length().as_secs_f64();
    let now = taken(site);
    let written_bytes = now.written_bytes.zip(before.written_bytes).map(|(now, then)| now - then);
    let share = 1.0 / site.cluster.nodes.len() as f64;
    let times = before.processor_time.iter().zip(now.processor_time);
    let usage = site.cluster.nodes.iter_mut().zip(times).map(|(node, (then, now))| Usage {
        processors: now.saturating_sub(*then).as_secs_f64() / seconds,
        written_mib_per_second: written_bytes.map(|bytes| bytes as f64 / MIB / seconds * share),
        memory_mib: node.processes().map(|it| it.memory_bytes()).sum::<u64>() as f64 / MIB,
    });
    usage.collect()
}

fn whole([before, _, after]: [Window; 3]) -> Window {
    Window { from: before.from, to: after.to }
}

/// Computes one node's results. `windows` are the periods before, during and after the fault.
fn figures(record: &Record, node: usize, windows: [Window; 3], usage: Usage) -> NodeResults {
    let increments = record.increments_at(node);
    let milliseconds = |time: Duration| time.as_secs_f64() * 1e3;
    let per_second = windows.map(|window| increments.per_second(window));
    let recovery = increments.recovery(windows[2], 0.9 * per_second[0]);
    NodeResults {
        per_second,
        silence_ms: windows.map(|window| milliseconds(increments.longest_silence(window))),
        latency: windows.map(|window| increments.latency(window)),
        return_ms: milliseconds(increments.until_first(windows[2])),
        recovery_ms: recovery.map(milliseconds),
        by_tenth_of_second: increments.by_tenth_of_second(whole(windows)),
        usage,
    }
}

impl Run {
    /// The longest outage at any node other than the victim, in milliseconds, during and after the
    /// fault. If there is no single victim, all nodes count.
    pub(crate) fn others_silence_ms(&self) -> [f64; 2] {
        let others = (0..).zip(&self.nodes).filter(|(node, _)| Some(*node) != self.victim);
        others.fold([0.0, 0.0], |[during, after]: [f64; 2], (_, node)| {
            [during.max(node.silence_ms[1]), after.max(node.silence_ms[2])]
        })
    }

    /// The time from the end of the fault until the victim served its client again.
    pub(crate) fn victims_return_ms(&self) -> Option<f64> {
        Some(self.nodes[self.victim?].return_ms)
    }
}
