//! Measures throughput, and each server thread's CPU time per operation. A *row* is one workload.
//!
//! A machine with few cores cannot show how a server scales, but it can show the limit: with
//! cores to spare, the rate is at most the inverse of the busiest thread's time per operation.
//! In each round, every server is started once and runs all rows that apply to it. Start with
//! `rows`, which defines each `Row`; one run of a row yields a `Sample`.

mod arrivals;
mod cells;
mod goals;
mod http2;
mod pipeline;
mod redis;
mod report;
mod requests;
mod rows;
mod sample;

use std::num::NonZeroUsize;
use std::time::Duration;

pub(super) use cells::{json, note};
use http2::Until;
pub(super) use report::markdown;
use requests::Grpc;
use rows::{Nodes, Requests};
pub(super) use rows::{ROWS, Row};
pub(super) use sample::Sample;
use sample::{Meter, Outcome, Server};

use super::cluster::Settings;
use super::fill::fill;
use super::table::{KEYS, VALUE_BYTES, load};
use super::{BenchError, ClusterSize, Options, RunningCluster, Subject};

/// Adds the samples of all rounds. Our servers run with the default number of connection
/// threads, and with each of `threads`.
pub(super) async fn measure(
    rows: &[&'static Row],
    options: &Options,
    settings: Settings,
    threads: &[NonZeroUsize],
    samples: &mut Vec<Sample>,
) -> Result<(), BenchError> {
    for _ in 0..options.rounds {
        let on_both_disks = |server| [(server, false), (server, true)];
        for (server, is_slow) in servers(options, threads).into_iter().flat_map(on_both_disks) {
            let rows = rows.iter().copied().filter(|row| row.has_slow_disk() == is_slow);
            let rows: Vec<_> = rows.filter(|row| row.runs_on(server)).collect();
            if rows.is_empty() {
                continue;
            }
            let cluster = start(server, &rows, options, settings).await?;
            prepare(&cluster, &rows).await?;
            for row in rows {
                let sample = measure_row(row, server, &cluster, options).await?;
                log::info!("{server}, {}: {:.0}/s", row.name, sample.per_second);
                samples.push(sample);
            }
        }
    }
    Ok(())
}

fn servers(options: &Options, threads: &[NonZeroUsize]) -> Vec<Server> {
    let mut servers = Vec::new();
    for subject in options.place.with_before(&options.subjects) {
        servers.push(Server::of(subject));
        if subject.before().is_some() {
            servers.extend(threads.iter().map(|it| Server::Cluster(subject, Some(it.get()))));
        }
    }
    if options.subjects.contains(&Subject::Caspaxos) {
        servers.push(Server::Redis);
    }
    servers
}

async fn start(
    server: Server,
    rows: &[&Row],
    options: &Options,
    settings: Settings,
) -> Result<RunningCluster, BenchError> {
    let has_slow_disk = rows.iter().any(|row| row.has_slow_disk());
    let serves_redis = rows.iter().any(|row| row.reference() == Server::Redis);
    let settings = Settings { serves_redis, has_slow_disk, ..settings };
    let Server::Cluster(subject, threads) = server else {
        return RunningCluster::start_redis(settings, &options.place).await;
    };
    let settings = Settings { threads, ..settings };
    RunningCluster::start_with(subject, ClusterSize::default(), settings, &options.place, 1).await
}

/// Writes the keys that the rows use, which also warms the cluster up.
async fn prepare(cluster: &RunningCluster, rows: &[&Row]) -> Result<(), BenchError> {
    for keys in [Grpc::CreateObject, Grpc::Put] {
        if rows.iter().any(|row| matches!(row.requests, Requests::Grpc(it) if it.keys() == keys)) {
            let (calls, leader) = (keys.calls(), &cluster.urls[cluster.leader()..][..1]);
            http2::drive(leader, 4, 8, &calls, Until::AllSucceeded).await?;
        }
    }
    if rows.iter().any(|row| matches!(row.requests, Requests::V2(_))) {
        fill(cluster, 0..KEYS, VALUE_BYTES).await?;
    }
    Ok(())
}

async fn measure_row(
    row: &'static Row,
    server: Server,
    cluster: &RunningCluster,
    options: &Options,
) -> Result<Sample, BenchError> {
    let (leader, mut nodes) = (cluster.leader(), Vec::from_iter(0..cluster.urls.len()));
    match row.nodes {
        Nodes::Leader => nodes.retain(|node| *node == leader),
        Nodes::Followers => nodes.retain(|node| *node != leader),
        Nodes::All => {}
    }
    let urls: Vec<String> = nodes.iter().map(|node| cluster.urls[*node].clone()).collect();
    let (outcome, usage) = match row.requests {
        Requests::Grpc(method) => {
            let (calls, until) = (method.calls(), Until::Elapsed(options.duration));
            let meter = Meter::start(cluster);
            let outcome = match row.arrivals_per_second {
                Some(rate) => {
                    let arrivals = arrivals::start(rate, options.duration, row.connections);
                    http2::drive_open(&urls, arrivals, row.depth, &calls, options.duration).await?
                }
                None => http2::drive(&urls, row.connections, row.depth, &calls, until).await?,
            };
            (outcome, meter.stop())
        }
        Requests::V2(work) => {
            let meter = Meter::start(cluster);
            let wrk = load(work, &urls, options).run(Subject::EtcdV2, &cluster.directory).await?;
            let outcome = Outcome {
                succeeded: wrk.requests,
                failed: wrk.errors,
                elapsed: Duration::from_micros(wrk.duration_us),
                median: Some(Duration::from_micros(wrk.p50_us)),
                p99: Some(Duration::from_micros(wrk.p99_us)),
            };
            (outcome, meter.stop())
        }
        Requests::Redis(command) => {
            redis::measure(command, cluster, &nodes, row.connections, options.duration).await?
        }
        Requests::Pipeline(load) => {
            let (meter, address) = (Meter::start(cluster), cluster.redis_address(0));
            let outcome = pipeline::drive(address, load, row.depth, options.duration).await;
            let failed = |error| BenchError::Program { program: "the Redis client".into(), error };
            (outcome.map_err(failed)?, meter.stop())
        }
    };
    Ok(Sample::new(row.name, server, &outcome, &usage))
}
