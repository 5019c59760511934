//! Status, readiness, metrics and alerts report the current facts.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use crate::consistency::chaos::matrix::Matrix;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, freeze, get, move_to_redis, own_address, program, put, put_once,
    request, require, shipped_timeouts, wait_until, write,
};

fn wait_for(cluster: &Cluster, path: &str, text: &str) {
    let url = format!("{}{path}", cluster.url(0));
    wait_until(&format!("{path} shows {text}"), || get(&url).text().contains(text));
}

pub fn wait_for_status(cluster: &Cluster, text: &str) {
    let mut status = Command::new(program("gryadkactl"));
    status.arg("status").env("GRYADKA_CLUSTER", cluster.dir.path().join("cluster.json"));
    wait_until(text, || String::from_utf8_lossy(&status.output().unwrap().stdout).contains(text));
}

#[test]
fn a_leader_that_commits_nothing_names_the_members_that_hold_it_up() {
    // The leader must still accept the write after its followers have stopped.
    let timeouts = serde_json::json!({ "election_ms": { "min": 4000, "max": 8000 } });
    let mut cluster = Cluster::replicas(timeouts);
    let leader = cluster.leader().expect("one leads");
    let followers = [1, 2].map(|step| (leader + step) % 3);
    let metric = |name: &str, node: usize| {
        let prefix = format!("gryadka_replica_{name}{{replica=\"{}\"}} ", node + 1);
        move |url: &str| {
            let metrics = get(&format!("{url}/metrics")).text().to_string();
            metrics.lines().find_map(|line| line.strip_prefix(&prefix)?.parse::<f64>().ok())
        }
    };
    let url = cluster.url(leader);
    followers.iter().for_each(|node| freeze(cluster.node(*node)));
    let key = format!("{url}/k");
    let writer = std::thread::spawn(move || crate::support::request("PUT", &key, None).is_ok());
    for node in followers {
        wait_until("it blocks writes", || metric("blocks_writes", node)(&url) == Some(1.0));
        assert!(metric("lag_seconds", node)(&url) >= Some(10.0));
    }
    assert_eq!(metric("blocks_writes", leader)(&url), Some(0.0));
    cluster.wait_for_log(leader, "writes have waited for 10 s");
    wait_for_status(&cluster, "has not acknowledged its writes");

    followers.iter().for_each(|node| cluster.node(*node).signal("CONT"));
    wait_until("the stall ends", || metric("blocks_writes", followers[0])(&url) != Some(1.0));
    writer.join().unwrap();
}

#[test]
fn a_proposer_that_can_only_read_names_the_acceptors_that_hold_up_its_writes() {
    let mut cluster = Cluster::start(Protocol::Caspaxos, 3);
    write(&format!("{}/k", cluster.url(0)), b"v");
    let hangs = [1, 2].map(|node| cluster.inject_into_syncs(node, "delay_enter=60s"));
    let (key, metrics) =
        (format!("{}/other", cluster.url(0)), format!("{}/metrics", cluster.url(0)));
    let blockers = || {
        let text = get(&metrics).text().to_string();
        let lines = text.lines().filter(|it| it.starts_with("gryadka_acceptor_blocks_writes"));
        lines.filter(|it| it.ends_with(" 1")).count()
    };
    wait_until("two acceptors are named", || {
        let _ = request("PUT", &key, None);
        blockers() == 2
    });
    cluster.wait_for_log(0, "stored by acceptor a2 or acceptor a3");
    wait_for_status(&cluster, "acceptor a3 has not acknowledged its writes");
    let health = format!("{}/health", cluster.url(0));
    wait_until("its health check fails", || {
        let _ = request("PUT", &key, None);
        request("GET", &health, None).is_ok_and(|response| response.status == 503)
    });

    drop(hangs);
    wait_until("the stall ends", || request("PUT", &key, None).is_ok() && blockers() == 0);
}

#[test]
fn status_suggests_an_election_timeout_that_suits_the_distance() {
    let cluster = Cluster::with_chaos_and(Protocol::Raft, 3, shipped_timeouts());
    let mut matrix = Matrix::of(&cluster);
    matrix.delay.iter_mut().flatten().for_each(|delay| *delay = "50".into());
    matrix.install();
    wait_for_status(&cluster, "too short for the distance to the other voters");
    wait_for(&cluster, "/metrics", "\ngryadka_suggested_election_timeout_seconds 1\n");
}

fn wait_for_tolerance(cluster: &Cluster, spare: i64, verdict: &str) {
    wait_for(cluster, "/metrics", &format!("\ngryadka_fault_tolerance {spare}\n"));
    wait_for(cluster, "/readyz?verbose", &format!("]fault tolerance {spare}\n"));
    wait_for_status(cluster, verdict);
}

/// Sends a write with a wrong version to `/change`, and checks how it is counted.
fn change_is_counted_by_outcome(cluster: &Cluster) {
    let body = br#"{"name":"write","key":"c","params":{"ver":7,"val":1}}"#;
    let url = format!("{}/change", cluster.url(0));
    let response = request("POST", &url, Some(("application/json", body))).unwrap();
    let outcome = match response.json()["code"].as_str() {
        None => "precondition",
        Some("CommitError") => "unknown",
        Some(_) => "failed",
    };
    wait_for(cluster, "/metrics", &format!(r#"api="gryadka",method="POST",outcome="{outcome}""#));
}

/// Leaves only the first of three nodes running.
pub fn tolerance_follows_failures(cluster: &mut Cluster) {
    wait_for_tolerance(cluster, 1, "tolerates 1 more failure");
    wait_for_status(cluster, "free on the disk of p");
    change_is_counted_by_outcome(cluster);
    cluster.kill(2);
    if cluster.protocol == Protocol::Caspaxos {
        std::fs::remove_dir_all(cluster.dir.path().join("data/p3")).unwrap();
        cluster.launch(2);
        wait_for(cluster, "/readyz?verbose", "[-]acceptor a3 failed: it has lost its data");
        wait_for(cluster, "/metrics", "gryadka_member_serving{member=\"a3\"} 0");
        cluster.kill(2);
    }
    wait_for_tolerance(cluster, 0, "the next failure stops the cluster");
    cluster.kill(1);
    change_is_counted_by_outcome(cluster);
    wait_for(cluster, "/metrics", "\ngryadka_fault_tolerance -1\n");
    if cluster.protocol == Protocol::Raft {
        wait_for(cluster, "/metrics", "\netcd_server_has_leader 0\n");
    }
}

pub fn http_10_is_framed_correctly(cluster: &Cluster) {
    let mut stream = TcpStream::connect(&cluster.admin_url(0)["http://".len()..]).unwrap();
    for path in ["/livez", "/livez", "/v2/admin/backup"] {
        write!(stream, "GET {path} HTTP/1.0\r\nConnection: keep-alive\r\n\r\n").unwrap();
    }
    let mut responses = String::new();
    stream.read_to_string(&mut responses).unwrap();
    let counts = [
        "HTTP/1.0 200",
        "keep-alive",
        "transfer-encoding",
        "\r\n\r\n{\"backup\"",
        "\"complete\":true",
    ];
    assert_eq!(counts.map(|text| responses.matches(text).count()), [3, 2, 0, 1, 1], "{responses}");
}

#[test]
fn alerts_fire_at_the_default_scrape_interval_and_only_for_our_jobs() {
    let tests = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/monitoring/alerts.yml");
    let output = Command::new(require("promtool")).args(["test", "rules", tests]).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn clients_and_operators_get_the_reason_from_redis() {
    let address = own_address();
    let redis = RedisServer::at(&address, 6379, &["--appendonly", "no"]);
    // The first AOF rewrite lasts until it is cancelled.
    for command in
        ["SET a b", "CONFIG SET rdb-key-save-delay 200000000", "CONFIG SET appendonly yes"]
    {
        redis.command(command);
    }
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    move_to_redis(&mut file, &address, 6379);
    let mut cluster = Cluster::prepare(Protocol::Caspaxos, &file, address);
    cluster.launch(0);
    cluster.wait_for_log(0, "dashboard at");
    let url = format!("{}/k", cluster.url(0));
    let fails_with = |reason: &str| {
        wait_until(reason, || {
            let response = put_once(&url, b"v");
            assert!(!response.text().contains("disk"), "{response:?}");
            response.text().contains(reason) && !response.text().contains("bootstrapping")
        });
    };
    fails_with("waiting for the AOF rewrite");
    for setting in ["appendonly no", "rdb-key-save-delay 0", "appendonly yes"] {
        redis.command(&format!("CONFIG SET {setting}"));
    }
    write(&format!("{url}/other"), b"v");
    redis.command("CONFIG SET maxmemory 1");
    fails_with("maxmemory");
    wait_for_status(&cluster, "maxmemory");
    assert!(!cluster.wait_for_log(0, "maxmemory").contains("its disk"));
    redis.command("CONFIG SET maxmemory 0");
    wait_until("writes succeed again", || put(&url, b"v").status == 204);
    wait_for(&cluster, "/readyz?verbose", "[+]acceptor a1 ok");
}
