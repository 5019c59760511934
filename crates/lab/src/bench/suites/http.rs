//! The main benchmark and the soak test, whose loads are HTTP requests.
//!
//! Each workload lists the *subjects* (systems under test) that it runs on: gryadka with CASPaxos
//! or Raft, a real etcd, or `Limits`, a no-op HTTP server that gives an upper bound. `PUTS` is the
//! default load for `wrk`, from which the other loads are derived.

use std::time::Duration;

use client::Endpoint;
use load::{LoadGenerator, LoadPlan};

use crate::bench::clients::closed_loop::fill_v2;
use crate::bench::clients::wrk::{Load, PUTS, Request};
use crate::bench::error::Result;
use crate::bench::meter::{Outcome, measure};
use crate::bench::options::Setup;
use crate::bench::results::{Metric, Sample};
use crate::bench::server::Subject::{self, *};
use crate::bench::testbed::{Nodes, Testbed};
use crate::bench::workload::{Schedule, Suite, Workload};

/// The subjects that serve the v2 API, over which keys are preloaded.
pub const V2: &[Subject] = &[Caspaxos, Raft, CaspaxosOnRedis, EtcdV2];
const BOTH: &[Subject] = &[Caspaxos, Raft];
pub const BOTH_AND_ETCD: &[Subject] = &[Caspaxos, Raft, EtcdV2];
/// The connections per node in `increments`, which is the workload of the Perseus benchmark.
const PERSEUS_CONNECTIONS: usize = 10;
/// How often the soak test samples disk use.
const DISK_INTERVAL: Duration = Duration::from_secs(1);

pub fn wrk(name: &str, subjects: &'static [Subject], load: Load) -> Workload {
    Workload::new(name, subjects, async move |testbed| load.measure(testbed).await)
}

/// The main benchmark. It measures memory and restart time with `many_keys`, unless that is 0.
pub fn main(many_keys: u64) -> Vec<Suite> {
    let with = |request| Load { request, ..PUTS };
    let clusters = &[Caspaxos, Raft, CaspaxosOnRedis, EtcdV2, EtcdV3];
    let timed = vec![
        // This also creates every key.
        Workload::new("warm-up", clusters, async |testbed| {
            PUTS.run(testbed, testbed.duration()).await.map(|_| Sample::new())
        }),
        wrk("http-put", &[Caspaxos, Raft, EtcdV2, Limits], PUTS),
        wrk("v2-put", BOTH_AND_ETCD, with(Request::V2Put)),
        wrk("http-put-all-members", BOTH_AND_ETCD, Load { nodes: Nodes::All, ..PUTS }),
        wrk("http-put-one-client", BOTH_AND_ETCD, Load { connections: 1, ..PUTS }),
        wrk("http-get", &[Caspaxos, Raft, EtcdV2, EtcdV3], with(Request::Get)),
        wrk("http-stale-get", &[Raft, Limits], with(Request::StaleGet)),
        wrk("http-put-hot", BOTH, Load { nodes: Nodes::All, keys: 9, ..PUTS }),
        Workload::new("increments", V2, async |testbed| increments(testbed).await),
    ];
    let memory = Workload::new("many-keys", BOTH, async move |testbed| {
        let before = testbed.memory_mib();
        fill_v2(testbed, many_keys).await?;
        let after = testbed.memory_mib();
        Ok(vec![
            (Metric::MemoryMib, after),
            (Metric::BytesPerKey, (after - before) * f64::from(1 << 20) / many_keys as f64),
            (Metric::RestartSeconds, testbed.crash_and_restart().await?.as_secs_f64()),
        ])
    });
    let memory = Vec::from_iter((many_keys > 0).then_some(memory));
    vec![
        Suite::new("http", Schedule::Rounds, timed),
        Suite::new("many-keys", Schedule::Once, memory),
    ]
}

/// Runs the read-increment-write loop of the `load` crate on all nodes.
pub async fn increments(testbed: &Testbed) -> Result<Sample> {
    let endpoints =
        testbed.urls.iter().zip(1..).map(|(url, it)| Endpoint::new(&format!("n{it}"), url));
    let mut plan = LoadPlan::new(endpoints.collect::<Result<_, _>>()?, Box::new(std::io::sink()));
    plan.connections = PERSEUS_CONNECTIONS;
    plan.duration = Some(testbed.duration());
    plan.quiet = true;
    let load = async {
        let mut load = LoadGenerator::start_on(&actix::Arbiter::current(), plan);
        let report = load.report().await.ok_or("the load generator has stopped")?;
        Ok(Outcome {
            succeeded: report.iterations(),
            elapsed: report.elapsed,
            ..Outcome::default()
        })
    };
    let mut sample = measure(testbed, load).await?;
    // Only completed iterations are counted.
    sample.retain(|(metric, _)| *metric != Metric::Failed);
    Ok(sample)
}

/// Writes to one node continuously, to show whether throughput holds, and whether memory and disk
/// use stay bounded. Each window is a workload.
pub fn soak(windows: u32, keys: u64) -> Vec<Suite> {
    let window = |number| {
        let is_last = number == windows && number > 2;
        let name = if is_last { "last-window".into() } else { format!("window-{number}") };
        let workload = Workload::new(name, V2, async move |testbed| {
            let (mut peak_bytes, load) = (0, Load { keys, ..PUTS });
            let watch_disk = async {
                loop {
                    peak_bytes = testbed.disk_bytes().max(peak_bytes);
                    tokio::time::sleep(DISK_INTERVAL).await;
                }
            };
            let mut sample = tokio::select! {
                sample = load.measure(testbed) => sample?,
                never = watch_disk => never,
            };
            sample.push((Metric::MemoryMib, testbed.memory_mib()));
            sample.push((Metric::DiskMib, peak_bytes as f64 / f64::from(1 << 20)));
            Ok(sample)
        });
        Workload { setup: Setup { preloaded_keys: keys, ..Setup::default() }, ..workload }
    };
    vec![Suite::new("soak", Schedule::Once, (1..=windows).map(window).collect())]
}
