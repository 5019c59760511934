//! `bin/campaign undo`: reverts and restores are killed at random moments and repeated, with the
//! package's settings and a full quota, while a watcher, a paged list and a lock's waiter go on.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::thread::{sleep, spawn};
use std::time::Duration;

use bytes::Bytes;
use client::v3::{Client, Status, prefix_range};
use etcd_proto::event::EventType;
use etcd_proto::request_op::Request;
use etcd_proto::{PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest};
use load::cluster::ends_with_stdin;
use rand::random_range;

use super::{call, command, put, run, try_call};
use crate::support::{Cluster, Process, TIMEOUT, freeze, get, program, require, start, wait_until};

const ROUNDS: usize = 12;
const QUOTA_BYTES: usize = 16_000_000;
/// They take a fifth of the quota.
const KEYS: usize = 3000;
const VALUE_BYTES: usize = 1000;
const PAUSE: Duration = Duration::from_millis(100);

type Values = BTreeMap<Bytes, Bytes>;

/// What the clients know.
#[derive(Default)]
struct Clients {
    cache: Mutex<Values>,
    relists: AtomicU64,
    whole_lists: AtomicU64,
    is_over: AtomicBool,
}

fn shop(revision: i64) -> RangeRequest {
    let (key, range_end) = prefix_range("/shop/");
    RangeRequest { key, range_end, revision, ..RangeRequest::default() }
}

fn values(cluster: &Cluster) -> Values {
    call(cluster, shop(0)).kvs.into_iter().map(|it| (it.key, it.value)).collect()
}

impl Clients {
    /// Keeps the cache as an informer does: it lists again only after the compaction error.
    async fn watch(&self, url: &str, revision: &mut i64) -> Result<(), Status> {
        let client = Client::connect(url).await?;
        if *revision == 0 {
            let list = client.call(shop(0)).await?;
            *revision = list.header.unwrap().revision;
            *self.cache.lock().unwrap() =
                list.kvs.into_iter().map(|it| (it.key, it.value)).collect();
            self.relists.fetch_add(1, Relaxed);
        }
        let RangeRequest { key, range_end, .. } = shop(0);
        let start_revision = *revision + 1;
        let request = WatchCreateRequest { key, range_end, start_revision, ..<_>::default() };
        let mut stream = client.watch(request).await?;
        while !self.is_over.load(Relaxed) {
            let Ok(response) = tokio::time::timeout(PAUSE, stream.next()).await else { continue };
            let response = response?;
            if response.compact_revision > 0 {
                *revision = 0;
                break;
            } else if response.canceled {
                break;
            }
            let mut cache = self.cache.lock().unwrap();
            for event in response.events {
                let (is_put, pair) = (event.r#type() == EventType::Put, event.kv.unwrap());
                *revision = pair.mod_revision;
                if is_put {
                    cache.insert(pair.key, pair.value);
                } else {
                    cache.remove(&pair.key);
                }
            }
        }
        Ok(())
    }

    /// A list that gets all its pages has exactly the keys of its revision.
    fn list(&self, url: &str) -> Result<(), Status> {
        let mut range = RangeRequest { limit: 300, keys_only: true, ..shop(0) };
        let mut page = try_call(url, range.clone(), TIMEOUT)?;
        range.revision = page.header.unwrap().revision;
        let mut left = page.count;
        loop {
            assert_eq!(page.count, left, "at revision {}", range.revision);
            assert!(page.kvs.iter().all(|it| it.mod_revision <= range.revision));
            left -= page.kvs.len() as i64;
            let Some(last) = page.kvs.last().filter(|_| page.more) else { break };
            range.key = [&last.key[..], b"\0"].concat().into();
            sleep(PAUSE);
            page = try_call(url, range.clone(), TIMEOUT)?;
        }
        self.whole_lists.fetch_add(1, Relaxed);
        Ok(())
    }

    fn assert_back(&self, cluster: &Cluster, expected: &Values) {
        assert!(values(cluster) == *expected, "not all keys are back");
        wait_until("the watcher has the keys", || *self.cache.lock().unwrap() == *expected);
    }
}

/// Gives every key a new value. Returns the last revision.
fn fill(cluster: &Cluster, round: usize) -> i64 {
    let operation = |number| {
        let (key, value) = (format!("/shop/{number:04}"), format!("{round:0VALUE_BYTES$}"));
        let put = PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() };
        RequestOp { request: Some(Request::RequestPut(put)) }
    };
    let mut revision = 0;
    for first in (0..KEYS).step_by(100) {
        let success = (first..first + 100).map(operation).collect();
        revision = call(cluster, TxnRequest { success, ..<_>::default() }).header.unwrap().revision;
    }
    revision
}

/// Another client writes until `fit` has discarded a revision.
fn push_out(cluster: &Cluster, revision: i64) {
    let probe = RangeRequest { count_only: true, ..shop(revision) };
    while try_call(&cluster.url(0), probe.clone(), TIMEOUT).is_ok() {
        put(cluster, "state", &"x".repeat(200_000), 0);
    }
}

/// Returns whether the command was still running after a random time.
fn run_and_kill(cluster: &Cluster, line: &str, longest_ms: u64) -> bool {
    let mut tool = command(cluster, line).stdout(Stdio::null()).spawn().unwrap();
    sleep(Duration::from_millis(random_range(0..longest_ms)));
    tool.kill().unwrap();
    let code = tool.wait().unwrap().code();
    assert!(code.is_none_or(|code| code == 0), "{line}: exit code {code:?}");
    code.is_none()
}

/// A holder and a waiter.
fn contend(cluster: &Cluster, round: usize) -> [Process; 2] {
    let name = format!("job{round}");
    [1, 2].map(|count| {
        let mut lock = Command::new(require("etcdctl"));
        lock.args(["--endpoints", &cluster.url(2), "lock", "--ttl=600", &name]);
        let process = start(lock, &cluster.dir.path().join(format!("{name}-{count}.log")));
        let (key, range_end) = prefix_range(format!("{name}/"));
        let queue = RangeRequest { key, range_end, ..RangeRequest::default() };
        wait_until("it contends", || call(cluster, queue.clone()).count == count);
        process
    })
}

/// Returns how often it was killed, and how often its revision was compacted halfway.
fn revert(cluster: &Cluster, good: i64) -> [u32; 2] {
    run(cluster, "v3 del --prefix --yes /shop/");
    put(cluster, "/shop/mistake", "", 0);
    let line = format!("revert --prefix /shop/ --to {good} --yes");
    let (mut kills, mut compactions) = (0, 0);
    while values(cluster).len() < KEYS && run_and_kill(cluster, &line, 500 << kills.min(4)) {
        kills += 1;
        if compactions == 0 && (2..KEYS).contains(&values(cluster).len()) {
            push_out(cluster, good);
            compactions = 1;
        }
    }
    [kills, compactions]
}

/// Returns how often it was killed.
fn restore(cluster: &Cluster, options: &str) -> u32 {
    put(cluster, "/shop/newer", "", 0);
    run(cluster, "v3 del --prefix --yes ");
    let is_done = || {
        let status = get(&format!("{}/v2/admin/restore", cluster.url(0))).json();
        status["empty"] == false && status["unfinished"].is_null()
    };
    let (line, mut kills) = (format!("restore saved{options}"), 0);
    while !is_done() && run_and_kill(cluster, &line, 500 << kills.min(4)) {
        kills += 1;
        // The killed run's last request may be the one that finishes.
        sleep(5 * PAUSE);
    }
    kills
}

#[test]
#[ignore = "a campaign"]
fn killed_rescues_finish_and_mislead_no_client() {
    let cluster = Cluster::with_etcd_flags(3, || {
        let mut member = ends_with_stdin(program("gryadka-etcd"));
        member.args(["--auto-compaction-mode=fit"]);
        member.arg(format!("--quota-backend-bytes={QUOTA_BYTES}"));
        member
    });
    let clients = Arc::new(Clients::default());
    let threads = [true, false].map(|watches| {
        let (clients, url, mut revision) = (clients.clone(), cluster.url(1), 0);
        spawn(move || {
            while !clients.is_over.load(Relaxed) {
                let _ = match watches {
                    true => actix::System::new().block_on(clients.watch(&url, &mut revision)),
                    false => clients.list(&url),
                };
                sleep(PAUSE);
            }
        })
    });
    let (mut kills, mut compactions) = ([0, 0], 0);
    for round in 0..ROUNDS {
        push_out(&cluster, put(&cluster, "state", "", 0));
        let [_holder, mut waiter] = contend(&cluster, round);
        let good = fill(&cluster, round);
        let expected = values(&cluster);
        let [killed, compacted] = revert(&cluster, good);
        (kills[0], compactions) = (kills[0] + killed, compactions + compacted);
        clients.assert_back(&cluster, &expected);

        run(&cluster, "backup saved");
        // Otherwise the deletion itself would give it the lock.
        freeze(&waiter);
        // With a bump, the restore discards the history.
        kills[1] += restore(&cluster, ["", " --bump-index 1000000"][round % 2]);
        waiter.signal("CONT");
        clients.assert_back(&cluster, &expected);
        sleep(20 * PAUSE);
        let has_lock = waiter.log().lines().any(|line| line.starts_with("job"));
        assert!(!has_lock, "a second holder: {}", waiter.log());
        waiter.kill();
    }
    clients.is_over.store(true, Relaxed);
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    println!(
        "{} reverts and {} restores were killed, and {compactions} reverts lost their revision \
         halfway. The watcher listed {:?} times, and {:?} paged lists were complete",
        kills[0], kills[1], clients.relists, clients.whole_lists
    );
    assert!(kills[0] > 0 && kills[1] > 0 && compactions > 0);
}
