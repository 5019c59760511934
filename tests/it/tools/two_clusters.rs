//! Tools reject endpoints that belong to different clusters.

use std::process::{Command, Output};
use std::time::Duration;

use cli::ClusterHandle;
use client::{ClusterPin, Connection, Retries};

use crate::support::fake::Fake;
use crate::support::{
    Cluster, Protocol, REFUSING_ADDRESS, TIMEOUT, get, program, wait_until, write,
};

on_both_protocols! {
    tools_reject_old_nodes_that_restart_after_recover
    failover_stays_on_one_cluster
}

fn ctl(cluster: &Cluster, arguments: &str) -> Output {
    let mut command = Command::new(program("gryadkactl"));
    command.current_dir(cluster.dir.path()).args(arguments.split(' '));
    command.env("GRYADKA_CLUSTER", "cluster.json").env("GRYADKA_TIMEOUT", "100s");
    command.output().expect("it runs")
}

fn assert_absent(url: &str, key: &str) {
    wait_until("the key is read", || {
        let status = get(&format!("{url}/v2/keys/{key}?quorum=true")).status;
        assert_ne!(status, 200, "{key} was written at {url}");
        status == 404
    });
}

fn tools_reject_old_nodes_that_restart_after_recover(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let old = cluster.id().to_string();
    write(&format!("{}/k", cluster.url(0)), b"v");
    wait_until("all members serve", || ctl(&cluster, "status").status.success());
    (0..3).for_each(|node| cluster.kill(node));
    let recovered = ctl(&cluster, "recover deployment/p1.json --yes-i-lose");
    assert!(recovered.status.success(), "{recovered:?}");
    let mut cluster = cluster.started();
    let new = cluster.id().to_string();
    std::fs::write(cluster.dir.path().join("lines"), r#"{"key":"new","value":"v"}"#).unwrap();
    let (import, restore) =
        (format!("import {REFUSING_ADDRESS}"), "restore --lines lines --merge replace");
    let mut commands = vec![
        ("status", 1),
        ("get k", 1),
        ("put new v", 1),
        ("ls", 1),
        ("backup saved", 3),
        (restore, 3),
        (&import, 3),
        ("top --count 1", 3),
        ("debug all", 1),
        ("chaos isolate p1", 3),
    ];
    if protocol == Protocol::Caspaxos {
        commands.extend(
            ["acceptors shrink a3", "acceptors wipe a2", "acceptors dump"].map(|it| (it, 3)),
        );
    }
    for (command, code) in commands {
        let output = ctl(&cluster, command);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(error.contains(&old) && error.contains(&new), "{command}: {output:?}");
        assert_eq!(output.status.code(), Some(code), "{command}: {error}");
    }
    assert!(!cluster.dir.path().join("saved").exists());
    cluster.urls().iter().for_each(|url| assert_absent(url, "new"));

    (1..3).for_each(|node| cluster.kill(node));
    let restored = ctl(&cluster, restore);
    assert!(restored.status.success(), "{restored:?}");
    assert_eq!(ctl(&cluster, "get new").stdout, b"v\n");
}

fn failover_stays_on_one_cluster(protocol: Protocol) {
    check_failover(Cluster::start(protocol, 1), &Cluster::start(protocol, 1));
}

#[test]
fn failover_stays_on_one_etcd_cluster() {
    check_failover(Cluster::etcd(1), &Cluster::etcd(1));
}

fn check_failover(mut ours: Cluster, other: &Cluster) {
    let (url, other) = (ours.url(0), other.url(0));
    actix::System::new().block_on(async {
        ClusterHandle::at([&url, &url]).check().await.unwrap();
        ClusterHandle::at([&url, &other]).check().await.unwrap_err();
        let pin = ClusterPin::default();
        Connection::new(&url, TIMEOUT).with_pin(&pin).get("k").await.unwrap();
        let mut sharing = Connection::new(&other, TIMEOUT).with_other(&url).with_pin(&pin);
        sharing.set("k", "1").await.unwrap();

        let mut connection = Connection::new(&url, TIMEOUT).with_other(&other);
        connection.set("k", "2").await.unwrap();
        ours.kill(0);
        connection.get("k").await.unwrap_err();
        let read = connection.get("k").await.unwrap_err();
        for error in [read, connection.set("k", "3").await.unwrap_err()] {
            assert!(error.to_string().contains("cluster ID mismatch"), "{error}");
            assert!(!error.is_unknown(), "{error}");
        }
        ours.launch(0);
        ours.wait_ready(0);
        connection.set("k", "4").await.unwrap();
    });
    assert_absent(&other, "k");
}

#[actix::test]
async fn a_write_with_a_lost_response_is_not_retried_on_another_cluster() {
    let [ours, other] = [(); 2].map(|()| Cluster::start(Protocol::Caspaxos, 1));
    let lossy = Fake::before(ours.host(0), |it| !String::from_utf8_lossy(it).contains("action"));
    let mut connection = Connection::new(lossy.url(), TIMEOUT)
        .with_other(&other.url(0))
        .with_retries(Some(Retries { tries: 3, within: Duration::MAX }));
    assert!(connection.set("k", "v").await.unwrap_err().is_unknown());
    assert_eq!(lossy.writes().len(), 3);
    assert_absent(&other.url(0), "k");
}
