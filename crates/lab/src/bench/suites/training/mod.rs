//! The *training* for profile-guided optimization: the workloads that `bin/optimize` runs on
//! instrumented binaries to take its profile.
//!
//! The compiler optimizes code for size if the training never reaches it. So a workload belongs in
//! `workloads` if users wait for it, even if it is rare. Each runs for a fixed time, so that the
//! training takes as long on every machine. They need no third-party program.
//!
//! A workload names the servers (*subjects*) that it runs on. Most are built by `v3`, `v2`, `raw`
//! or `redis`, which repeat one operation on a number of clients. A name such as
//! `puts-by-many-of-leader` says how many clients there are, and to which nodes they connect.

mod operations;

use std::cell::Cell;
use std::fmt::Display;
use std::net::TcpListener;
use std::time::{Duration, Instant};

use client::Connection;
use client::v3::{Client, Status};
use etcd_proto::compare::CompareResult::{Equal, Greater};
use etcd_proto::{DefragmentRequest, DeleteRangeRequest, HashKvRequest};
use futures::executor::block_on;
use futures::future::try_join_all;
use redis::{RedisResult, cmd};

use self::operations::{
    compact, list, lock, name, pipeline, put, read_all, record_visit, renew_in_bursts, replay,
    use_large_value, use_lease, watch_in_bursts,
};
use super::watch::Watcher;
use crate::bench::clients::closed_loop::{lasting, outcome, repeat, run_client};
use crate::bench::clients::requests::{object_key, page, put_if, random_key};
use crate::bench::error::Result;
use crate::bench::meter::measure;
use crate::bench::options::{CLIENTS, Options, Setup, VALUE};
use crate::bench::results::Sample;
use crate::bench::server::Subject::{self, *};
use crate::bench::testbed::Nodes::{self, All, Followers, Leader};
use crate::bench::testbed::{PROGRESS_TIMEOUT, Testbed};
use crate::bench::workload::{Schedule, Suite, Workload};

/// The servers in the order in which they run. Each restore reads the latest backup.
const SERVERS: &[Subject] = &[GryadkaEtcd, Raftkvd, Raft, Caspaxos, CaspaxosWithTls];
const V3: &[Subject] = &[GryadkaEtcd, Raftkvd, Raft];
const KUBERNETES: &[Subject] = &[GryadkaEtcd, Raftkvd];
const V2: &[Subject] = &[Raftkvd, Caspaxos, CaspaxosWithTls];
const PLAIN_V2: &[Subject] = &[Raftkvd, Caspaxos];

/// Returns the training, and adapts the options to it. Servers with TLS get two connection threads.
pub fn suite(options: &mut Options) -> Result<Suite> {
    // These are below the ephemeral ports, so that no outgoing connection takes one in a restart.
    let mut bases = rand::random_range(20_000..27_000)..27_500;
    let is_free = |port: u16| TcpListener::bind(("127.0.0.1", port)).is_ok();
    let base_port = bases.find(|base| (*base..base + 400).all(is_free));
    options.base_port = base_port.ok_or("too few ports of 127.0.0.1 are free")?;
    options.subjects = SERVERS.into();
    options.is_isolated = true;
    let setup = Setup { serves_redis: true, ..Setup::default() };
    // This workload keeps the default setup, so it gets a new, empty cluster, as a restore needs.
    let restore = tool("restore-snapshot", &[Raft], "gryadkactl restore ../training-snapshot");
    let workloads = workloads().into_iter().map(|it| Workload { setup, ..it });
    let workloads = workloads.chain([restore, stop(&[Raft])]);
    let threads = Box::new(|subject: Subject| vec![Some(if subject.has_tls() { 2 } else { 1 })]);
    Ok(Suite { threads, ..Suite::new("training", Schedule::Once, workloads.collect()) })
}

/// Each server runs the workloads that name it, in this order, on one cluster.
fn workloads() -> Vec<Workload> {
    let mut all =
        vec![tool("restore", &[Raft, CaspaxosWithTls], "gryadkactl restore ../training-backup")];
    for (who, nodes, count) in [
        ("many-of-leader", Leader, CLIENTS),
        ("many", All, CLIENTS),
        ("eight", All, 8),
        ("one-of-leader", Leader, 1),
        ("one-of-follower", Followers, 1),
    ] {
        all.push(v3(&format!("puts-by-{who}"), V3, nodes, count, put));
        all.push(v3(&format!("reads-by-{who}"), V3, nodes, count, async |it| {
            it.get(random_key()).await
        }));
    }
    all.extend(kubernetes());
    all.push(Workload::new("catch-up", &[GryadkaEtcd], async |testbed| catch_up(testbed).await));
    for (who, count) in [("many", 32), ("one", 1)] {
        all.push(redis(&format!("set-by-{who}"), Leader, count, |it| {
            cmd("SET").arg(name()).arg(VALUE).exec(it)
        }));
        all.push(redis(&format!("get-by-{who}"), Leader, count, |it| {
            cmd("GET").arg(name()).exec(it)
        }));
    }
    all.push(redis("incr", All, 32, |it| cmd("INCR").arg(format!("counter-{}", name())).exec(it)));
    all.push(redis("locks", All, 32, lock));
    all.push(redis("json-scripts", Leader, 8, record_visit));
    all.push(redis("pipelines", Leader, 2, pipeline));
    for (who, nodes, count) in
        [("many-of-one-node", 1, CLIENTS), ("many", 3, CLIENTS), ("one", 1, 1)]
    {
        all.push(v2(&format!("v2-puts-by-{who}"), nodes, count, async |it| {
            it.set(&name(), VALUE).await
        }));
        all.push(v2(&format!("v2-reads-by-{who}"), nodes, count, async |it| it.get(&name()).await));
    }
    let listing = |_| "v2/keys/?recursive=true&sorted=true".into();
    all.extend([
        Workload { subjects: &[Raftkvd], ..raw("v2-listings", 1, listing, &[]) },
        v2("new-v2-keys", 1, CLIENTS, async |client| {
            let key = format!("services/{:016x}", rand::random::<u64>());
            match rand::random() {
                true => client.create(&key, VALUE).await,
                false => client.create_with_ttl(&key, VALUE, Duration::from_secs(1)).await,
            }
        }),
        raw("raw-puts", CLIENTS, |_| name(), VALUE),
        raw("raw-reads", CLIENTS, |_| name(), &[]),
        raw("raw-large-puts", 8, |client| format!("large{client}"), &[b'v'; 64 << 10]),
        tool("perseus", PLAIN_V2, "perseus run --quiet --duration 2s --connections 8"),
        Workload::new("restart", &[GryadkaEtcd, Raftkvd, Caspaxos], async |testbed| {
            testbed.stop_nodes(0..testbed.urls.len()).await?;
            testbed.start_nodes().await.map(|()| Sample::new())
        }),
        tool("backup", &[GryadkaEtcd, Caspaxos], "gryadkactl backup ../training-backup"),
        tool("snapshot", &[GryadkaEtcd], "gryadkactl export-etcd ../training-snapshot"),
        stop(SERVERS),
    ]);
    all
}

/// What Kubernetes and its operators do, from transactions and lists to a compaction.
fn kubernetes() -> [Workload; 17] {
    // The workloads share the number of objects, and live as long as the program.
    let objects: &Cell<u64> = Box::leak(Box::default());
    let any = move || object_key(rand::random_range(0..=objects.get()));
    [
        Workload::new("no-objects", KUBERNETES, async move |_| {
            objects.set(0);
            Ok(Sample::new())
        }),
        v3("creations", KUBERNETES, All, CLIENTS, async move |client| {
            client.call(put_if(object_key(objects.replace(objects.get() + 1)), Equal)).await
        }),
        v3("updates", KUBERNETES, All, CLIENTS, async move |it| {
            it.call(put_if(any(), Greater)).await
        }),
        v3("lists", KUBERNETES, All, 6, async move |client| client.call(page(any())).await),
        v3("lists-with-options", KUBERNETES, All, 3, async move |it| list(it, any()).await),
        v3("batched-reads", KUBERNETES, All, 3, async move |it| it.call(read_all(any)).await),
        v3("watcher-bursts", KUBERNETES, All, 3, async move |it| watch_in_bursts(it, any).await),
        v3("replays", KUBERNETES, All, 6, async move |client| replay(client, any()).await),
        v3("hashes", KUBERNETES, All, 3, async |it| it.call(HashKvRequest { revision: 0 }).await),
        v3("large-values", KUBERNETES, All, 2, use_large_value),
        watched_puts(3),
        watched_puts(200),
        v3("lease-cycles", KUBERNETES, All, CLIENTS, use_lease),
        v3("renewal-bursts", KUBERNETES, All, 3, renew_in_bursts),
        v3("object-deletes", KUBERNETES, All, 8, async move |client| {
            client
                .call(DeleteRangeRequest { key: any(), prev_kv: true, ..Default::default() })
                .await
        }),
        Workload::new("compact", KUBERNETES, async |testbed| {
            compact(&clients(testbed, All, 1).await?[0]).await.map(|()| Sample::new())
        }),
        Workload::new("defragment", &[GryadkaEtcd], async |testbed| {
            clients(testbed, All, 1).await?[0].call(DefragmentRequest {}).await?;
            Ok(Sample::new())
        }),
    ]
}

/// Repeats a call of the v3 API on `count` clients.
fn v3<T>(
    name: &str,
    subjects: &'static [Subject],
    nodes: Nodes,
    count: usize,
    call: impl AsyncFn(&Client) -> Result<T, Status> + 'static,
) -> Workload {
    Workload::new(name, subjects, async move |testbed| {
        let clients = clients(testbed, nodes, count).await?;
        timed(testbed, clients, async |client| call(client).await).await
    })
}

/// Repeats a call of the v2 API on `count` clients of the first `nodes`.
fn v2<T, E: Display>(
    name: &str,
    nodes: usize,
    count: usize,
    call: impl AsyncFn(&mut Connection) -> Result<T, E> + 'static,
) -> Workload {
    Workload::new(name, V2, async move |testbed| {
        timed(testbed, (0..count).map(|it| testbed.v2_client(it % nodes)), &call).await
    })
}

/// Repeats a request of the raw API (`GET` or `PUT /KEY`) on the first node. It is a read if
/// `value` is empty.
fn raw(name: &str, count: usize, key: fn(usize) -> String, value: &'static [u8]) -> Workload {
    Workload::new(name, PLAIN_V2, async move |testbed| {
        let client = awc::Client::builder().timeout(PROGRESS_TIMEOUT).finish();
        let call = async |number: &mut usize| -> Result {
            let url = format!("{}/{}", testbed.urls[0], key(*number));
            let request = if value.is_empty() { client.get(url) } else { client.put(url) };
            let mut response = request.send_body(value).await?;
            response.body().await?;
            let status = response.status();
            // On a slow machine, the puts have not reached every key.
            let is_served = status.is_success() || status.as_u16() == 404;
            if is_served { Ok(()) } else { Err(status.to_string().into()) }
        };
        timed(testbed, 0..count, call).await
    })
}

/// Repeats Redis commands on `count` clients. The client blocks, so each one needs a thread.
fn redis(
    name: &str,
    nodes: Nodes,
    count: usize,
    call: fn(&mut redis::Connection) -> RedisResult<()>,
) -> Workload {
    Workload::new(name, &[Caspaxos], async move |testbed| {
        let load = async {
            let (began, goes_on, mut threads) =
                (Instant::now(), lasting(testbed.duration()), Vec::new());
            for node in testbed.select(nodes).await.into_iter().cycle().take(count) {
                let url = format!("redis://{}", testbed.launch.redis_address(node));
                let connection = redis::Client::open(url)?.get_connection()?;
                let run = move || block_on(run_client(connection, goes_on, async |it| call(it)));
                threads.push(tokio::task::spawn_blocking(run));
            }
            outcome(try_join_all(threads).await?, began.elapsed())
        };
        measure(testbed, load).await
    })
}

/// Runs one of our tools against all nodes.
fn tool(name: &str, subjects: &'static [Subject], line: &'static str) -> Workload {
    Workload::new(name, subjects, async move |testbed| {
        let line = format!("{line} --endpoints {}", testbed.urls.join(","));
        testbed.launch.run_tool(&line).map(|()| Sample::new())
    })
}

/// Stops the nodes cleanly, which makes instrumented binaries write their profile.
fn stop(subjects: &'static [Subject]) -> Workload {
    Workload::new("stop", subjects, async |testbed| {
        testbed.stop_nodes(0..testbed.urls.len()).await.map(|()| Sample::new())
    })
}

fn watched_puts(watchers: usize) -> Workload {
    Workload::new(format!("puts-with-{watchers}-watchers"), KUBERNETES, async move |testbed| {
        let clients = clients(testbed, All, CLIENTS).await?;
        let watch = async |client: &Client| -> Result<Sample, Status> {
            let mut watcher = Watcher::create(client).await?;
            loop {
                watcher.stream.next().await?;
            }
        };
        tokio::select! {
            ended = try_join_all(clients.iter().cycle().take(watchers).map(watch)) => Ok(ended?.concat()),
            sample = timed(testbed, clients.clone(), async |client| put(client).await) => sample,
        }
    })
}

/// Writes many keys while a follower is down, and lets it catch up.
async fn catch_up(testbed: &mut Testbed) -> Result<Sample> {
    let clients = clients(testbed, Leader, 4 * CLIENTS).await?;
    testbed.stop_nodes([testbed.select(Followers).await[0]]).await?;
    let put = async |client: &mut Client| {
        client.put(format!("/jobs/{:016x}", rand::random::<u64>()), VALUE).await
    };
    for clients in [&clients[..], &clients[..], &clients[..1], &clients[..1]] {
        timed(testbed, clients.to_vec(), put).await?;
    }
    compact(&clients[0]).await?;
    testbed.start_nodes().await.map(|()| Sample::new())
}

async fn timed<C, T, E: Display>(
    testbed: &Testbed,
    clients: impl IntoIterator<Item = C>,
    call: impl AsyncFn(&mut C) -> Result<T, E>,
) -> Result<Sample> {
    measure(testbed, repeat(clients, lasting(testbed.duration()), call)).await
}

/// Returns `count` clients with a long timeout, which share eight connections.
async fn clients(testbed: &Testbed, nodes: Nodes, count: usize) -> Result<Vec<Client>> {
    let clients = testbed.v3_clients(nodes, 8, count).await?;
    Ok(clients.into_iter().map(|client| client.with_timeout(PROGRESS_TIMEOUT)).collect())
}
