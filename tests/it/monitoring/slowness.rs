//! `gryadkactl status`, `top` and the log name the disks and links that make writes slow.

use std::process::Command;

use crate::support::{
    Cluster, Protocol, file_at, own_address, program, request, wait_for_value, wait_until,
};

on_both_protocols! {
    slow_disks_of_other_members_are_named_until_they_recover
}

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

/// Writes through a node, and returns what `status` then names with at least this figure, such as
/// `disk p1`. It is `None` unless all members have reported.
fn named(cluster: &Cluster, node: usize, least_ms: u64) -> Option<String> {
    try_write(cluster, node);
    let status =
        ctl(cluster, &format!("status --dial-timeout 20s --endpoints {}", cluster.host(0)));
    eprintln!("{status}");
    let mut named = Vec::new();
    for (kind, parts) in status.lines().filter_map(|it| it.strip_prefix("slow ")?.split_once(": "))
    {
        for (name, figure) in parts.split(", ").map(|part| part.split_once(" (").unwrap()) {
            let ms: u64 = figure.split(' ').next().unwrap().parse().unwrap();
            named.extend((ms >= least_ms).then(|| format!("{} {name}", &kind[..4])));
        }
    }
    (status.matches(env!("CARGO_PKG_VERSION")).count() == 3).then(|| named.join(", "))
}

/// Waits until `status` names exactly this, apart from the shorter delays of a busy machine.
fn wait_for_named(cluster: &Cluster, node: usize, expected: &str) {
    wait_for_value(Some(expected.to_owned()), || named(cluster, node, 500));
}

fn wait_until_none_is_named(cluster: &Cluster, node: usize) {
    wait_for_value(Some(String::new()), || named(cluster, node, 0));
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

/// Three nodes that log every request as slow, whichever of them leads.
fn start(protocol: Protocol) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, 3);
    for node in file["nodes"].as_object_mut().unwrap().values_mut() {
        (node["chaos"], node["slow_ms"]) = (true.into(), 1.into());
    }
    Cluster::of_file(protocol, &file, address)
}

fn slow_disks_of_other_members_are_named_until_they_recover(protocol: Protocol) {
    let mut cluster = start(protocol);
    let healthy = cluster.leader().unwrap_or(0);
    wait_until_none_is_named(&cluster, healthy);
    let others = Vec::from_iter((0..3).filter(|node| *node != healthy));
    let tracers =
        Vec::from_iter(others.iter().map(|it| cluster.inject_into_syncs(*it, SLOW_SYNCS)));
    let [one, other] = [0, 1].map(|at| cluster.name(others[at]));
    wait_for_named(&cluster, healthy, &format!("disk {one}, disk {other}"));
    wait_for_slow_request(
        &cluster,
        healthy,
        &[&format!("; slow disks: {one} ("), &format!("{other} (")],
    );
    wait_for_top(&cluster, others[0], 1, 500.0);
    drop(tracers);
    wait_until_none_is_named(&cluster, healthy);
}

#[test]
fn a_slow_disk_of_the_leader_is_named() {
    let mut cluster = start(Protocol::Raft);
    let slow = cluster.leader().unwrap();
    let _tracer = cluster.inject_into_syncs(slow, SLOW_SYNCS);
    wait_for_named(&cluster, slow, &format!("disk {}", cluster.name(slow)));
}

#[test]
fn a_disk_that_hangs_in_a_sync_is_named() {
    let mut cluster = start(Protocol::Raft);
    let healthy = cluster.leader().unwrap();
    let hung = (healthy + 1) % 3;
    let _tracer = cluster.inject_into_syncs(hung, "delay_enter=1000000000");
    wait_for_named(&cluster, healthy, &format!("disk {}", cluster.name(hung)));
}

#[test]
fn a_slow_link_is_named_until_it_recovers() {
    let cluster = start(Protocol::Raft);
    let home = cluster.leader().unwrap();
    let far = (home + 1) % 3;
    let (first, second) = (cluster.name(home.min(far)), cluster.name(home.max(far)));
    ctl(&cluster, &format!("chaos edit {first} {second} 600 --delay --cluster cluster.json"));
    wait_for_named(&cluster, far, &format!("link {first} to {second}"));
    wait_for_slow_request(&cluster, far, &["; slow link", &format!("{first} to {second} (")]);
    wait_for_top(&cluster, far, 0, 600.0);
    ctl(&cluster, "chaos heal --cluster cluster.json");
    wait_until_none_is_named(&cluster, far);
}
