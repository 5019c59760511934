//! The Cluster and Maintenance services, and calls that require a leader.

use client::v3::Client;
use etcd_proto::{Error, MoveLeaderRequest, PutRequest, RangeRequest, StatusRequest};

use super::{ending, error, etcdctl, watch};
use crate::support::{Cluster, Protocol, deadlines, get, wait_until};

#[test]
fn etcdctl_administers_members() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    let peer = |port| format!("--peer-urls=http://{}:{port}", cluster.address);
    for (arguments, expected) in [
        ("endpoint health", "is healthy"),
        ("endpoint status", etcd_proto::SERVER_VERSION),
        ("endpoint hashkv -w json", "\"compact_revision\":-1"),
        ("alarm disarm -w json", "{}"),
        ("defrag", "Finished defragmenting"),
        (&format!("member add second --learner {}", peer(8102)), "2 added to cluster"),
        (&format!("member add third {}", peer(8102)), "Peer URLs already exists"),
        ("member promote 2", "in sync with leader"),
        ("member promote 1", "etcdserver: can only promote a learner member\n"),
        ("member promote 9", "etcdserver: member not found"),
        (
            "member remove 1",
            "etcdserver: re-configuration failed due to not enough started members",
        ),
        (&format!("member add voter {}", peer(8104)), "3 added to cluster"),
        ("member list", &format!("3, unstarted, , http://{}:8104, , false", cluster.address)),
        ("member promote 3", "etcdserver: can only promote a learner member\n"),
        ("put k v", "OK"),
        ("move-leader 2", "bad leader transferee"),
        (&format!("member update 2 {}", peer(8103)), "2 updated"),
        ("member list", ":8103, , true"),
        ("member remove 2", "2 removed"),
        ("member remove 2", "member not found"),
    ] {
        let output = etcdctl(&cluster, 0, arguments);
        assert!(output.contains(expected), "{arguments}: {output}");
    }
}

#[tokio::test]
async fn a_stale_read_waits_for_a_revision_that_another_member_has_returned() {
    deadlines::lengthen();
    let cluster = Cluster::start(Protocol::Raft, 3);
    let mut clients = Vec::new();
    for node in 0..cluster.size() {
        clients.push(Client::connect(&cluster.url(node)).await.unwrap());
    }
    for (writer, reader) in (0..3).flat_map(|writer| [(writer, 0), (writer, 1), (writer, 2)]) {
        let put = PutRequest { key: "k".into(), ..Default::default() };
        let revision = clients[writer].call(put).await.unwrap().header.unwrap().revision;
        let read =
            RangeRequest { key: "k".into(), revision, serializable: true, ..Default::default() };
        let found = clients[reader].call(read.clone()).await.unwrap();
        assert_eq!(found.kvs[0].mod_revision, revision);
        let future = RangeRequest { revision: revision + 1, ..read };
        assert_eq!(error(clients[reader].call(future).await), Error::FutureRevision);
    }
}

#[tokio::test]
async fn a_follower_that_loses_its_leader_ends_the_streams_that_require_one() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    for target in [1, 2] {
        wait_until("leadership has moved", || {
            let output =
                cluster.leader().map(|it| etcdctl(&cluster, it, &format!("move-leader {target}")));
            output.is_some_and(|it| it.contains("transferred"))
                && cluster.leader() == Some(target - 1)
        });
    }
    let client = Client::connect(&cluster.url(0)).await.unwrap();
    let strict = client.clone().with_metadata("hasleader", "true");
    wait_until("a follower forwards a write", || etcdctl(&cluster, 0, "put k v") == "OK\n");
    wait_until("it reads", || etcdctl(&cluster, 0, "get k") == "k\nv\n");
    let (patient, impatient) =
        (watch(&client, "k").await.unwrap(), watch(&strict, "k").await.unwrap());
    cluster.kill(2);
    let failures =
        format!("etcd_network_peer_sent_failures_total{{To=\"http://{}:", cluster.address);
    wait_until("calls to the dead member are counted", || {
        let metrics = get(&format!("{}/metrics", cluster.url(0)));
        metrics.text().lines().any(|line| line.starts_with(&failures) && !line.ends_with(" 0"))
    });
    cluster.kill(1);

    assert_eq!(ending(impatient).await, Error::NoLeader);
    let stale = RangeRequest { key: "k".into(), serializable: true, ..Default::default() };
    assert_eq!(error(strict.call(stale.clone()).await), Error::NoLeader);
    let future = RangeRequest { revision: i64::MAX, ..stale.clone() };
    assert_eq!(error(client.call(future).await), Error::FutureRevision);
    assert_eq!(client.call(stale).await.unwrap().count, 1);
    assert_eq!(error(client.call(MoveLeaderRequest { target_id: 2 }).await), Error::NotLeader);
    let status = client.call(StatusRequest {}).await.unwrap();
    assert_eq!((status.leader, status.errors), (0, vec![Error::NoLeader.to_string()]));
    let probe = |path| get(&format!("{}/{path}", cluster.url(0))).status;
    assert_eq!(probe("health?exclude=NOSPACE&serializable=true"), 200);
    assert_eq!(probe("health?exclude=NOSPACE"), 503);
    assert_eq!(probe("readyz?exclude=linearizable_read"), 200);
    cluster.stop(0);
    assert_eq!(ending(patient).await, Error::Stopped);
}
