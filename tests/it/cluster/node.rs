//! A node as its operator meets it: starting, stopping, and being told wrong
//! things.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::campaign::judge;
use crate::support::{
    Cluster, Protocol, TIMEOUT, form_request, freeze, get, program, put, request, start,
    wait_for_end, wait_until, write,
};

on_both_protocols! {
    a_data_directory_serves_one_process
    idle_connections_make_room_and_leave_descriptors_for_the_node
    sigterm_and_ctrl_c_stop_cleanly_and_data_stays
    what_is_under_way_is_answered_before_the_node_stops
    a_stopping_node_serves_a_connection_that_is_in_use
    clients_that_disconnect_return_their_permits
    a_node_with_only_a_load_counts_and_ends_with_it;
    once:
    a_port_that_is_taken_is_named
}

/// Runs the node with a deployment of this text; its status and what it said. It has
/// made nothing.
fn run_with(deployment: &str) -> (Option<i32>, String) {
    let dir = crate::support::directory();
    std::fs::write(dir.path().join("p1.json"), deployment).unwrap();
    let (status, said) = run_in(dir.path());
    let left: Vec<_> = std::fs::read_dir(dir.path()).unwrap().collect();
    assert_eq!(left.len(), 1, "{left:?}");
    (status, said)
}

fn run_in(directory: &Path) -> (Option<i32>, String) {
    let mut command = Command::new(program("gryadka"));
    let output = command.current_dir(directory).arg("p1.json").output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

fn deployment(protocol: Protocol, address: &str) -> serde_json::Value {
    let actors = match protocol {
        Protocol::Caspaxos => serde_json::json!({
            "acceptor": { "id": "a1", "storage": { "embedded": {} } },
            "proposer": {
                "id": "p1", "acceptors": [{ "id": "a1", "node": "p1" }],
                "quorum": { "read": 1, "write": 1 },
            },
        }),
        Protocol::Raft => serde_json::json!({
            "raft": { "id": 1, "members": { "1": format!("http://{address}:8101") } },
        }),
    };
    serde_json::json!({
        "cluster": "test", "node": "p1",
        "listen": {
            "client": format!("{address}:8001"), "peer": format!("{address}:8101"),
            "admin": format!("{address}:8201"),
        },
        "actors": actors,
    })
}

#[test]
fn wrong_files_end_with_2_and_one_line_that_helps() {
    let address = crate::support::own_address();
    let caspaxos = deployment(Protocol::Caspaxos, &address);
    let raft = deployment(Protocol::Raft, &address);
    let mut unknown = caspaxos.clone();
    unknown["actors"]["proposer"]["quorom"] = 1.into();
    let mut quorum = caspaxos;
    quorum["actors"]["proposer"]["quorum"]["read"] = 2.into();
    let mut member = raft.clone();
    member["actors"]["raft"]["id"] = 2.into();
    let mut times = raft;
    times["actors"]["raft"]["settings"]["heartbeat_ms"] = 500.into();
    for (text, needles) in [
        ("{".to_string(), vec!["p1.json", "line 1"]),
        (unknown.to_string(), vec!["p1.json: actors.proposer", "quorom"]),
        (quorum.to_string(), vec!["p1.json: actors.proposer.quorum", "2"]),
        (member.to_string(), vec!["p1.json: actors.raft", "2"]),
        (times.to_string(), vec!["p1.json: actors.raft.settings.election_ms.min", "1000"]),
    ] {
        let (status, said) = run_with(&text);
        assert_eq!(status, Some(2), "{said}");
        assert!(needles.iter().all(|needle| said.contains(needle)), "{said}");
        assert_eq!(said.trim_end().lines().count(), 1, "{said}");
    }
    let missing = Command::new(program("gryadka")).arg("no-such.json").output().unwrap();
    assert_eq!(missing.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&missing.stderr).contains("no-such.json"));
}

fn a_port_that_is_taken_is_named(protocol: Protocol) {
    let address = crate::support::own_address();
    let _taken = TcpListener::bind(format!("{address}:8001")).unwrap();
    let (status, said) = run_with(&deployment(protocol, &address).to_string());
    assert_eq!(status, Some(2), "{said}");
    let line = format!("p1.json: listen.client: {address}:8001 cannot be used");
    assert!(said.contains(&line), "{said}");
}

fn a_data_directory_serves_one_process(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let own = std::fs::read_to_string(cluster.dir.path().join("deployment/p1.json")).unwrap();
    let (address, other) = (cluster.host(0), crate::support::own_address());
    let address = address.split(':').next().unwrap();
    std::fs::write(cluster.dir.path().join("p1.json"), own.replace(address, &other)).unwrap();
    let (status, said) = run_in(cluster.dir.path());
    assert_eq!(status, Some(2), "{said}");
    assert!(said.contains("data/p1") && said.contains("in use by another process"), "{said}");
}

/// Asks whether the node lives, on a connection that stays open.
fn ask(stream: &mut TcpStream) {
    stream.write_all(b"HEAD /livez HTTP/1.1\r\nHost: localhost\r\n\r\n").unwrap();
    let lines = BufReader::new(stream).lines().map(|line| line.expect("a head"));
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    assert_eq!(head.first().map(String::as_str), Some("HTTP/1.1 200 OK"));
}

#[test]
fn a_client_of_http_1_0_ends_no_connection_but_its_own() {
    let cluster = Cluster::start(Protocol::Caspaxos, 1);
    let mut kept = TcpStream::connect(cluster.host(0)).unwrap();
    for _ in 0..10 {
        let mut old = TcpStream::connect(cluster.host(0)).unwrap();
        old.write_all(b"GET /livez HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
        let mut answer = String::new();
        old.read_to_string(&mut answer).unwrap();
        assert!(answer.ends_with("ok\n"), "{answer}");
        ask(&mut kept);
    }
}

/// 448 descriptors leave 32 connections to each listener.
fn idle_connections_make_room_and_leave_descriptors_for_the_node(protocol: Protocol) {
    let address = crate::support::own_address();
    let dir = crate::support::directory();
    let text = deployment(protocol, &address).to_string();
    std::fs::write(dir.path().join("p1.json"), text).unwrap();
    let mut limited = Command::new("bash");
    limited.args(["-c", "ulimit -n 448 && exec \"$0\" p1.json"]).arg(program("gryadka"));
    limited.current_dir(dir.path());
    let mut node = start(limited, &dir.path().join("log"));
    let (host, ready) = (format!("{address}:8001"), format!("http://{address}:8001/readyz"));
    // It tries its ports before it listens, so that one may connect too early.
    let is_ready = || request("GET", &ready, None).is_ok_and(|answer| answer.status == 200);
    wait_until("the node serves", is_ready);
    let mut idle = Vec::new();
    for _ in 0..200 {
        let mut stream = TcpStream::connect(&host).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        ask(&mut stream);
        idle.push(stream);
    }
    // Those that waited longest have ended, and the newest have not.
    idle[0].read_to_end(&mut Vec::new()).expect("it ends in order");
    ask(&mut idle[199]);
    for number in 0..20 {
        let answer = put(&format!("http://{host}/k{number}"), &[b'x'; 100_000]);
        assert_eq!(answer.status, 204, "{answer:?}");
    }
    node.signal("TERM");
    assert_eq!(wait_for_end(&mut node).code(), Some(0), "{}", node.log());
}

fn sigterm_and_ctrl_c_stop_cleanly_and_data_stays(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 1);
    for (round, signal) in ["TERM", "INT"].iter().enumerate() {
        let url = format!("{}/k", cluster.url(0));
        write(&url, round.to_string().as_bytes());
        // The end of a terminal ends no node.
        cluster.node(0).signal("HUP");
        assert_eq!(get(&url).text(), round.to_string());
        // A connection that stays open must not hold the node up.
        let idle = TcpStream::connect(cluster.host(0)).unwrap();
        let started = Instant::now();
        cluster.node(0).signal(signal);
        let status = wait_for_end(cluster.node(0));
        assert_eq!(status.code(), Some(0), "{}", cluster.node(0).log());
        judge("a node stops beside an idle client", started.elapsed(), Duration::from_secs(3));
        assert!(cluster.node(0).log().contains("p1: stopped"));
        drop(idle);
        cluster.launch(0);
        cluster.wait_ready(0);
        assert_eq!(get(&url).text(), round.to_string());
    }
}

/// A key is always served by the same event loop, and a list tells the keys of
/// all.
#[test]
fn event_loops_share_the_keys_of_a_proposer() {
    let address = crate::support::own_address();
    let mut file = deployment(Protocol::Caspaxos, &address);
    file["actors"]["proposer"]["shards"] = 3.into();
    let dir = crate::support::directory();
    std::fs::write(dir.path().join("p1.json"), file.to_string()).unwrap();
    let launch = || {
        let mut command = Command::new(program("gryadka"));
        command.current_dir(dir.path()).arg("p1.json");
        let node = start(command, &dir.path().join("p1.log"));
        wait_until("it serves", || {
            request("GET", &format!("http://{address}:8001/readyz"), None)
                .is_ok_and(|answer| answer.status == 200)
        });
        node
    };
    let mut node = launch();
    let url = |number: usize| format!("http://{address}:8001/v2/keys/all/{number}");
    for round in 0..3 {
        for number in 0..60 {
            assert!(form_request("PUT", &url(number), &format!("value={round}")).status < 300);
        }
    }
    let shown = get(&format!("http://{address}:8201/debug")).json();
    let shards = shown["shards"].as_array().unwrap_or_else(|| panic!("{shown}")).clone();
    let kept: Vec<u64> =
        shards.iter().map(|each| each["cachedPromises"]["keys"].as_u64().unwrap()).collect();
    assert_eq!((kept.len(), kept.iter().sum::<u64>()), (3, 60), "{shown}");
    assert!(kept.iter().all(|keys| *keys > 5), "{kept:?}");
    node.signal("TERM");
    assert_eq!(wait_for_end(&mut node).code(), Some(0), "{}", node.log());
    assert!(node.log().contains("p1: stopped"), "{}", node.log());
    let _node = launch();
    let listed = get(&format!("http://{address}:8001/v2/keys/all")).json();
    let listed = listed["node"]["nodes"].as_array().unwrap();
    assert_eq!(listed.len(), 60);
    assert!(listed.iter().all(|each| each["value"] == "2"), "{listed:?}");
}

fn in_flight(cluster: &Cluster) -> Option<u64> {
    cluster.ask(0, "/debug")?["underWay"]["commands"].as_u64()
}

fn what_is_under_way_is_answered_before_the_node_stops(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    // Without its peers a write stays under way until its deadline.
    cluster.kill(1);
    cluster.kill(2);
    let url = format!("{}/k", cluster.url(0));
    let body = Some(("application/octet-stream", &b"v"[..]));
    let write = std::thread::spawn(move || request("PUT", &url, body).unwrap().status);
    // A busy machine may let its deadline pass between two looks.
    wait_until("the write is under way", || in_flight(&cluster) == Some(1) || write.is_finished());
    cluster.node(0).signal("TERM");
    assert!([503, 504].contains(&write.join().expect("an answer, not a broken connection")));
    assert_eq!(wait_for_end(cluster.node(0)).code(), Some(0));
}

fn a_stopping_node_serves_a_connection_that_is_in_use(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(protocol, 1);
    let mut stream = TcpStream::connect(cluster.host(0)).unwrap();
    // A connection that the node has not accepted yet would be reset.
    ask(&mut stream);
    stream.write_all(b"PUT /k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n").unwrap();
    cluster.node(0).signal("TERM");
    wait_until("it refuses new connections", || TcpStream::connect(cluster.host(0)).is_err());
    stream.write_all(b"v").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 204"), "{response}");
    assert!(response.contains("connection: close"), "{response}");
    assert_eq!(wait_for_end(cluster.node(0)).code(), Some(0));
}

fn clients_that_disconnect_return_their_permits(protocol: Protocol) {
    crate::support::deadlines::lengthen();
    let mut cluster = Cluster::start(protocol, 3);
    (1..3).for_each(|peer| freeze(cluster.node(peer)));
    let send = |number| {
        let mut stream = TcpStream::connect(cluster.host(0)).unwrap();
        let head =
            format!("PUT /gone{number} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nv");
        stream.write_all(head.as_bytes()).unwrap();
        stream
    };
    let clients = Vec::from_iter((0..50).map(send));
    wait_until("writes hold permits", || in_flight(&cluster) > Some(1));
    drop(clients);
    (1..3).for_each(|peer| cluster.node(peer).signal("CONT"));
    wait_until("all permits are back", || in_flight(&cluster) == Some(0));
    write(&format!("{}/k", cluster.url(0)), b"v");
}

fn a_node_with_only_a_load_counts_and_ends_with_it(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 3);
    let endpoints: serde_json::Map<String, serde_json::Value> =
        (0..3).map(|node| (cluster.name(node).to_owned(), cluster.url(node).into())).collect();
    let client = serde_json::json!({
        "cluster": "test", "node": "c1",
        "actors": { "load": {
            "endpoints": endpoints, "format": "perseus", "connections": 2, "duration_seconds": 2,
        } },
    });
    std::fs::write(cluster.dir.path().join("c1.json"), client.to_string()).unwrap();
    let mut command = Command::new(program("gryadka"));
    let output = command.current_dir(cluster.dir.path()).arg("c1.json").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(text.starts_with("#legend: time|p1|p2|p3|p1:err|p2:err|p3:err\n1\t"), "{text}");
    assert!(text.contains("# p3 "), "{text}");
}
