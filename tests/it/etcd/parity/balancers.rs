//! Clients that stay connected for long, while members come and go.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;

use serde_json::json;

use super::{Site, wait_until_ready};
use crate::support::{TIMEOUT, require, start, uninterrupted, wait_for_end, wait_until};

const SETTINGS: u8 = 4;
const PING: u8 = 6;
const ACK: u8 = 1;

fn frame(kind: u8, flags: u8, payload: &[u8]) -> Vec<u8> {
    [&[0, 0, payload.len() as u8, kind, flags, 0, 0, 0, 0], payload].concat()
}

/// The payload of the next ping; `None` if the server closes the connection first.
fn next_ping(socket: &mut TcpStream) -> Option<Vec<u8>> {
    loop {
        let mut head = [0; 9];
        if uninterrupted(|| socket.read(&mut head[..1])).expect("a frame or the end") == 0 {
            return None;
        }
        socket.read_exact(&mut head[1..]).unwrap();
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        socket.read_exact(&mut payload).unwrap();
        if head[3] == PING {
            return Some(payload);
        }
    }
}

#[test]
fn a_quiet_client_is_pinged_and_one_that_does_not_respond_is_disconnected() {
    let site = Site::new();
    let member = site.start(1, "--grpc-keepalive-interval=1s --grpc-keepalive-timeout=5s");
    wait_until_ready(&member);
    let mut socket = TcpStream::connect((&*site.host, 11379)).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
    socket.write_all(&frame(SETTINGS, 0, &[])).unwrap();
    let first = next_ping(&mut socket).expect("a ping");
    socket.write_all(&frame(PING, ACK, &first)).unwrap();
    assert!(next_ping(&mut socket).is_some(), "a client that responds stays connected");
    assert_eq!(next_ping(&mut socket), None);
}

#[test]
fn a_rolling_restart_ends_no_watch() {
    let site = Site::new();
    // Streams wait for a leader for three election timeouts.
    let flags = "--election-timeout=5000 --initial-cluster=m1=http://HOST:11380,\
                 m2=http://HOST:12380,m3=http://HOST:13380";
    let mut members = [1, 2, 3].map(|number| site.start(number, flags));
    let endpoints = [1, 2, 3].map(|number| site.url(number)).join(",");
    let key = json!({ "key": "aw==", "value": "aw==" });
    site.call(1, "kv/put", &key);
    let watches = Vec::from_iter((0..6).map(|number| {
        let mut watch = Command::new(require("etcdctl"));
        watch.env("ETCDCTL_API", "3").args(["--dial-timeout=60s", "--endpoints", &endpoints]);
        watch.args(["watch", "k", "--rev=1"]);
        start(watch, &site.dir.path().join(format!("watch-{number}.log")))
    }));
    for (number, member) in (1..).zip(&mut members) {
        member.signal("TERM");
        wait_for_end(member);
        *member = site.start(number, flags);
        let written = site.call(number, "kv/put", &key);
        let revision: usize = written["header"]["revision"].as_str().unwrap().parse().unwrap();
        for watch in &watches {
            wait_until("the watch has every event", || {
                let output = watch.log();
                assert!(!output.contains("canceled"), "{output}");
                output.matches("PUT").count() >= revision - 1
            });
        }
    }
}
