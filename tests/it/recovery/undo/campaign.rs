//! `bin/campaign undo`: archives under faults, and what a revert and a follower cost.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::process::Stdio;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::thread::sleep;
use std::time::{Duration, Instant};

use client::v3::{Client, prefix_range};
use etcd_proto::request_op::Request;
use etcd_proto::{
    CompactionRequest, DeleteRangeRequest, KeyValue, LeaseGrantRequest, LeaseKeepAliveRequest,
    LeaseRevokeRequest, PutRequest, RequestOp, TxnRequest, WatchCreateRequest,
};
use futures::future::join_all;
use rand::seq::{IndexedRandom, IteratorRandom};
use rand::{random_range, rng};

use super::{all_keys, call, command, follow, has, keys, put, run, try_call, wait_for_archive};
use crate::support::campaign::judge;
use crate::support::{Cluster, Protocol};

const PATIENCE: Duration = Duration::from_secs(2);

fn put_operation(key: String, value: String, lease: i64) -> RequestOp {
    let put = PutRequest { key: key.into(), value: value.into(), lease, ..Default::default() };
    RequestOp { request: Some(Request::RequestPut(put)) }
}

/// Makes one random change. Returns the keys of the revision that it has then read.
fn change(url: &str, leases: &mut Vec<i64>) -> Option<(i64, Vec<KeyValue>)> {
    match random_range(0..100) {
        0..5 => {
            let grant = LeaseGrantRequest { id: 0, ttl: *[2, 600].choose(&mut rng())? };
            leases.push(try_call(url, grant, PATIENCE).ok()?.id);
        }
        5..9 if !leases.is_empty() => {
            try_call(url, LeaseRevokeRequest { id: leases.remove(0) }, PATIENCE).ok()?;
        }
        _ => {
            let operation = |group| match random_range(0..10) {
                0 => {
                    let (key, range_end) = prefix_range(format!("/{group}/"));
                    let delete = DeleteRangeRequest { key, range_end, prev_kv: false };
                    RequestOp { request: Some(Request::RequestDeleteRange(delete)) }
                }
                kind => put_operation(
                    format!("/{group}/{}", random_range(0..10)),
                    rand::random::<u64>().to_string(),
                    leases.last().copied().filter(|_| kind == 1).unwrap_or(0),
                ),
            };
            let groups = (0..10).sample(&mut rng(), random_range(1..5));
            let success = groups.into_iter().map(operation).collect();
            try_call(url, TxnRequest { success, ..Default::default() }, PATIENCE).ok()?;
        }
    }
    let range = try_call(url, all_keys(0), PATIENCE).ok()?;
    Some((range.header?.revision, range.kvs))
}

fn periods(text: &str) -> Vec<RangeInclusive<i64>> {
    let period = |line: &str| {
        let (first, last) =
            line.strip_prefix("revisions ")?.split_once(", from")?.0.split_once(" to ")?;
        Some(first.parse().ok()?..=last.parse().ok()?)
    };
    text.lines().filter_map(period).collect()
}

#[test]
#[ignore = "a campaign"]
fn random_revisions_of_an_archive_are_restored_exactly() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let (mut follower, urls, stop) =
        (follow(&cluster, "--full-every 7s"), cluster.urls(), AtomicBool::new(false));
    let write = || {
        let (mut leases, mut seen) = (Vec::new(), BTreeMap::new());
        while !stop.load(Relaxed) {
            seen.extend(change(urls.choose(&mut rng()).unwrap(), &mut leases));
            sleep(Duration::from_millis(5));
        }
        seen
    };
    let seen: BTreeMap<i64, Vec<KeyValue>> = std::thread::scope(|scope| {
        let writers = [(); 2].map(|()| scope.spawn(write));
        for round in 0..60 {
            sleep(Duration::from_millis(random_range(500..2500)));
            let compact = || {
                let current = try_call(&urls[0], all_keys(0), PATIENCE).ok()?.header?.revision;
                try_call(
                    &urls[0],
                    CompactionRequest { revision: current, physical: false },
                    PATIENCE,
                )
                .ok()
            };
            match round % 6 {
                0 | 3 => {
                    let leader = cluster.leader().unwrap_or(0);
                    cluster.kill(leader);
                    sleep(Duration::from_millis(500));
                    cluster.launch(leader);
                }
                1 => drop(compact()),
                kind => {
                    follower.kill();
                    sleep(Duration::from_millis(random_range(0..1000)));
                    (kind == 5 && round % 12 == 5).then(compact);
                    follower.start().unwrap();
                }
            }
        }
        stop.store(true, Relaxed);
        writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect()
    });
    // The short leases end.
    sleep(Duration::from_secs(5));
    wait_for_archive(&cluster, put(&cluster, "last", "", 0));
    follower.kill();
    let verified = run(&cluster, "backup --verify archive");
    println!("{verified}");
    let periods = periods(&verified);
    let covered = Vec::from_iter(
        seen.iter().filter(|(it, _)| periods.iter().any(|period| period.contains(it))),
    );
    println!(
        "{} of {} sampled revisions are in {} periods",
        covered.len(),
        seen.len(),
        periods.len()
    );
    assert!(periods.len() > 1 && covered.len() > seen.len() / 2 && covered.len() >= 200);
    for (revision, expected) in covered.sample(&mut rng(), 200) {
        let target = Cluster::start(Protocol::Raft, 1);
        run(&target, &format!("restore {}/archive --at {revision}", cluster.dir.path().display()));
        assert_eq!(keys(&target, 0), **expected, "revision {revision}");
    }
}

/// Runs a command. Returns how long it took, and its peak memory in MiB.
fn measure(cluster: &Cluster, line: &str) -> (Duration, u64) {
    let (began, mut peak_kib) = (Instant::now(), 0);
    let mut child = command(cluster, line).stdout(Stdio::null()).spawn().unwrap();
    while child.try_wait().unwrap().is_none() {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let peak =
            status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next());
        peak_kib = peak.map_or(peak_kib, |it| it.parse().unwrap());
        sleep(Duration::from_millis(20));
    }
    assert!(child.wait().unwrap().success(), "{line}");
    (began.elapsed(), peak_kib >> 10)
}

/// Renews a lease of two seconds and watches its key. Returns the slowest round.
async fn hold_lock(url: &str, stop: &AtomicBool) -> Duration {
    let (client, mut slowest) = (Client::connect(url).await.unwrap(), Duration::ZERO);
    let lease = client.call(LeaseGrantRequest { id: 0, ttl: 2 }).await.unwrap().id;
    let mut watch = client
        .watch(WatchCreateRequest { key: "lock".into(), ..Default::default() })
        .await
        .unwrap();
    assert!(watch.next().await.unwrap().created);
    while !stop.load(Relaxed) {
        let began = Instant::now();
        let mut renewal = client.open(LeaseKeepAliveRequest { id: lease }).await.unwrap();
        assert!(renewal.next().await.unwrap().ttl > 0, "the lock is lost");
        client.call(PutRequest { key: "lock".into(), lease, ..Default::default() }).await.unwrap();
        assert_eq!(watch.next().await.unwrap().events.len(), 1);
        slowest = slowest.max(began.elapsed());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    slowest
}

#[test]
#[ignore = "a campaign"]
fn a_tenth_of_a_million_keys_is_reverted() {
    let (cluster, stop) = (Cluster::start(Protocol::Raft, 3), AtomicBool::new(false));
    actix::System::new().block_on(async {
        let client = Client::connect(&cluster.url(0)).await.unwrap();
        let fill = async |group| {
            for first in (0..100_000).step_by(100) {
                let put = |n| put_operation(format!("/{group}/{n:06}"), format!("{n:0100}"), 0);
                let success = (first..first + 100).map(put).collect();
                client.call(TxnRequest { success, ..Default::default() }).await.unwrap();
            }
        };
        join_all((0..10).map(fill)).await;
    });
    let good = put(&cluster, "other", "", 0);
    run(&cluster, "backup saved");
    let (url, from_history) = (cluster.url(1), format!("--prefix /3/ --to {good}"));
    std::thread::scope(|scope| {
        let holder = scope.spawn(|| actix::System::new().block_on(hold_lock(&url, &stop)));
        for (source, options) in [
            ("the history", &*from_history),
            ("a backup, by pattern", "--pattern /*/* --from saved"),
        ] {
            has(&run(&cluster, "v3 del --prefix --yes /3/"), "100000");
            let (time, memory) = measure(&cluster, &format!("v3 revert --yes {options}"));
            judge(
                &format!("revert 100,000 of 1,000,000 keys from {source}"),
                time,
                Duration::from_secs(60),
            );
            judge("its peak memory, in MiB", memory, 128);
        }
        has(&run(&cluster, "v3 del --prefix --yes /3/"), "100000");
        let (_, memory) = measure(&cluster, &format!("v3 revert --pattern /*/*000 --to {good}"));
        judge("peak memory for scattered keys, in MiB", memory, 128);
        measure(&cluster, &format!("v3 revert --yes {from_history}"));
        stop.store(true, Relaxed);
        judge("slowest renewal, put and event of another client", holder.join().unwrap(), PATIENCE);
    });
    let (key, range_end) = prefix_range("/");
    assert_eq!(
        call(
            &cluster,
            etcd_proto::RangeRequest { key, range_end, count_only: true, ..Default::default() }
        )
        .count,
        1_000_000
    );
}

/// How many puts of 256 bytes 256 writers complete in four seconds.
fn count_puts(cluster: &Cluster) -> f64 {
    let (url, end) =
        (cluster.url(cluster.leader().unwrap()), Instant::now() + Duration::from_secs(4));
    actix::System::new().block_on(async {
        let client = Client::connect(&url).await.unwrap();
        let write = async |writer: u32| {
            let mut count = 0.0;
            while Instant::now() < end {
                let value =
                    Vec::from_iter((0..32).flat_map(|_| rand::random::<u64>().to_le_bytes()));
                client.put(format!("/{writer}/{}", count % 40.0), value).await.unwrap();
                count += 1.0;
            }
            count
        };
        join_all((0..256).map(write)).await.into_iter().sum()
    })
}

#[test]
#[ignore = "a campaign"]
fn a_follower_keeps_up_and_leaves_most_of_the_put_rate() {
    let cluster = Cluster::start(Protocol::Raft, 3);
    let (mut alone, mut followed, mut lag) = (0.0, 0.0, Duration::ZERO);
    for _ in 0..5 {
        alone += count_puts(&cluster);
        let revision = put(&cluster, "start", "", 0);
        run(&cluster, "v3 compact current");
        let _follower = follow(&cluster, "");
        wait_for_archive(&cluster, revision);
        followed += count_puts(&cluster);
        let (name, began) = (format!("_{:012}_2", put(&cluster, "end", "", 0)), Instant::now());
        crate::support::wait_until("the last change is archived", || {
            let mut files = std::fs::read_dir(cluster.dir.path().join("archive")).unwrap();
            files.any(|file| file.unwrap().file_name().to_string_lossy().contains(&name))
        });
        lag = lag.max(began.elapsed());
        run(&cluster, "v3 compact current");
    }
    println!("{:.0} puts a second alone, and {:.0} with a follower", alone / 20.0, followed / 20.0);
    judge("put rate lost to a follower, in percent", 100.0 * (1.0 - followed / alone), 20.0);
    judge("longest time until a put is in the archive", lag, Duration::from_secs(2));
}
