//! Members and tools reject a release before 0.10.0, say what to do, and change nothing.

use std::process::Command;
use std::sync::{Arc, Mutex};

use load::cluster::ends_with_stdin;
use peer::{
    BATCH_CONTENT_TYPE, BATCH_PATH, Batch, BatchCalls, WIRE_HEADER, WIRE_VERSION, encode_in,
};

use crate::support::fake::{Behaviour, Fake, Judge};
use crate::support::{
    Cluster, Protocol, REFUSING_ADDRESS, directory, get, own_address, program, request, start,
    wait_for_log,
};

const ADVICE: &str = "upgrade all members to 0.10.0";

on_both_protocols! {
    a_member_serves_no_batch_of_an_old_release
}

fn a_member_serves_no_batch_of_an_old_release(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 3);
    let calls = match protocol {
        Protocol::Caspaxos => BatchCalls::Acceptor { to: "a1".into(), calls: Vec::new() },
        Protocol::Raft => BatchCalls::Replica { from: 2, to: 1, calls: Vec::new() },
    };
    let batch = Batch { cluster: "test".into(), sender: "p2".into(), timeout_ms: 60_000, calls };
    let url = format!("http://{}:8101{BATCH_PATH}", cluster.address);
    let old = "needs members of 0.10.0 or later";
    // A new cluster is at a level that wire version 15 lacks.
    let fallback = (15, 400, "upgrade the sending node");
    for (version, status, advice) in
        [(10, 400, old), (14, 400, old), fallback, (WIRE_VERSION, 200, "")]
    {
        let body = encode_in(version, &batch);
        let response = request("POST", &url, Some((BATCH_CONTENT_TYPE, &body))).unwrap();
        assert_eq!(response.status, status, "version {version}");
        assert!(status == 200 || response.text().contains(advice), "{response:?}");
        // A node of 0.10.0 that has fallen back to version 15 needs this header to try again.
        assert!(response.header(WIRE_HEADER).is_some());
    }
}

#[test]
fn a_member_names_an_old_peer_and_no_other() {
    let peer = |status: u16, header: String, body: &str| {
        let length = body.len();
        let text = format!("HTTP/1.1 {status} X\r\n{header}Content-Length: {length}\r\n\r\n{body}");
        Fake::on_a_thread(move |_| Behaviour::Verbatim(text.clone()))
    };
    let old = peer(400, format!("{WIRE_HEADER}: 15\r\n"), "wire version 16 is not supported");
    let previous = peer(400, format!("{WIRE_HEADER}: 16\r\n"), "message checksum mismatch");
    let etcd = peer(404, String::new(), "404 page not found");
    let (dir, host, dead) = (directory(), own_address(), format!("http://{REFUSING_ADDRESS}"));
    let members = [&format!("http://{host}:8101"), old.url(), previous.url(), etcd.url(), &dead];
    let mut member = ends_with_stdin(program("raftkvd"));
    member.args(["--id=1", "--port=8001", "--host", &host, "--cluster", &members.join(",")]);
    member.current_dir(dir.path());
    let member = start(member, &dir.path().join("member.log"));
    for reason in ["checksum mismatch", "responds like a member of etcd", &format!("{dead}: ")] {
        wait_for_log(&member, reason);
    }
    let log = wait_for_log(&member, ADVICE);
    assert!(log.lines().all(|it| !it.contains(ADVICE) || it.contains(old.url())), "{log}");
}

/// Stands in front of the cluster's first node, and reports this release instead of the node's.
fn disguised(cluster: &Cluster, release: Option<&str>) -> Fake {
    let mut version = get(&format!("{}/version", cluster.url(0))).json();
    version["gryadka"] = release.into();
    let (host, judge): (_, Judge) = (cluster.host(0), Arc::new(Mutex::new(|_: &[u8]| true)));
    Fake::on_a_thread(move |request| match request.starts_with("GET /version") {
        true => Behaviour::Answer(200, version.to_string()),
        false => Behaviour::Forward { host: host.clone(), judge: judge.clone() },
    })
}

#[test]
fn the_tool_rejects_an_old_server_and_no_other() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    std::fs::write(cluster.dir.path().join("lines"), r#"{"key":"k","value":"v"}"#).unwrap();
    let run = |line: &str, endpoints: &str| {
        let mut tool = Command::new(program("gryadkactl"));
        tool.args(line.split(' ')).args(["--endpoints", endpoints]).current_dir(cluster.dir.path());
        let output = tool.output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    let restore = "restore --lines lines --merge replace";
    for release in ["0.1.0", "0.9.0"] {
        let old = disguised(&cluster, Some(release));
        // It also acts in the middle of a rolling upgrade, when other members are new.
        for endpoints in [old.url(), &format!("{},{}", cluster.url(0), old.url())] {
            for line in [restore, "abort-restore", "upgrade finish", "backup saved"] {
                let (code, error) = run(line, endpoints);
                assert!(code == Some(3) && error.contains(ADVICE), "{line}: {code:?}: {error}");
            }
        }
        assert_eq!(old.writes(), [""; 0]);
    }
    assert_eq!(get(&format!("{}/k", cluster.url(0))).status, 404);
    // etcd reports no release of gryadka.
    for release in [Some("0.10.0"), Some("0.11.0"), Some("1.0.0"), None] {
        let server = disguised(&cluster, release);
        let (code, error) = run(restore, &format!("{},{REFUSING_ADDRESS}", server.url()));
        assert_eq!(code, Some(0), "{release:?}: {error}");
    }
}
