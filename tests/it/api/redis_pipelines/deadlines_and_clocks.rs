//! Keys with absolute deadlines, on nodes whose wall clocks the test sets.

use std::cell::Cell;
use std::time::UNIX_EPOCH;

use serde_json::Value;
use tempfile::TempDir;

use super::Client;
use crate::api::redis::prepare_with;
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, deadlines, directory, move_to_redis, wait_until, with_fake_wall_clock,
};

/// The offsets of the nodes' clocks, which each reads at its start.
struct Clocks(TempDir);

impl Clocks {
    fn set(&self, offsets: [&str; 3]) {
        for (node, offset) in offsets.iter().enumerate() {
            std::fs::write(self.0.path().join(node.to_string()), offset).unwrap();
        }
    }

    fn start(offsets: [&str; 3], edit: impl FnOnce(&mut Value, &str)) -> (Cluster, Clocks) {
        deadlines::lengthen();
        let (clocks, node) = (Clocks(directory()), Cell::new(0));
        clocks.set(offsets);
        let cluster = prepare_with(3, edit, |command| {
            let file = clocks.0.path().join(node.replace(node.get() + 1).to_string());
            with_fake_wall_clock(command).env("FAKETIME_TIMESTAMP_FILE", file);
        });
        (cluster.started(), clocks)
    }
}

fn in_an_hour() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs() + 3600
}

/// Writes through the first node, whose clock is past the deadline.
fn set_token(cluster: &Cluster) {
    let set = format!("SET token secret EXAT {}", in_an_hour());
    assert_eq!(Client::to(cluster, 0).ask(&[&*set, "EXISTS token"]), ["+OK", ":1"]);
    for node in 0..3 {
        wait_until("each node counts an hour", || {
            let ttl: i64 = Client::to(cluster, node).ask(&["TTL token"])[0][1..].parse().unwrap();
            assert!(ttl > 3000, "{ttl}");
            ttl <= 3601
        });
    }
}

#[test]
fn a_deadline_survives_a_restart_of_all_nodes_and_one_wrong_clock() {
    let (mut cluster, clocks) = Clocks::start(["+2h", "+0", "+0"], |_, _| ());
    set_token(&cluster);
    let expire = format!("EXPIREAT quota {}", in_an_hour());
    Client::to(&cluster, 1).ask(&["INCR quota", &expire, "SET lock me EX 3600"]);
    assert_eq!(Client::to(&cluster, 2).ask(&["INCR quota"]), [":2"]);

    (0..3).for_each(|node| cluster.kill(node));
    clocks.set(["+0", "+2h", "+2h"]);
    let cluster = cluster.started();
    let mut client = Client::to(&cluster, 0);
    wait_until("both keys are gone", || client.ask(&["GET token", "GET quota"]) == ["$-1", "$-1"]);
    assert_eq!(client.ask(&["GET lock"]), ["me"]);
}

#[test]
fn redis_acceptors_tell_the_time() {
    let mut servers = Vec::new();
    let (cluster, _clocks) = Clocks::start(["+2h"; 3], |file, address| {
        move_to_redis(file, address, 6401);
        servers.extend((6401..6404).map(|port| RedisServer::at(address, port, &[])));
    });
    set_token(&cluster);
}
