//! How long a cluster is without a leader, as its clients see it: the longest
//! time between two successes of one connection, around the moment at which
//! the leader dies, is cut off, comes back, or is stopped.
//!
//! `bin/campaign leader-loss` runs them in full, with the shipped timeouts.

use std::time::{Duration, Instant};

use lab::faults::Host;

use crate::support::campaign::{judge, rounds};
use crate::support::elections::Elections;
use crate::support::fake::{Behaviour, Fake};
use crate::support::hosts::with_hosts;
use crate::support::load::Load;
use crate::support::{Cluster, Protocol, shipped_timeouts, wait_for_end, wait_until, wrk};

/// The listener to its peers of the first replica; those of the others are above it.
const PEER_PORT: usize = 8101;

/// Judges the longest of some gaps.
fn judge_longest(what: &str, gaps: &[Duration], goal_ms: u64) {
    let longest = *gaps.iter().max().expect("a figure");
    judge(what, longest, Duration::from_millis(goal_ms));
}

/// Waits until all others of a cluster go on without `gone`.
fn wait_for_the_others(writers: &Load, gone: usize) {
    (0..3).filter(|node| *node != gone).for_each(|node| writers.wait_for(node, 20));
}

#[test]
fn the_leader_is_killed_again_and_again() {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let writers = Load::writers(&cluster).measuring_faults();
    let mut gaps = Vec::new();
    for _ in 0..rounds(2, 20) {
        (0..3).for_each(|node| writers.wait_for(node, 50));
        let leader = cluster.leader().expect("one leads");
        writers.excuse_death(leader, Some(leader));
        let killed = Instant::now();
        cluster.kill(leader);
        wait_for_the_others(&writers, leader);
        let others = (0..3).filter(|node| *node != leader);
        let gap = others.map(|node| writers.gap(node, killed));
        gaps.push(gap.max().expect("two others"));
        cluster.launch(leader);
        writers.expect_service(&cluster, &[0, 1, 2]);
    }
    writers.finish_and_check(&cluster);
    judge_longest("leader killed: gap of the others' connections", &gaps, 450);
}

#[test]
fn a_rolling_restart_fails_no_request() {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let writers = Load::retrying_writers(&cluster).measuring_faults();
    let mut gaps = Vec::new();
    for _ in 0..rounds(1, 10) {
        let began = Instant::now();
        for node in 0..3 {
            (0..3).for_each(|writer| writers.wait_for(writer, 50));
            cluster.stop(node);
            cluster.launch(node);
            cluster.wait_ready(node);
        }
        (0..3).for_each(|writer| writers.wait_for(writer, 50));
        gaps.extend((0..3).map(|writer| writers.gap(writer, began)));
    }
    writers.finish_and_check(&cluster);
    judge_longest("rolling restart: gap of each connection", &gaps, 500);
}

/// A single replica keeps its term however slow the machine is.
#[test]
fn errors_without_a_fault_or_an_election_are_not_excused() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    for status in [503, 504] {
        let failing = Fake::on_a_thread(move |_| Behaviour::Answer(status, String::new()));
        let mut load = Load::writers(&cluster);
        load.add_writer(0, vec![failing.url().to_owned()]);
        wait_until("a write fails", || !failing.writes().is_empty());
        let (_, errors) = load.finish();
        let reported = errors.iter().filter(|error| error.contains(failing.url()));
        assert_eq!(reported.count(), failing.writes().len(), "{errors:?}");
    }
}

#[test]
fn an_election_is_observed_only_around_it() {
    let mut cluster = Cluster::replicas(shipped_timeouts());
    let (elections, before) = (Elections::watch(&cluster), Instant::now());
    let leader = cluster.leader().expect("one leads");
    cluster.kill(leader);
    let url = cluster.url(cluster.leader().expect("another one leads"));
    assert!(elections.any_since(before, &url));
    wait_until("the election is over", || !elections.any_since(Instant::now(), &url));
}

/// `tests/sim/raft/stability.rs` checks the same on virtual time.
#[test]
#[ignore = "bin/campaign leader-loss runs this, because it needs an idle machine"]
fn a_busy_cluster_keeps_its_leader() {
    let cluster = Cluster::replicas(shipped_timeouts());
    let term = cluster.term();
    for mut load in [0, 1, 2].map(|node| wrk(&cluster, node, "60s", 1000)) {
        assert!(wait_for_end(&mut load).success(), "{}", load.log());
        let text = load.log();
        let rate = text.lines().find(|line| line.starts_with("Requests/sec")).expect("a rate");
        println!("wrk -t1 -c64 PUT: {rate}");
    }
    assert_eq!(cluster.term(), term, "there was an election");
}

/// `tests/sim/raft/stability.rs` checks that its return causes no election.
#[test]
fn a_node_that_was_cut_off_serves_again() {
    with_hosts("cluster::leader_loss::a_node_that_was_cut_off_serves_again", cut_hosts_off);
}

#[test]
fn a_leader_that_cannot_be_called_hands_over() {
    with_hosts(
        "cluster::leader_loss::a_leader_that_cannot_be_called_hands_over",
        block_calls_to_the_leader,
    );
}

/// Its own connections go out, so that the others hear its heartbeats.
fn block_calls_to_the_leader(hosts: [Host; 3]) {
    let cluster = Cluster::on_hosts(&hosts);
    let mut gaps = Vec::new();
    for _ in 0..rounds(1, 5) {
        let leader = cluster.leader().expect("one leads");
        let rule = format!("-A INPUT -p tcp --dport {} -j DROP", PEER_PORT + leader);
        let began = Instant::now();
        hosts[leader].filter(&[rule]).expect("root may do that");
        for other in (0..3).filter(|node| *node != leader) {
            let url = format!("{}/key", cluster.url(other));
            wait_until("a follower serves", || crate::support::put(&url, b"v").status == 204);
        }
        gaps.push(began.elapsed());
        assert_ne!(cluster.leader().expect("one leads"), leader);
        hosts[leader].heal().expect("root may do that");
        (0..3).for_each(|node| cluster.wait_ready(node));
    }
    judge_longest("calls to the leader blocked: until both others serve", &gaps, 3000);
}

/// Drops what a host says to other replicas and hears of them; clients reach it all the
/// same.
fn cut(host: &Host) {
    let ports = format!("{PEER_PORT}:{}", PEER_PORT + 2);
    let rules = ["INPUT", "OUTPUT"].into_iter().flat_map(|chain| {
        ["--dport", "--sport"].map(|side| format!("-A {chain} -p tcp {side} {ports} -j DROP"))
    });
    host.filter(&rules.collect::<Vec<_>>()).expect("root may do that");
}

fn cut_hosts_off(hosts: [Host; 3]) {
    crate::support::deadlines::lengthen();
    let cluster = Cluster::on_hosts(&hosts);
    let writers = Load::writers(&cluster).measuring_faults();
    for is_leader in [true, false] {
        let who = if is_leader { "leader" } else { "follower" };
        let (mut at_cut, mut at_return, mut back) = (Vec::new(), Vec::new(), Vec::new());
        for _ in 0..rounds(1, 10) {
            (0..3).for_each(|node| writers.wait_for(node, 20));
            let leader = cluster.leader().expect("one leads");
            let gone = if is_leader { leader } else { (leader + 1) % 3 };
            writers.excuse_death(gone, Some(leader));
            let [cut_gap, return_gap, own] =
                cut_off_for_a_while(&cluster, &hosts[gone], &writers, gone);
            writers.expect_service(&cluster, &[0, 1, 2]);
            at_cut.push(cut_gap);
            at_return.push(return_gap);
            back.push(own);
        }
        judge_longest(&format!("{who} cut off: gap of the others' connections"), &at_cut, 1000);
        judge_longest(&format!("{who} back: gap of the others' connections"), &at_return, 200);
        // What it had under way is lost with its connections, or comes when
        // they try again.
        judge_longest(&format!("{who} back: until its own connection goes on"), &back, 3000);
    }
    writers.finish_and_check(&cluster);
}

/// The gap of the other nodes' connections at the cut and at the return, and
/// how long it then takes until the node's own connection goes on.
fn cut_off_for_a_while(
    cluster: &Cluster,
    host: &Host,
    writers: &Load,
    gone: usize,
) -> [Duration; 3] {
    let others_gap = |from| {
        let others = (0..3).filter(|node| *node != gone);
        let gaps = others.map(|node| writers.gap(node, from));
        gaps.max().expect("two others")
    };
    let began = Instant::now();
    cut(host);
    wait_for_the_others(writers, gone);
    // It refuses clients, and asks for votes if it followed.
    let ready = format!("{}/readyz", cluster.url(gone));
    wait_until("the node knows that it is alone", || crate::support::get(&ready).status == 503);
    wait_for_the_others(writers, gone);
    let at_cut = others_gap(began);
    let term = cluster.term();
    let healed = Instant::now();
    host.heal().expect("root may do that");
    writers.wait_for(gone, 20);
    wait_for_the_others(writers, gone);
    judge("cut off: term after the return", cluster.term(), term);
    [at_cut, others_gap(healed), writers.next(gone, healed)]
}
