//! Watches: what they report, what they cost other clients, and when they end.

use std::process::Command;

use serde_json::{Value, json};

use super::watcher::{Watcher, done, index, metric, send};
use crate::support::{
    Cluster, Protocol, file_at, freeze, get, own_address, program, repeat_until, request_with,
    wait_for_value, wait_until, write,
};

on_both_protocols! {
    a_key_watch_reports_changes_and_keeps_its_connection
    a_prefix_watch_resumes_from_a_listing_and_skips_hidden_keys
    watchers_have_their_own_slots_and_free_them_on_disconnect
    a_slow_watcher_is_dropped
    watches_cross_nodes_and_end_on_shutdown_and_without_a_quorum
    roles_apply_to_watches_and_recursive_deletes
}

fn value(event: Option<Value>) -> Value {
    event.expect("an event")["node"]["value"].take()
}

fn a_key_watch_reports_changes_and_keeps_its_connection(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let first = index(&send(&cluster, "PUT k?value=1"));
    assert_eq!(value(Watcher::open(&cluster, &format!("k?waitIndex={first}")).next()), "1");
    let mut watcher = Watcher::open(&cluster, "k?");
    // Pipelined behind the open watch.
    watcher.request("k?", "");
    done(&cluster, "PUT kk?value=other");
    write(&format!("{}/k", cluster.url(0)), b"2");
    assert_eq!((value(watcher.next()), watcher.next()), ("2".into(), None));
    assert_eq!(watcher.status(), 200);
    done(&cluster, "DELETE k");
    assert_eq!(watcher.next().unwrap()["action"], "delete");
}

fn a_prefix_watch_resumes_from_a_listing_and_skips_hidden_keys(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let empty = send(&cluster, "GET d?recursive=true");
    let since = match protocol {
        Protocol::Raft => format!("waitIndex={}", index(&empty) + 1),
        Protocol::Caspaxos => format!("cursor={}", empty.header("X-Gryadka-Cursor").unwrap()),
    };
    for key in ["d/_hidden", "d/_h/k", "dx", "d/sub/k"] {
        done(&cluster, &format!("PUT {key}?value={key}"));
    }
    let target = format!("d?recursive=true&stream=true&{since}");
    let mut stream = Watcher::open(&cluster, &target);
    let event = stream.next().unwrap();
    assert_eq!(event["node"]["key"], "/d/sub/k");
    assert_eq!(event["cursor"].is_string(), protocol == Protocol::Caspaxos);
    let mut all = Watcher::open(&cluster, &format!("{target}&hidden=true"));
    assert!(all.any(|event| event["node"]["key"] == "/d/_hidden"));
    let mut below = Watcher::open(&cluster, "d/sub/k?");
    assert_eq!(done(&cluster, "DELETE d?recursive=true")["node"]["dir"], true);
    assert_eq!(below.next().unwrap()["action"], "delete");
    assert!(stream.any(|event| event["action"] == "delete"));
    let statuses = ["GET d", "GET d/_h/k", "GET dx"].map(|request| send(&cluster, request).status);
    assert_eq!(statuses, [404, 404, 200]);
}

fn watchers_have_their_own_slots_and_free_them_on_disconnect(protocol: Protocol) {
    let address = own_address();
    // Room for 32 ordinary connections and 64 watchers.
    let limited = || {
        let mut node = Command::new("sh");
        node.args(["-c", "ulimit -n 448 && exec \"$0\" \"$@\""]).arg(program("gryadka"));
        node
    };
    let file = file_at(&address, protocol, 1);
    let cluster = Cluster::with_command(protocol, &file, address, limited).started();
    let open = |number: usize| {
        let mut watcher = Watcher::connect(&cluster.host(0));
        let status = watcher.request("k?", ["", "Connection: close\r\n"][number % 2]).status();
        assert_eq!(status, if number < 64 { 200 } else { 429 });
        watcher
    };
    let mut watchers: Vec<Watcher> = (0..65).map(open).collect();
    wait_for_value(64, || metric(&cluster, "gryadka_watchers"));
    done(&cluster, "PUT other?value=v");
    wait_until("they hold no permits", || metric(&cluster, "gryadka_commands_under_way") == 0);
    watchers.truncate(40);
    wait_until("disconnects are noticed", || metric(&cluster, "gryadka_watchers") == 40);
    watchers.extend((40..64).map(open));
    done(&cluster, "PUT k?value=v");
    watchers.iter_mut().for_each(|watcher| assert_eq!(value(watcher.next()), "v"));
    wait_for_value(64, || metric(&cluster, "gryadka_watch_events_total"));
}

fn a_slow_watcher_is_dropped(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let _slow = Watcher::open(&cluster, "k?stream=true");
    let mut letters = (b'a'..=b'z').cycle();
    repeat_until("it is dropped", 32, || {
        write(&format!("{}/k", cluster.url(0)), &vec![letters.next().unwrap(); 1 << 20]);
        // The system disconnects it first if the writes take longer than the send timeout.
        metric(&cluster, "gryadka_watchers_dropped_total") == 1
            || metric(&cluster, "gryadka_watchers") == 0
    });
    assert!(metric(&cluster, "gryadka_watch_events_total") < 32);
    let mut fast = Watcher::open(&cluster, "k?");
    write(&format!("{}/k", cluster.url(0)), &vec![b'!'; 100_000]);
    assert_eq!(value(fast.next()), "!".repeat(100_000));
}

fn watches_cross_nodes_and_end_on_shutdown_and_without_a_quorum(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let open = |node, target| {
        let mut watcher = None;
        wait_until("it watches", || {
            watcher.insert(Watcher::connect(&cluster.host(node))).request(target, "").status()
                == 200
        });
        watcher.unwrap()
    };
    wait_until("another node reports the write", || {
        let mut watcher = open(1, "k?");
        write(&format!("{}/k", cluster.url(2)), b"v");
        watcher.next().is_some_and(|event| event["node"]["value"] == "v")
    });
    let [mut isolated, mut stopped] = [0, 1].map(|node| open(node, "quiet?stream=true"));
    cluster.stop(1);
    assert_eq!(stopped.next(), None);
    cluster.kill(2);
    assert_eq!(isolated.next(), None);
    let rejected = send(&cluster, "GET quiet?wait=true");
    assert_eq!((rejected.status, rejected.header("X-Raft-Term")), (503, Some("0")));
    cluster.launch(1);
    wait_until("it watches again", || {
        Watcher::connect(&cluster.host(0)).request("k?", "").status() == 200
    });
}

fn roles_apply_to_watches_and_recursive_deletes(protocol: Protocol) {
    let address = own_address();
    let mut file = file_at(&address, protocol, 1);
    file["users"] = json!("users.json");
    let mut cluster = Cluster::prepare(protocol, &file, address);
    let (directory, url) = (cluster.dir.path().to_owned(), cluster.url(0));
    let user = |arguments: &str| {
        let mut tool = Command::new(program("gryadkactl"));
        let output = tool.arg("user").args(arguments.split(' ')).current_dir(&directory).output();
        format!("Bearer {}", String::from_utf8(output.unwrap().stdout).unwrap().trim())
    };
    let reader = user("eve users.json --role read");
    let writer = user("bob users.json --role write");
    let jobs = user("batch users.json --role write --keys app/jobs");
    cluster.launch(0);
    cluster.wait_for_log(0, "clients at");
    wait_until("it serves", || get(&format!("{url}/health")).status == 200);
    let status = |token: &str, method, path: &str| {
        let headers = [("Authorization", token)];
        request_with(method, &format!("{url}/v2/{path}"), &headers, None).unwrap().status
    };
    assert_eq!(send(&cluster, "GET k?wait=true").status, 401);
    for (token, method, path) in [
        (&jobs, "GET", "keys/app?wait=true&recursive=true"),
        (&jobs, "GET", "keys/app/jobs/..?wait=true&recursive=true"),
        (&jobs, "DELETE", "keys/app?recursive=true"),
        (&reader, "DELETE", "keys/app?recursive=true"),
        (&reader, "POST", "keys/app"),
        (&writer, "POST", "members"),
        (&writer, "DELETE", "members/1"),
        (&writer, "DELETE", "m%65mbers/1"),
    ] {
        assert_eq!(status(token, method, path), 403, "{method} {path}");
    }
    let [mut kept, mut revoked] = [&jobs, &reader].map(|token| {
        let mut watcher = Watcher::connect(&cluster.host(0));
        watcher.request("app/jobs?recursive=true", &format!("Authorization: {token}\r\n"));
        assert_eq!(watcher.status(), 200);
        watcher
    });
    user("eve users.json --remove");
    cluster.node(0).signal("HUP");
    wait_until("the user is removed", || status(&reader, "GET", "keys") == 401);
    assert_eq!(status(&jobs, "PUT", "keys/app/jobs/1?value=v"), 201);
    assert_eq!((value(kept.next()), revoked.next()), ("v".into(), None));
    assert_eq!(status(&jobs, "DELETE", "keys/app/jobs?recursive=true"), 200);
}

#[test]
fn stalled_watchers_do_not_starve_others() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    // JSON needs six bytes for each of these, so together the watchers exceed the node's budget.
    write(&format!("{}/large", cluster.url(0)), &vec![1; 1 << 20]);
    let stalled = Vec::from_iter((0..20).map(|_| Watcher::open(&cluster, "large?waitIndex=1")));
    let mut healthy = Watcher::open(&cluster, "k?");
    write(&format!("{}/k", cluster.url(0)), &[b'v'; 50_000]);
    assert_eq!(value(healthy.next()), "v".repeat(50_000));
    wait_until("a stalled watcher is dropped", || {
        let has_timed_out = metric(&cluster, "gryadka_watchers") < stalled.len();
        has_timed_out || metric(&cluster, "gryadka_watchers_dropped_total") > 0
    });
}

#[test]
fn a_watch_ends_rather_than_skip_the_changes_in_a_snapshot() {
    let mut cluster = Cluster::replicas(json!({ "snapshot_entries": 10, "keep_entries": 0 }));
    let mut stream = None;
    wait_until("it watches", || {
        let stream = stream.insert(Watcher::connect(&cluster.host(0)));
        stream.request("k?stream=true", "").status() == 200
    });
    freeze(cluster.node(0));
    let has_purged = |node| {
        cluster
            .ask(node, "/raft")
            .is_some_and(|raft| raft["log"]["purgedIndex"].as_u64() > Some(100))
    };
    repeat_until("the others have purged their logs", 200, || {
        write(&format!("{}/k", cluster.url(1)), b"v");
        has_purged(1) && has_purged(2)
    });
    cluster.node(0).signal("CONT");
    for (event, expected) in stream.unwrap().zip(1..) {
        assert_eq!(event["node"]["modifiedIndex"], expected);
    }
    wait_until("the history is cleared", || {
        send(&cluster, "GET k?wait=true&waitIndex=1").text().contains("\"errorCode\":401")
    });
}
