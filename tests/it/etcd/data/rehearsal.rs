//! `--rehearse` beside a real etcd, and what clients meet during the real conversion.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use super::fill;
use super::servers::{ETCD, GRYADKA};
use crate::support::site::Site;
use crate::support::{freeze, own_address, program, wait_for_end, wait_for_log, wait_until};

const SCRATCH: &str = "1/member/gryadka.rehearsal";

#[test]
fn a_rehearsal_verifies_predicts_and_leaves_nothing() {
    let site = Site::of(1);
    let mut etcd = site.serve(ETCD, 1, "");
    fill(&site);
    let (before, files) = (site.contents(1, 5), site.shell("find 1 | sort").unwrap());
    // As if an earlier rehearsal had been killed.
    site.shell(&format!("mkdir -p {SCRATCH}/member/snap; touch {SCRATCH}/member/snap/db")).unwrap();
    let report = site.offline(1, "--rehearse", "", 0);
    for line in
        ["all 104 converted keys are the same", "s of downtime", "0 of 2 leases", "cluster ID"]
    {
        assert!(report.contains(line), "{report}");
    }
    assert!(!report.contains("login") && !report.contains("except"), "{report}");
    assert_eq!((site.contents(1, 5), site.shell("find 1 | sort").unwrap()), (before, files));

    for line in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.ctl(1, line);
    }
    assert!(site.offline(1, "--rehearse", "", 1).contains("ETCDCTL_USER"));
    let rehearse = format!("{} --rehearse {}", program(GRYADKA).display(), site.flags(1, ""));
    let report = site.shell(&format!("ETCDCTL_USER=root:secret {rehearse}")).unwrap();
    let anonymous = site.try_call(1, "lease/timetolive", &json!({"ID": 1}));
    assert_eq!(report.contains("a lease's TTL"), anonymous["header"].is_object(), "{report}");
    assert!(report.contains("must log in again"), "{report}");

    site.stop(&mut etcd);
    assert!(site.offline(1, "--rehearse", "", 1).contains("needs etcd to be running"));
    assert!(!site.path(SCRATCH).exists());
}

#[test]
fn a_rehearsal_finds_data_that_differs_from_what_etcd_serves() {
    let site = Site::of(1);
    let _etcd = site.serve(ETCD, 1, "");
    // Saving a snapshot makes etcd write its database.
    for line in ["put precious 1", "put quiet 1", "snapshot save flushed.db"] {
        site.ctl(1, line);
    }
    // etcd's index, which is in memory, keeps the key in the place of its old name.
    let damage = "for at in $(grep -abo precious 1/member/snap/db | cut -d: -f1); do
        printf z | dd of=1/member/snap/db bs=1 seek=$at conv=notrunc; done";
    site.shell(damage).unwrap();
    let report = site.offline(1, "--rehearse", "", 1);
    assert!(report.contains("problem: key ") && !report.contains("downtime"), "{report}");
}

#[test]
fn an_interrupted_rehearsal_cleans_up_and_a_second_one_stays_out() {
    let site = Site::of(1);
    let etcd = site.serve(ETCD, 1, "");
    site.ctl(1, "put a 1");
    // The rehearsal waits for etcd's response.
    freeze(&etcd);
    let start = |timeout| {
        let mut command = site.command(&program(GRYADKA), 1, "--rehearse");
        command.env("ETCDCTL_COMMAND_TIMEOUT", timeout);
        std::fs::write(site.path("m1.log"), "").unwrap();
        site.launch(1, command)
    };
    for signal in ["INT", "TERM", "HUP"] {
        let mut rehearsal = start("100s");
        wait_until("the scratch directory", || site.path(SCRATCH).exists());
        assert!(site.offline(1, "--rehearse", "", 1).contains("another rehearsal"));
        assert_eq!(site.shell(&format!("stat -c %a {SCRATCH}")).unwrap(), "700\n");
        rehearsal.signal(signal);
        assert_eq!(wait_for_end(&mut rehearsal).code(), Some(1), "{}", rehearsal.log());
        assert!(rehearsal.log().contains("interrupted") && !site.path(SCRATCH).exists());
    }
    let mut rehearsal = start("100ms");
    assert_eq!(wait_for_end(&mut rehearsal).code(), Some(1));
    assert!(rehearsal.log().contains("no response within 100ms"), "{}", rehearsal.log());
}

#[test]
fn only_a_rehearsal_makes_etcd_hash_and_it_spares_the_leader_where_it_can() {
    let site = Site::of(3);
    let mut etcds = [1, 2, 3].map(|number| site.start_as(ETCD, number, "--election-timeout=5000"));
    (1..=3).for_each(|number| site.wait_for(number));
    site.ctl(1, "put a 1");
    let mut members = [1, 2, 3];
    members.sort_by_key(|number| site.metric(*number, "etcd_server_is_leader") == 0.0);
    let [leader, follower, other] = members;
    let hashes = |number| site.metric(number, "etcd_mvcc_hash_rev_duration_seconds_count") as u32;

    for (number, action, expected) in [
        (follower, "--check", [0, 0, 0]),
        (leader, "--check", [0, 0, 0]),
        (follower, "--rehearse", [0, 1, 1]),
        (leader, "--rehearse", [1, 2, 2]),
    ] {
        let report = site.offline(number, action, "", 0);
        assert!(!report.contains("could not be compared"), "{report}");
        assert_eq!(members.map(hashes), expected, "{action} on member {number}");
    }
    etcds[usize::from(other) - 1].kill();
    site.offline(follower, "--rehearse", "", 0);
    assert_eq!([leader, follower].map(hashes), [2, 3]);
}

#[test]
fn a_client_that_connects_during_the_switch_is_served_unless_the_wait_is_long() {
    let site = Site::of(3);
    let mut etcds = [1, 2, 3].map(|number| site.start_as(ETCD, number, ""));
    site.wait_for(1);
    etcds.iter_mut().for_each(|etcd| etcd.kill());
    // A member that waits in vain closes its port, after twice its election timeout.
    let connect = |number| TcpStream::connect(site.url(number).trim_start_matches("http://"));
    let second = site.start_as(GRYADKA, 2, "");
    wait_for_log(&second, "no cluster yet");
    wait_until("the port is closed", || connect(2).is_err());
    drop(second);

    let first = site.start_as(GRYADKA, 1, "--election-timeout=50000");
    wait_for_log(&first, "converted etcd's data");
    let mut client = connect(1).unwrap();
    client
        .write_all(b"GET /version HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .unwrap();
    let _others = [2, 3].map(|number| site.start_as(GRYADKA, number, ""));
    let mut response = String::new();
    client.read_to_string(&mut response).unwrap();
    assert!(response.contains("gryadka"), "{response}");
}

#[test]
fn the_check_names_the_certificate_that_a_peer_rejects() {
    let flags = "--listen-peer-urls=https://HOST:1#380 --initial-advertise-peer-urls=https://HOST:1#380 \
        --name=m# --data-dir=# --initial-cluster=m1=https://HOST:11380,m2=https://HOST:12380 \
        --listen-client-urls=http://HOST:1#379 --advertise-client-urls=http://HOST:1#379 \
        --peer-cert-file=peer.pem --peer-key-file=peer.key --peer-trusted-ca-file=ca.pem";
    let site = Site::with_flags(own_address(), flags);
    let issue = include_str!("../parity/certificates/issue.sh");
    let names = "subjectAltName=IP:HOST,IP:127.0.0.1";
    site.shell(&format!(
        "{issue}trust ca P-256 $CA; trust other P-256 $CA; issue peer ca P-256 {names}; issue stranger other P-256 {names}"
    ))
    .unwrap();
    let _etcds = [1, 2].map(|number| site.start_as(ETCD, number, ""));
    site.wait_for(1);
    assert!(!site.offline(1, "--check", "", 0).contains("does not respond"));
    let stranger =
        "--peer-cert-file=stranger.pem --peer-key-file=stranger.key --peer-trusted-ca-file";
    for (ca, hint) in
        [("trusted", "check that --peer-cert-file"), ("other", "check --peer-trusted-ca-file")]
    {
        let report = site.offline(1, "--check", &format!("{stranger}={ca}.pem"), 1);
        assert!(report.contains(hint), "{report}");
    }
}
