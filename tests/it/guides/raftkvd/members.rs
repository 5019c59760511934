//! Members are added, promoted and removed, and harmful changes are rejected.

use super::*;
use crate::support::{wait_for_log, wait_for_value};

#[test]
fn a_learner_serves_reads_and_votes_only_once_it_is_promoted() {
    let mut terminals = Terminals::new();
    let command = |id: u64, more: &str| {
        let peers: Vec<_> = (1..=id).map(|id| format!("http://127.0.0.1:{id}2379")).collect();
        format!("bin/raftexample --id {id} --cluster {} --port {id}2380{more}", peers.join(","))
    };
    let call = |terminals: &Terminals, method: &str, body: Value| {
        let url = format!("{}/v3/cluster/member/{method}", terminals.url(1));
        let body = body.to_string();
        request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap().json()
    };
    terminals.start(1, &command(1, ""));
    for (id, is_learner) in [(2, true), (3, false)] {
        let url = terminals.here(&format!("http://127.0.0.1:{id}2379"));
        let added = call(&terminals, "add", json!({ "peerURLs": [url], "isLearner": is_learner }));
        assert_eq!(added["member"]["ID"], id.to_string(), "{added}");
    }
    terminals.start(2, &command(2, " --join"));
    assert_eq!(terminals.put(2, "k", "v"), 204);
    assert_eq!(terminals.add(1, 2).1, 409);

    // A new term begins. Its leader promotes member 3, and would have promoted member 2 before.
    terminals.members.get_mut(&1).unwrap().kill();
    terminals.start(1, &command(1, ""));
    assert_eq!(terminals.get(2, "k"), "v");
    terminals.start(3, &command(3, " --join"));
    terminals.wait_until_it_votes(1, 3);
    let mut members = Value::Null;
    wait_until("a leader lists the learner's client URL", || {
        members = call(&terminals, "list", json!({ "linearizable": true }));
        members["members"][1]["clientURLs"] == json!([terminals.url(2)])
    });
    assert_eq!(members["members"][1]["isLearner"], true, "{members}");

    wait_until("the learner is promoted", || {
        call(&terminals, "promote", json!({ "ID": 2 }))["code"] != json!(9)
    });
    terminals.wait_until_it_votes(1, 2);
}

#[test]
fn a_member_that_was_down_when_it_was_removed_learns_it() {
    let mut terminals = Terminals::of_procfile();
    terminals.members.get_mut(&3).unwrap().kill();
    terminals.wait_for_leader(1);
    terminals.remove_surely(1, 3);
    let command = procfile().find(|(id, _)| *id == 3).unwrap().1;
    terminals.launch(3, command);
    terminals.expect_farewell(3);
    assert_eq!(terminals.put(1, "k", "v"), 204);
}

#[test]
fn a_leader_that_removes_itself_leaves_a_cluster_that_serves() {
    let mut terminals = Terminals::of_procfile();
    let leader = terminals.wait_for_leader(1);
    let other = 1 + leader % 3;
    let (body, status) = terminals.remove(leader, leader);
    assert!([204, 503, 504].contains(&status), "{status} {body}");
    // Who lost the answer may ask again.
    terminals.remove_surely(other, leader);
    assert_eq!(terminals.put(other, "k", "v"), 204);
    terminals.expect_farewell(leader);
    wait_for_value(2, || terminals.members(other).len());
}

#[test]
fn what_would_harm_the_cluster_is_refused() {
    let mut terminals = Terminals::of_procfile();
    terminals.wait_for_leader(1);
    let refused = |(body, status): (String, u16), part: &str| {
        assert_eq!(status, 409, "{body}");
        assert!(body.contains(part), "{body}");
    };
    // The address of a member, and a member that is there.
    let same = "curl http://127.0.0.1:22380/7 -d http://127.0.0.1:32379";
    refused(terminals.curl(same), "is member 3 already");
    let moved = "curl http://127.0.0.1:22380/3 -d http://127.0.0.1:33379";
    refused(terminals.curl(moved), "member 3 already exists");
    assert_eq!(terminals.remove(1, 9).1, 404);
    // One of three is down, and the new leader knows: a removal of another one
    // would leave no majority.
    let down = terminals.wait_for_leader(1);
    let (one, other) = (1 + down % 3, 1 + (down + 1) % 3);
    terminals.members.get_mut(&down).unwrap().kill();
    wait_until("another one leads", || terminals.leader(one).is_some_and(|id| id != down));
    refused(terminals.remove(one, other), "not a majority");
    assert_eq!(terminals.members(one).len(), 3);
    // But the one that is down may go; its id may never come back.
    terminals.remove_surely(one, down);
    refused(terminals.add(other, down), "never used");
    assert_eq!(terminals.put(other, "k", "v"), 204);
}

#[test]
fn a_member_that_runs_says_that_it_must_be_added_and_then_votes_at_once() {
    let mut terminals = Terminals::of_procfile();
    assert_eq!(terminals.put(1, "k", "v"), 204);
    terminals.launch(4, &guide("bin/raftexample --id 4"));
    let url = format!("http://{}:42379", terminals.address);
    let told = format!("has no member 4 yet; add it: curl -X POST http://A-MEMBER/4 -d {url}");
    wait_for_log(&terminals.members[&4], &told);
    let answer = crate::support::put_once(&format!("{}/k", terminals.url(4)), b"w");
    assert_eq!(answer.status, 503);
    assert!(answer.text().contains(&told), "{}", answer.text());
    assert_eq!(terminals.members(1).len(), 3);
    assert_eq!(terminals.add(1, 4), (String::new(), 204));
    terminals.wait_ready(4);
    // After a linearizable read, even a follower has applied the change.
    assert_eq!(terminals.get(1, "k"), "v");
    assert_eq!(terminals.members(1).get(&4), Some(&true));
    assert_eq!(terminals.add(2, 4), (String::new(), 204), "who lost the answer may ask again");
    assert_eq!(terminals.get(4, "k"), "v");
}

#[test]
fn members_that_cannot_be_reached_hold_nobody_up() {
    let mut terminals = Terminals::of_procfile();
    terminals.wait_for_leader(1);
    // Two changes at once: both are done in turn, or one is told to come again.
    let (four, five) = std::thread::scope(|scope| {
        let four = scope.spawn(|| terminals.add(1, 4));
        let five = scope.spawn(|| terminals.add(2, 5));
        (four.join().unwrap(), five.join().unwrap())
    });
    for (body, status) in [&four, &five] {
        assert!([202, 409].contains(status), "{status} {body}");
    }
    assert!(four.1 == 202 || five.1 == 202, "{four:?} {five:?}");
    for id in [4, 5] {
        assert_eq!(terminals.add(3, id).1, 202, "the same again is no harm");
    }
    // Neither counts for the majority, so one of the three may still fail.
    assert_eq!(terminals.put(2, "k", "v1"), 204);
    terminals.members.get_mut(&1).unwrap().kill();
    let mut last = 0;
    wait_until("the two others commit", || {
        last = terminals.put(2, "k", "v2");
        last == 204
    });
    assert_eq!(terminals.get(3, "k"), "v2");
    let members = terminals.members(2);
    assert_eq!(members.values().filter(|votes| **votes).count(), 3, "{members:?}");
}

#[test]
fn a_member_that_is_started_at_another_address_is_refused() {
    let mut terminals = Terminals::of_procfile();
    let command = procfile().find(|(id, _)| *id == 3).expect("of the Procfile").1;
    terminals.members.get_mut(&3).unwrap().kill();
    terminals.launch(3, &command.replace(":32379", ":32389"));
    let status = wait_for_end(terminals.members.get_mut(&3).unwrap());
    let log = terminals.members[&3].log();
    assert_eq!(status.code(), Some(2), "{log}");
    let said = log.lines().rfind(|line| line.starts_with("raft")).expect("why");
    for part in [":32389", "start it at", ":32379", "DELETE", "never used"] {
        assert!(said.contains(part), "no {part:?} in {said}");
    }
    // The others elect one of them, and where it was it is welcome.
    terminals.wait_for_leader(1);
    terminals.restart(3);
    assert_eq!(terminals.put(3, "k", "v"), 204);
}
