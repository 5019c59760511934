//! Renewals in bulk, leases in an outage, and Lock calls that fail.

use std::process::Command;
use std::time::{Duration, Instant};

use client::v3::{Client, Status};
use config::Threads;
use etcd_proto::{self as pb, Error};
use futures::future::join_all;
use serde_json::Value;

use super::error;
use crate::support::{Cluster, Protocol, file_at, own_address, program, request};

const TTL: i64 = 9_000;
const RENEWALS: u64 = 3_000;

async fn connect(cluster: &Cluster, node: usize, leases: &[i64]) -> Client {
    let client = Client::connect(&cluster.url(node)).await.unwrap();
    for id in leases.iter().copied() {
        client.call(pb::LeaseGrantRequest { id, ttl: TTL }).await.unwrap();
    }
    client
}

async fn lock(client: &Client, name: &'static str, lease: i64) -> Result<pb::LockResponse, Status> {
    client.call_at("/v3lockpb.Lock/Lock", pb::LockRequest { name: name.into(), lease }).await
}

/// Waits until the key has this version, where 0 means that it is absent.
async fn until_version(client: &Client, key: &'static str, version: i64) {
    let reached = async {
        while !client.get(key).await.is_ok_and(|kv| kv.map_or(0, |kv| kv.version) == version) {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let reached = tokio::time::timeout(Duration::from_secs(60), reached).await;
    reached.unwrap_or_else(|_| panic!("{key} does not reach version {version}"));
}

/// Sends many renewals on one stream, checks the responses, and returns how many entries the
/// node's log has gained. Leases 1 and 1,500 exist.
fn renew_through(cluster: &Cluster, node: usize) -> u64 {
    let body: String = (1..=RENEWALS).map(|id| format!(r#"{{"ID":{id}}}"#)).collect();
    let last_index = || cluster.ask(node, "/raft").unwrap()["log"]["lastIndex"].as_u64().unwrap();
    let (url, before) = (format!("{}/v3/lease/keepalive", cluster.url(node)), last_index());
    let response = request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap();
    assert_eq!(response.text().lines().count() as u64, RENEWALS);
    for (id, line) in (1..).zip(response.text().lines()) {
        let result = &serde_json::from_str::<Value>(line).unwrap()["result"];
        assert_eq!(result["ID"], id.to_string(), "{line}");
        assert_eq!(result["TTL"] == "9000", [1, 1_500].contains(&id), "{line}");
    }
    last_index().saturating_sub(before)
}

fn start_with_threads(nodes: usize, threads: &str) -> Cluster {
    let address = own_address();
    let command = || {
        let mut node = Command::new(program("gryadka"));
        node.env(Threads::VARIABLE, threads);
        node
    };
    let file = file_at(&address, Protocol::Raft, nodes);
    Cluster::with_command(Protocol::Raft, &file, address, command).started()
}

#[tokio::test]
async fn renewals_of_one_stream_share_entries_and_are_answered_in_order() {
    let cluster = start_with_threads(3, "1");
    let leader = cluster.leader().unwrap();
    connect(&cluster, leader, &[1, 1_500]).await;
    let term = cluster.term();
    let entries = renew_through(&cluster, leader);
    // After an election they are forwarded, and arrive at the pace of the machine.
    assert!(entries <= RENEWALS / 256 || cluster.term() != term, "{entries} entries");
    renew_through(&cluster, (leader + 1) % 3);
}

#[tokio::test]
async fn renewals_leave_a_connection_thread_in_batches_and_are_answered_in_order() {
    let cluster = start_with_threads(1, "4");
    connect(&cluster, 0, &[1, 1_500]).await;
    let entries = renew_through(&cluster, 0);
    // The thread hands over 128 per turn, and each batch may find the log idle.
    assert!(entries <= RENEWALS / 64, "{entries} entries");
}

#[tokio::test]
async fn an_outage_neither_shortens_a_lease_nor_leaves_a_failed_waiter_queued() {
    let mut cluster = Cluster::replicas(crate::support::shipped_timeouts());
    let node = (cluster.leader().unwrap() + 1) % 3;
    let others = [(node + 1) % 3, (node + 2) % 3];
    let granted = Instant::now();
    let client = connect(&cluster, node, &[1, 2]).await;
    lock(&client, "job", 1).await.unwrap();
    let waiter = client.clone().with_metadata("hasleader", "true");
    let (failed, killed) = tokio::join!(lock(&waiter, "job", 2), async {
        until_version(&client, "job/2", 1).await;
        others.iter().for_each(|other| cluster.kill(*other));
        Instant::now()
    });
    assert!(failed.is_err());
    // The first attempt to withdraw began earlier, so it has failed too.
    assert!(client.put("key", "").await.is_err());
    let outage = killed.elapsed();
    others.iter().for_each(|other| cluster.launch(*other));

    until_version(&client, "job/2", 0).await;
    until_version(&client, "job/1", 1).await;
    let left = client.call(pb::LeaseTimeToLiveRequest { id: 1, keys: false }).await.unwrap().ttl;
    // One second is for rounding, and one until the member has noticed the quorum.
    let at_most_counted = (granted.elapsed() - outage).as_secs() as i64 + 3;
    assert!(TTL - left <= at_most_counted, "{left} s are left after an outage of {outage:?}");
}

#[tokio::test]
async fn lock_calls_of_unknown_outcome_are_withdrawn_unless_an_earlier_one_holds_the_lock() {
    let mut cluster = Cluster::start(Protocol::Raft, 1);
    let client = connect(&cluster, 0, &[1, 2]).await;
    lock(&client, "held", 1).await.unwrap();
    let mut strace = cluster.inject_into_syncs(0, "delay_enter=600s");
    let calls = [("held", 1), ("held", 2), ("once", 1), ("twice", 1), ("twice", 1)];
    for failed in join_all(calls.map(|(name, lease)| lock(&client, name, lease))).await {
        assert_eq!(error(failed), Error::Timeout);
    }
    strace.kill();

    // This write follows the puts, so their keys exist unless they were withdrawn.
    while client.put("key", "").await.is_err() {}
    for key in ["held/2", "once/1", "twice/1"] {
        until_version(&client, key, 0).await;
    }
    lock(&client, "twice", 2).await.unwrap();
    assert!(client.get("held/1").await.unwrap().is_some());
}
