//! The Rust client's `Handle`, which tasks and threads share.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::thread;
use std::time::Duration;

use client::{ChangeKind, Connection, Expected, Handle, LockLost, Written};
use futures::future::join_all;
use tokio::time::timeout;

use super::queues::wait_for_waiters;
use super::web_server;
use crate::support::fake::{Behaviour, Fake};
use crate::support::{
    Cluster, Protocol, REFUSING_ADDRESS, TIMEOUT, form_request, get, own_address,
};

const TTL: Duration = Duration::from_secs(300);

pub fn handle(cluster: &Cluster) -> Handle {
    handle_at(&cluster.url(0))
}

fn handle_at(url: &str) -> Handle {
    let url = url.to_owned();
    Handle::spawn(move || Connection::new(&url, TIMEOUT)).unwrap()
}

#[test]
fn the_web_servers_requests_share_one_handle_and_one_lock() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let listener = TcpListener::bind((own_address(), 0)).unwrap();
    listener.set_nonblocking(true).unwrap();
    let (url, node) = (format!("http://{}/visits", listener.local_addr().unwrap()), cluster.url(0));
    let serve = async { web_server::serve(listener.try_into().unwrap(), node).await.unwrap() };
    thread::spawn(|| actix::System::new().block_on(serve));
    let visit = || form_request("POST", &url, "").text().to_owned();
    let counts: BTreeSet<String> = thread::scope(|scope| {
        [(); 8].map(|()| scope.spawn(visit)).map(|visitor| visitor.join().unwrap()).into()
    });
    assert_eq!(counts, (1..=8).map(|count| format!("{count}\n")).collect());
    assert_eq!(get(&url).text(), "8\n");
}

/// A write with another one's request ID would get that one's result, or be rejected.
#[tokio::test]
async fn of_many_clones_that_create_one_key_only_one_succeeds() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let store = handle(&cluster);
    let create = |_| {
        let store = store.clone();
        tokio::spawn(async move { store.create("k", "same").await.unwrap() })
    };
    let results = join_all((0..200).map(create)).await;
    let done =
        results.into_iter().map(Result::unwrap).filter(|it| matches!(it, Written::Done { .. }));
    assert_eq!(done.count(), 1);
}

#[tokio::test]
async fn a_truncated_response_leaves_a_write_unknown() {
    let fake = Fake::start(Behaviour::CloseInsideAnswer);
    let url = fake.url().to_owned();
    let store = Handle::spawn(move || Connection::new(&url, TIMEOUT).with_retries(None)).unwrap();
    assert!(store.set("k", "v").await.unwrap_err().is_unknown());
}

#[tokio::test]
async fn all_connections_leave_a_dead_node_together() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let url = cluster.url(0);
    let dead = format!("http://{REFUSING_ADDRESS}");
    let store = Handle::spawn(move || Connection::new(&dead, TIMEOUT).with_other(&url)).unwrap();
    assert!(store.get("k").await.unwrap_err().may_pass());
    assert_eq!(join_all([(); 9].map(|()| store.get("k"))).await, [const { Ok(None) }; 9]);
}

#[tokio::test]
async fn a_watch_follows_keys_and_outlives_its_handle() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let store = handle(&cluster);
    store.set("d/a", "1").await.unwrap();
    let mut watch = store.watch_directory("d").await.unwrap();
    assert!(timeout(Duration::from_millis(1), watch.next()).await.is_err());
    store.compare_and_swap("d/a", Expected::Value(b"other"), "2").await.unwrap();
    store.set_with_ttl("d/b", "3", TTL).await.unwrap();
    store.compare_and_delete("d/a", Expected::Value(b"1")).await.unwrap();
    drop(store);
    for expected in [(ChangeKind::Set, "3"), (ChangeKind::Delete, "1")] {
        let change = timeout(TIMEOUT, watch.next()).await.unwrap().unwrap();
        assert_eq!((change.kind, change.entry.value.as_str()), expected);
    }
    assert_eq!(Vec::from_iter(watch.entries().map(|it| it.key.as_str())), ["d/b"]);
}

#[tokio::test]
async fn a_canceled_waiter_leaves_and_a_holder_learns_of_its_loss() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let store = handle(&cluster);
    let (mut holder, mut waiter) = (store.lock("jobs/l", "a", TTL), store.lock("jobs/l", "b", TTL));
    let first = holder.acquire().await.unwrap();
    assert_eq!(waiter.try_acquire().await, Ok(None));
    let mut waiting = Box::pin(waiter.acquire());
    assert!(futures::poll!(&mut waiting).is_pending());
    wait_for_waiters(&cluster, 1);
    drop(waiting);
    wait_for_waiters(&cluster, 0);
    assert_eq!(timeout(TIMEOUT, holder.renewed()).await.unwrap().unwrap().token, first.token);
    store.delete("jobs/l").await.unwrap();
    assert_eq!(timeout(TIMEOUT, holder.lost()).await, Ok(LockLost::Revoked));
    assert!(waiter.acquire().await.unwrap().token > first.token);
    assert_eq!(store.leader("jobs/l").await.unwrap().unwrap().value, "b");
    assert_eq!((holder.release().await, waiter.release().await), (Ok(false), Ok(true)));
}
