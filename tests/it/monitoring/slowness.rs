//! `gryadkactl status`, `top` and the log name the disks and links that make writes slow.

use std::process::Command;

use crate::support::{Cluster, Protocol, program, request, wait_for_value, wait_until};

on_both_protocols! {
    slow_disks_of_other_members_are_named_until_they_recover
}

/// Longer than the time from which a request is logged.
const SLOW_SYNCS: &str = "delay_enter=600000";

fn ctl(cluster: &Cluster, line: &str) -> String {
    let mut command = Command::new(program("gryadkactl"));
    let output = command.args(line.split(' ')).current_dir(&cluster.dir).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

/// Makes the disks sync. The outcome does not matter.
fn try_write(cluster: &Cluster, node: usize) {
    let _ = request("PUT", &format!("{}/k", cluster.url(node)), Some(("text/plain", b"v")));
}

/// The lines of `status` about slow parts, without their figures. It is `None` unless all members
/// have reported, so that no line is missing because of a busy machine.
fn named(cluster: &Cluster) -> Option<String> {
    let status =
        ctl(cluster, &format!("status --dial-timeout 20s --endpoints {}", cluster.host(0)));
    let lines = status.lines().filter(|line| line.starts_with("slow "));
    let parts = lines.flat_map(|line| line.split(['(', ')']).step_by(2));
    (status.matches(env!("CARGO_PKG_VERSION")).count() == 3).then(|| parts.collect())
}

/// Writes through a node until `status` names exactly this. A busy machine may add more for a while.
fn wait_for_named(cluster: &Cluster, node: usize, expected: &str) {
    wait_for_value(Some(expected.to_owned()), || {
        try_write(cluster, node);
        named(cluster)
    });
}

/// Waits until `top` shows at least this figure for a node, in a column that is counted from the end.
fn wait_for_top(cluster: &Cluster, node: usize, column: usize, least_ms: f64) {
    wait_until("top shows the figure", || {
        try_write(cluster, node);
        let top =
            ctl(cluster, &format!("top --count 1 --every 10ms --endpoints {}", cluster.host(0)));
        let row = top.lines().find(|line| line.starts_with(&format!("{} ", cluster.name(node))));
        row.and_then(|row| row.split_whitespace().nth_back(column)?.parse().ok()) >= Some(least_ms)
    });
}

fn wait_for_slow_request(cluster: &Cluster, node: usize, causes: &[&str]) {
    wait_until("the log names the cause", || {
        try_write(cluster, node);
        let has_causes = |line: &str| causes.iter().all(|cause| line.contains(cause));
        cluster.log(node).lines().any(|line| line.contains("slow: PUT /k") && has_causes(line))
    });
}

fn leader(cluster: &Cluster) -> usize {
    let mut leader = None;
    wait_until("there is a leader", || {
        leader = cluster.leader();
        leader.is_some()
    });
    leader.unwrap()
}

fn slow_disks_of_other_members_are_named_until_they_recover(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let healthy = if protocol == Protocol::Raft { leader(&cluster) } else { 0 };
    wait_for_named(&cluster, healthy, "");
    let others = Vec::from_iter((0..3).filter(|node| *node != healthy));
    let tracers =
        Vec::from_iter(others.iter().map(|it| cluster.inject_into_syncs(*it, SLOW_SYNCS)));
    let [one, other] = [0, 1].map(|at| format!("{} ", cluster.name(others[at])));
    wait_for_named(&cluster, healthy, &format!("slow disks: {one}, {other}"));
    wait_for_slow_request(&cluster, healthy, &["; slow disks: ", &one, &other]);
    wait_for_top(&cluster, others[0], 1, 500.0);
    drop(tracers);
    wait_for_named(&cluster, healthy, "");
}

#[test]
fn a_slow_disk_of_the_leader_is_named() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let slow = leader(&cluster);
    let _tracer = cluster.inject_into_syncs(slow, SLOW_SYNCS);
    wait_for_named(&cluster, slow, &format!("slow disk: {} ", cluster.name(slow)));
}

#[test]
fn a_disk_that_hangs_in_a_sync_is_named() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let healthy = leader(&cluster);
    let hung = (healthy + 1) % 3;
    let _tracer = cluster.inject_into_syncs(hung, "delay_enter=1000000000");
    wait_for_named(&cluster, healthy, &format!("slow disk: {} ", cluster.name(hung)));
}

#[test]
fn a_slow_link_is_named_until_it_recovers() {
    let cluster = Cluster::start_with_chaos(Protocol::Raft, 3);
    let home = leader(&cluster);
    let far = (home + 1) % 3;
    let (first, second) = (cluster.name(home.min(far)), cluster.name(home.max(far)));
    ctl(&cluster, &format!("chaos edit {first} {second} 600 --delay --cluster cluster.json"));
    wait_for_named(&cluster, far, &format!("slow link: {first} to {second} "));
    wait_for_slow_request(&cluster, far, &[&format!("; slow link: {first} to {second} (")]);
    wait_for_top(&cluster, far, 0, 600.0);
    ctl(&cluster, "chaos heal --cluster cluster.json");
    wait_for_named(&cluster, far, "");
}
