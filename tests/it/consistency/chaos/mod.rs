//! The connection matrix and the nodes that play dead, on real clusters.

pub mod matrix;

use std::time::{Duration, Instant};

use lab::faults::Host;
use matrix::Matrix;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};

use crate::support::campaign::{judge, rounds};
use crate::support::hosts::with_hosts;
use crate::support::load::Load;
use crate::support::{
    Answer, Cluster, Protocol, get, get_once, program, put, put_once, request, start, wait_for_end,
    wait_for_value, wait_until, write,
};

on_both_protocols! {
    so_many_messages_are_dropped_as_the_matrix_says
    messages_take_as_long_as_the_matrix_says
    a_dead_node_is_dead_to_its_clients_and_comes_back
    a_node_that_is_cut_off_harms_nobody_and_comes_back_quietly
    whatever_is_dropped_no_answer_is_wrong
    chaos_is_refused_where_it_is_not_asked_for
}

fn put_json(url: &str, body: &Value) -> Answer {
    let body = body.to_string();
    request("PUT", url, Some(("application/json", body.as_bytes()))).expect("an answer")
}

fn post(url: &str) -> Answer {
    request("POST", url, Some(("application/json", b"{}"))).expect("an answer")
}

/// Of the messages from a node to the next one: on Raft from a follower to the
/// leader, which are commands.
fn so_many_messages_are_dropped_as_the_matrix_says(protocol: Protocol) {
    let cluster = Cluster::start_with_chaos(protocol, 3);
    let wanted = rounds(500, 10_000);
    let to = cluster.leader().unwrap_or(1);
    let from = (to + 1) % 3;
    // Between them the dice decide.
    for probability in rounds(vec![0.0, 1.0], vec![0.0, 0.1, 0.6, 1.0]) {
        let mut matrix = Matrix::of(&cluster);
        matrix.version =
            get(&format!("{}/chaos", cluster.admin_url(0))).json()["matrix"]["version"]
                .as_u64()
                .unwrap_or(0);
        // Nobody else becomes the leader meanwhile.
        matrix.drop[from][to] = probability;
        matrix.install();
        matrix.count(from, to, wanted, probability);
        matrix.heal();
    }
}

/// A change takes one round trip to the others: of the two of them, the one that
/// is nearer decides. All messages take their time, for on a busy machine another node may
/// come to lead.
fn messages_take_as_long_as_the_matrix_says(protocol: Protocol) {
    /// The shortest and the longest way there and back.
    const FAR: Duration = Duration::from_millis(60);
    const FARTHEST: Duration = Duration::from_millis(80);
    let cluster = Cluster::start_with_chaos(protocol, 3);
    let home = cluster.leader().unwrap_or(0);
    let took = || {
        let mut times: Vec<Duration> =
            (0..21).map(|_| write(&format!("{}/k", cluster.url(home)), b"v")).collect();
        times.sort_unstable();
        println!("{protocol:?}: {:.1?} to {:.1?}, p50 {:.1?}", times[0], times[20], times[10]);
        times
    };
    took();
    let mut matrix = Matrix::of(&cluster);
    for (from, delays) in matrix.delay.iter_mut().enumerate() {
        for to in (0..3).filter(|to| *to != from) {
            delays[to] = if from == home { "40~10" } else { "30" }.into();
        }
    }
    matrix.install();
    let times = took();
    // 30 to 50 ms there and 30 ms back. On Raft a message to a follower waits for
    // the answer to the one before, which told it what is committed.
    let round_trips = if protocol == Protocol::Raft { 3 } else { 2 };
    assert!(times[0] >= FAR, "{times:?}");
    judge("p50 of a change over slow connections", times[10], round_trips * FARTHEST);
    let near = (home + 1) % 3;
    matrix.delay[home][near] = "0".into();
    matrix.delay[near][home] = "5".into();
    matrix.install();
    let times = took();
    assert!(times[0] >= Duration::from_millis(5), "{times:?}");
    judge("p50 of a change that the nearer one decides", times[10], FAR);
}

fn a_dead_node_is_dead_to_its_clients_and_comes_back(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let cluster = Cluster::start_with_chaos(protocol, 3);
    let load = Load::start(&cluster, 4);
    load.wait_for_answers(100);
    let leader = cluster.leader();
    let dead = leader.unwrap_or(0);
    load.excuse_death(dead, leader);
    let admin = cluster.admin_url(dead);
    assert_eq!(post(&format!("{admin}/chaos/kill")).status, 204);
    let asked = request("GET", &format!("{}/k", cluster.url(dead)), None);
    assert!(asked.is_err(), "{asked:?}");
    let others: Vec<usize> = (0..3).filter(|node| *node != dead).collect();
    load.expect_service(&cluster, &others);
    load.wait_for_answers(100);
    let health = request("GET", &format!("{admin}/health"), None).expect("an answer");
    assert_eq!((health.status, &health.json()["chaos"]["killed"]), (503, &true.into()));
    assert_eq!(post(&format!("{admin}/chaos/revive")).status, 204);
    load.expect_service(&cluster, &[dead]);
    load.wait_for_answers(100);
    assert_eq!(get(&format!("{admin}/health")).json()["chaos"], Value::Null);
    load.finish_and_check(&cluster);
    // And for good.
    let killed = request(
        "POST",
        &format!("{admin}/chaos/kill"),
        Some(("application/json", b"{\"process\":true}")),
    );
    assert!(killed.is_err(), "{killed:?}");
    let mut cluster = cluster;
    assert!(!wait_for_end(cluster.node(dead)).success());
}

/// The leader, or any node: all of it, what it sends, or what it hears.
fn a_node_that_is_cut_off_harms_nobody_and_comes_back_quietly(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let cluster = Cluster::start_with_chaos(protocol, 3);
    let load = Load::start(&cluster, 4);
    load.wait_for_answers(100);
    let mut matrix = Matrix::of(&cluster);
    for directions in [(true, true), (true, false), (false, true)] {
        let leader = cluster.leader();
        let cut = leader.unwrap_or(0);
        let others: Vec<usize> = (0..3).filter(|node| *node != cut).collect();
        load.excuse_death(cut, leader);
        let began = Instant::now();
        matrix.cut(cut, directions);
        load.expect_service(&cluster, &others);
        println!("{protocol:?} {directions:?}: the others serve after {:.1?}", began.elapsed());
        load.wait_for_answers(100);
        let gap = load.longest_gap(began);
        let mut new_term = None;
        wait_until("another one leads", || {
            new_term = others.iter().find_map(|node| leads(&cluster, *node));
            leader.is_none() || new_term.is_some()
        });
        load.excuse_all();
        matrix.heal();
        let healed = Instant::now();
        load.expect_service(&cluster, &[0, 1, 2]);
        let served = healed.elapsed();
        println!("{protocol:?} {directions:?}: healed, all serve after {served:.1?}");
        if protocol == Protocol::Caspaxos {
            judge("CASPaxos, a node cut off: gap of the others", gap, Duration::from_millis(500));
        }
        if leader.is_some() && directions == (true, true) {
            load.wait_for_answers(100);
            for node in 0..3 {
                let term = raft(&cluster, node)["term"].as_u64();
                judge("Raft, a node comes back: term", term, new_term);
            }
        }
    }
    load.finish_and_check(&cluster);
}

/// The term in which a node leads, if it does.
fn leads(cluster: &Cluster, node: usize) -> Option<u64> {
    if cluster.protocol == Protocol::Caspaxos {
        return None;
    }
    let state = raft(cluster, node);
    (state["role"] == "leader").then(|| state["term"].as_u64().expect("a term"))
}

fn raft(cluster: &Cluster, node: usize) -> Value {
    get(&format!("{}/raft", cluster.admin_url(node))).json()
}

/// Each second another matrix: everything is a little unsure, and one way is cut.
fn whatever_is_dropped_no_answer_is_wrong(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let cluster = Cluster::with_chaos_and(protocol, 3, crate::support::shipped_timeouts());
    let load = Load::start(&cluster, 6);
    load.wait_for_answers(100);
    load.excuse_all();
    let mut random = SmallRng::seed_from_u64(1);
    let mut matrix = Matrix::of(&cluster);
    for _ in 0..rounds(5, 300) {
        for drop in matrix.drop.iter_mut().flatten() {
            *drop = random.random_range(0.0..0.3);
        }
        let (row, column) = (random.random_range(0..3), random.random_range(0..3));
        matrix.drop[row][column] = 1.0;
        matrix.install();
        std::thread::sleep(Duration::from_secs(1));
    }
    matrix.heal();
    let healed = Instant::now();
    for node in 0..3 {
        wait_until("the node serves", || {
            put(&format!("{}/served", cluster.url(node)), b"v").status == 204
        });
    }
    let what = format!("{protocol:?}, lost messages end: until every node serves");
    judge(&what, healed.elapsed(), Duration::from_secs(2));
    load.expect_service(&cluster, &[0, 1, 2]);
    load.wait_for_answers(100);
    load.finish_and_check(&cluster);
}

/// Five voters: the leader reaches one that two others reach too, and the fifth is
/// cut off. Its heartbeats must not keep those three from electing another.
#[test]
fn a_bridge_to_a_leader_without_a_quorum_serves_with_the_others() {
    let cluster = Cluster::start_with_chaos(Protocol::Raft, 5);
    let leader = cluster.leader().expect("a leader");
    let others: Vec<usize> = (0..5).filter(|node| *node != leader).collect();
    let (bridge, connected) = (others[0], &others[..3]);
    let mut matrix = Matrix::of(&cluster);
    for (from, drops) in matrix.drop.iter_mut().enumerate() {
        for to in (0..5).filter(|to| *to != from) {
            let is_bridged = [from, to].contains(&leader) && [from, to].contains(&bridge);
            let is_kept = is_bridged || (connected.contains(&from) && connected.contains(&to));
            drops[to] = f64::from(u8::from(!is_kept));
        }
    }
    let write = |node: usize| put(&format!("{}/key", cluster.url(node)), b"v").status;
    let began = Instant::now();
    matrix.install();
    connected.iter().for_each(|node| wait_until("a member serves", || write(*node) == 204));
    println!("bridge: the connected members serve after {:.1?}", began.elapsed());
    // It follows the bridge, if that was elected; it does not lead.
    wait_for_value("follower", || raft(&cluster, leader)["role"].take());
    matrix.heal();
    (0..5).for_each(|node| wait_until("a node serves", || write(node) == 204));
}

#[test]
fn a_leader_that_is_alone_says_that_nobody_leads_and_refuses_for_certain() {
    let cluster = Cluster::start_with_chaos(Protocol::Raft, 3);
    let leader = cluster.leader().expect("a leader");
    let mut matrix = Matrix::of(&cluster);
    matrix.cut(leader, (true, true));
    wait_until("it knows", || raft(&cluster, leader)["leader"].is_null());
    assert_eq!(raft(&cluster, leader)["role"], "follower");
    let refused = put_once(&format!("{}/key", cluster.url(leader)), b"v");
    assert_eq!((refused.status, &refused.json()["outcome"]), (503, &json!("failed")));
    assert_eq!(get_once(&format!("{}/readyz", cluster.url(leader))).status, 503);
    assert_eq!(get(&format!("{}/v2/members/leader", cluster.url(leader))).status, 503);
}

fn chaos_is_refused_where_it_is_not_asked_for(protocol: Protocol) {
    let calm = Cluster::start(protocol, 1);
    let (url, body) = (format!("{}/chaos", calm.admin_url(0)), Matrix::of(&calm).body());
    for answer in [
        get(&url),
        put_json(&url, &body),
        post(&format!("{url}/kill")),
        post(&format!("{url}/revive")),
    ] {
        assert_eq!(answer.status, 403);
        let why = answer.json()["message"].as_str().unwrap().to_owned();
        assert!(
            why.contains("chaos is off at this node") && why.contains("\"chaos\": true"),
            "{why}"
        );
    }
    assert_eq!(get(&format!("{}/readyz", calm.url(0))).status, 200);
    let cluster = Cluster::start_with_chaos(protocol, 1);
    let url = format!("{}/chaos", cluster.admin_url(0));
    let mut matrix = Matrix::of(&cluster);
    matrix.install();
    for (change, status, needle) in [
        (json!({ "drop": [[1.5]] }), 400, "row 0, column 0: 1.5 is not from 0 to 1"),
        (json!({ "drop": [[0, 0]] }), 400, "row 0 has 2 values, not 1"),
        (json!({ "drop": [["x"]] }), 400, "invalid type"),
        (json!({ "nodes": [{ "name": "p9" }] }), 400, "node p1 is not in the matrix"),
        (json!({ "version": 1 }), 409, "the node has version 1 already"),
    ] {
        let mut body = matrix.body();
        body["version"] = 7.into();
        body.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        let answer = put_json(&url, &body);
        assert_eq!(answer.status, status, "{answer:?}");
        assert!(answer.text().contains(needle), "{needle}: {}", answer.text());
        assert_eq!(get(&url).json()["matrix"]["version"], 1, "nothing changed");
    }
}

/// Who may upset a node, by the address that they ask from.
#[test]
fn who_asks_from_another_machine_is_refused() {
    let name = "consistency::chaos::who_asks_from_another_machine_is_refused";
    with_hosts(name, |[here, there, _]| {
        let dir = crate::support::directory();
        let node = |host: &Host, name: &str, chaos: Value| {
            let listen = |port: u16| format!("{}:{port}", host.address);
            let deployment = json!({
                "cluster": "test", "node": name, "data_dir": name, "chaos": chaos, "insecure": true,
                "listen": { "client": listen(8001), "peer": listen(8101), "admin": listen(8201) },
                "actors": {
                    "acceptor": { "id": "a1", "storage": { "embedded": {} } },
                    "proposer": {
                        "id": 1, "quorum": { "read": 1, "write": 1 },
                        "acceptors": [{ "id": "a1", "node": name }],
                    },
                },
            });
            let file = dir.path().join(format!("{name}.json"));
            std::fs::write(&file, deployment.to_string()).expect("the deployment");
            let log = dir.path().join(format!("{name}.log"));
            let mut command = host.command(program("gryadka"));
            command.current_dir(dir.path()).arg(file);
            start(command, &log)
        };
        let _own = node(&here, "own", json!(true));
        let _open = node(&there, "open", json!("anywhere"));
        let url = |host: &Host, path: &str| format!("http://{}:8201{path}", host.address);
        for host in [&here, &there] {
            wait_until("the node is up", || {
                request("GET", &url(host, "/health"), None).is_ok_and(|answer| answer.status == 200)
            });
        }
        let matrix = json!({ "version": 1, "nodes": [{ "name": "own" }], "drop": [[1.0]] });
        for answer in [
            get(&url(&here, "/chaos")),
            put_json(&url(&here, "/chaos"), &matrix),
            post(&url(&here, "/chaos/kill")),
            post(&url(&here, "/chaos/revive")),
        ] {
            let why = answer.json()["message"].as_str().expect("a message").to_owned();
            assert_eq!(answer.status, 403, "{why}");
            assert!(why.contains("only from this machine, not from 198.18.0.254"), "{why}");
        }
        assert_eq!(get(&url(&here, "/health")).json()["chaos"], Value::Null, "nothing changed");
        assert_eq!(get(&url(&there, "/chaos")).status, 200);
        assert_eq!(post(&url(&there, "/chaos/kill")).status, 204);
    });
}
