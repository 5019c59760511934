//! A member waits for its requests when it stops, but only while they can succeed.

use std::thread::scope;

use serde_json::{Value, json};

use super::{Site, THREE, wait_until_ready};
use crate::support::{Process, freeze, get, program, wait_for_end, wait_for_log, wait_until};

const NO_QUORUM: &str = "it has no quorum, so pending writes have an unknown outcome";

/// Starts three members, of which the first leads. A request may wait for a minute.
fn start(site: &Site, more: &str) -> [Process; 3] {
    let members = [(1, 9), (2, 1), (3, 1)].map(|(member, priority)| {
        let flags = format!("{THREE} --leader-priority={priority} {more}");
        let mut command = site.command(&program("gryadka-etcd"), member, &flags);
        command.env("GRYADKA_REQUEST_TIMEOUT", "60s");
        site.launch(member, command)
    });
    members.iter().for_each(wait_until_ready);
    wait_for_line(site, 1, |line| line == "etcd_server_is_leader 1");
    members
}

fn wait_for_line(site: &Site, member: u8, is_it: impl Fn(&str) -> bool) {
    let url = format!("{}/metrics", site.url(member));
    wait_until("a metric", || get(&url).text().lines().any(&is_it));
}

/// Stops a member while a put and a renewal wait there, then runs `next`. Returns their responses.
fn stop_during_writes(
    site: &Site,
    number: u8,
    member: &Process,
    next: impl FnOnce(),
) -> [String; 2] {
    scope(|threads| {
        let calls =
            [("kv/put", "Put"), ("lease/keepalive", "LeaseKeepAlive")].map(|(path, name)| {
                let body =
                    if name == "Put" { json!({ "key": "aw==" }) } else { json!({ "ID": 7 }) };
                let call = threads.spawn(move || site.try_call(number, path, &body));
                wait_for_line(site, number, |line| {
                    line.starts_with("grpc_server_msg_received_total")
                        && line.contains(&format!("\"{name}\""))
                        && line.ends_with(" 1")
                });
                call
            });
        member.signal("TERM");
        next();
        calls.map(|call| Value::to_string(&call.join().unwrap()))
    })
}

#[test]
fn a_member_without_a_quorum_ends_its_pending_writes_as_unknown() {
    for (last, others, do_hang) in [(1, [2, 3], false), (2, [3, 1], false), (1, [2, 3], true)] {
        let site = Site::new();
        let mut members = start(&site, "");
        for other in others {
            if do_hang { freeze(&members[other - 1]) } else { members[other - 1].kill() }
        }
        let member = &mut members[usize::from(last) - 1];
        let [put, renewal] = stop_during_writes(&site, last, member, || ());
        assert!(put.contains("etcdserver: request timed out"), "{put}");
        assert!(renewal.contains("etcdserver: "), "{renewal}");
        assert!(wait_for_end(member).success());
        assert!(member.log().contains(NO_QUORUM), "{}", member.log());
    }
}

#[test]
fn a_leader_with_one_dead_and_one_slow_follower_finishes_its_writes() {
    let site = Site::new();
    let [mut leader, slow, mut dead] = start(&site, "--election-timeout=20000");
    dead.kill();
    freeze(&slow);
    let [put, _] = stop_during_writes(&site, 1, &leader, || {
        wait_for_log(&leader, "finishing the requests in flight");
        std::thread::sleep(std::time::Duration::from_secs(2));
        slow.signal("CONT");
    });
    assert!(put.contains("revision"), "{put}");
    assert!(wait_for_end(&mut leader).success());
    assert!(!leader.log().contains(NO_QUORUM), "{}", leader.log());
}
