//! The benchmark workloads that `gryadka-bench rows` selects by name. Each is a row in the report.
//!
//! A *group* (`grpc`, `v2`, `redis` or `pipeline`) is a set of workloads that share a table and can
//! be selected together. Each workload lists the *subjects* (systems under test) that it runs on.

use std::num::NonZeroUsize;

use super::http::{BOTH_AND_ETCD, increments, wrk};
use super::watch;
use crate::bench::clients::closed_loop::{fill_v2, fill_v3};
use crate::bench::clients::http2::{self, Until};
use crate::bench::clients::redis::{Command, Counters};
use crate::bench::clients::requests::{Grpc, key};
use crate::bench::clients::wrk::{Load, PUTS, Request};
use crate::bench::clients::{pipeline, redis};
use crate::bench::meter::measure;
use crate::bench::options::{CLIENTS, KEYS, Setup, VALUE};
use crate::bench::report::distinct;
use crate::bench::results::Metric;
use crate::bench::server::Subject::{self, *};
use crate::bench::testbed::Nodes::{self, All, Followers, Leader};
use crate::bench::testbed::Testbed;
use crate::bench::workload::{Schedule, Suite, Workload};

const V3: &[Subject] = &[Raft, EtcdV3];
const REDIS: &[Subject] = &[Caspaxos, Redis];

/// The sizes of the workloads that are in no group.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    /// The connections that the gRPC clients share.
    pub connections: NonZeroUsize,
    /// The number of watchers.
    pub watchers: NonZeroUsize,
    /// The number of keys with which memory is measured.
    pub keys: u64,
}

/// Returns the workloads or groups with these names. The groups also run with each number of
/// connection threads in `threads`.
pub fn select(
    names: &[String],
    scale: Scale,
    threads: &[NonZeroUsize],
) -> Result<Vec<Suite>, String> {
    let threads = distinct([None].into_iter().chain(threads.iter().map(|it| Some(it.get()))));
    let mut suites = others(scale);
    let groups = Suite::new("rows", Schedule::Rounds, groups());
    suites.insert(0, Suite { threads: Box::new(move |_| threads.clone()), ..groups });

    let workloads = suites.iter().flat_map(|suite| &suite.workloads);
    let known = workloads.flat_map(|it| [it.group, &it.name]).filter(|name| !name.is_empty());
    let known = distinct(known.chain(["all"]));
    let names = Vec::from_iter(names.iter().flat_map(|list| list.split(',')));
    if let Some(name) = names.iter().find(|name| !known.contains(name)) {
        return Err(format!("there is no workload \"{name}\"; choose from {}", known.join(", ")));
    }
    for suite in &mut suites {
        suite
            .workloads
            .retain(|it| [it.group, &it.name, "all"].iter().any(|it| names.contains(it)));
    }
    Ok(suites)
}

fn groups() -> Vec<Workload> {
    vec![
        // The last arguments are (connections, calls in flight on each), and the arrivals per
        // second of an open loop.
        grpc("put", Grpc::Put, Leader, (8, 8), None),
        grpc("put-all-members", Grpc::Put, All, (9, 7), None),
        grpc("put-1000-in-flight", Grpc::Put, Leader, (50, 20), None),
        grpc("put-one-client", Grpc::Put, Leader, (1, 1), None),
        grpc("put-one-client-follower", Grpc::Put, Followers, (1, 1), None),
        grpc("put-random-arrivals", Grpc::Put, All, (9, 100), Some(2000.0)),
        grpc("range", Grpc::Range, Leader, (8, 8), None),
        grpc("range-all-members", Grpc::Range, All, (9, 7), None),
        grpc("range-one-client", Grpc::Range, Leader, (1, 1), None),
        grpc("kube-update", Grpc::UpdateObject, All, (3, 21), None),
        grpc("kube-list-page", Grpc::ListPage, All, (3, 2), None),
        v2("v2-put", Request::V2Put),
        v2("v2-get", Request::V2Get),
        redis("redis-set", Command::Set),
        redis("redis-get", Command::Get),
        redis("redis-incr", Command::Incr(Counters::Shared)),
        redis("redis-incr-own-keys", Command::Incr(Counters::PerNode)),
        redis("redis-incr-hot", Command::Incr(Counters::One)),
        // The last argument is the number of operations in flight.
        pipeline("pipeline-incr", pipeline::Load::Incr, 256),
        pipeline("pipeline-renewal", pipeline::Load::Renewals, 100_000),
        pipeline("pipeline-one-incr", pipeline::Load::Incr, 1),
        pipeline("pipeline-one-incr-expire", pipeline::Load::IncrAndExpire, 1),
    ]
}

/// Keeps `depth` calls in flight on each connection. With `arrivals` per second, it is an open
/// loop, and `depth` is only a limit.
fn grpc(
    name: &str,
    method: Grpc,
    nodes: Nodes,
    (connections, depth): (usize, usize),
    arrivals: Option<f64>,
) -> Workload {
    let workload = Workload::new(name, V3, async move |testbed| {
        // Create the keys before the measurement.
        let leader = testbed.urls_of(Leader).await;
        http2::drive(&leader, (4, 8), None, &method.keys().calls(), Until::AllSucceeded).await?;
        let (urls, calls) = (testbed.urls_of(nodes).await, method.calls());
        let until = Until::Elapsed(testbed.duration());
        measure(testbed, http2::drive(&urls, (connections, depth), arrivals, &calls, until)).await
    });
    Workload { group: "grpc", ..workload }
}

fn v2(name: &str, request: Request) -> Workload {
    let workload = Workload::new(name, BOTH_AND_ETCD, async move |testbed| {
        fill_v2(testbed, KEYS).await?;
        Load { request, ..PUTS }.measure(testbed).await
    });
    Workload { group: "v2", ..workload }
}

fn redis(name: &str, command: Command) -> Workload {
    let workload = Workload::new(name, REDIS, async move |it| redis::measure(command, it).await);
    Workload { group: "redis", setup: Setup { serves_redis: true, ..Setup::default() }, ..workload }
}

/// Keeps `depth` operations in flight on one Redis connection, with a slow disk.
fn pipeline(name: &str, load: pipeline::Load, depth: usize) -> Workload {
    let workload = Workload::new(name, REDIS, async move |testbed| {
        let address = testbed.launch.redis_address(0);
        measure(testbed, pipeline::drive(address, load, depth, testbed.duration())).await
    });
    let setup = Setup { serves_redis: true, has_slow_disk: true, ..Setup::default() };
    Workload { group: "pipeline", setup, ..workload }
}

/// The workloads that need a cluster of their own.
fn others(Scale { connections, watchers, keys }: Scale) -> Vec<Suite> {
    let clients = async move |it: &Testbed| it.v3_clients(Leader, connections.get(), CLIENTS).await;
    let watch = Workload::new("watch", V3, async move |testbed| {
        watch::measure(testbed, &clients(testbed).await?, watchers.get()).await
    });
    let memory = Workload::new("memory", V3, async move |testbed| {
        fill_v3(&clients(testbed).await?, keys, key, VALUE.len()).await?;
        tokio::time::sleep(testbed.duration()).await;
        Ok(vec![(Metric::MemoryMib, testbed.memory_mib())])
    });
    let large_values = wrk("large-values", &[Raft, EtcdV2], Load { value_bytes: 64 << 10, ..PUTS });
    let increments = Workload::new("increments", BOTH_AND_ETCD, async |it| increments(it).await);
    vec![
        Suite::new("watch", Schedule::Rounds, vec![watch]),
        Suite::new("memory", Schedule::Once, vec![memory]),
        Suite::new("large-values", Schedule::Rounds, vec![large_values]),
        Suite::new("increments", Schedule::Rounds, vec![increments]),
    ]
}
