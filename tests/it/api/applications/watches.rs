//! `gryadkactl watch` and the client's watcher.

use std::time::{Duration, Instant};

use client::Connection;
use futures::future::join_all;

use super::{output, run, spawn};
use crate::support::{Cluster, Protocol, TIMEOUT, freeze, request, wait_for_log, wait_until};

on_all_servers! {
    changes_are_printed_one_per_line
    a_watcher_catches_up_beyond_the_history
    a_watcher_that_catches_up_skips_hidden_keys
}

on_both_protocols! {
    a_watch_resumes_at_another_node
    a_key_does_not_hide_its_directory_from_a_watcher
}

fn changes_are_printed_one_per_line(cluster: Cluster) {
    run(&cluster, "put d/a 1");
    assert_eq!(output(&cluster, "watch d").status.code(), Some(2));
    let watch = spawn(&cluster, "watch d --recursive --initial");
    wait_for_log(&watch, "set\td/a\t1\n");
    run(&cluster, "put d2 outside");
    run(&cluster, "put d/e/b two\nlines\x1b");
    wait_for_log(&watch, "set\td/e/b\ttwo\\nlines\\u{1b}\n");
    let began = Instant::now();
    run(&cluster, "put d/a 2 --ttl 1");
    // A watcher that had to read again cannot tell the two apart.
    wait_until("d/a expires", || {
        ["expire\td/a\n", "delete\td/a\n"].iter().any(|line| watch.log().contains(line))
    });
    assert!(began.elapsed() >= Duration::from_secs(1));
    request("DELETE", &format!("{}/v2/keys/d?recursive=true", cluster.url(0)), None).unwrap();
    wait_for_log(&watch, "delete\td/e/b\n");
    assert!(!watch.log().contains("outside"));
}

fn a_watcher_that_catches_up_skips_hidden_keys(cluster: Cluster) {
    actix::System::new().block_on(async {
        let mut store = Connection::new(&cluster.url(0), TIMEOUT);
        let mut watcher = store.watch_directory("d").await.unwrap();
        for key in ["d/_hidden", "d/_hidden-too/a", "d/shown"] {
            store.set(key, "").await.unwrap();
        }
        let change = tokio::time::timeout(TIMEOUT, watcher.next()).await.unwrap().unwrap();
        assert_eq!(change.entry.key, "d/shown");
    });
}

fn a_watcher_catches_up_beyond_the_history(cluster: Cluster) {
    actix::System::new().block_on(async {
        let connect = || Connection::new(&cluster.url(0), TIMEOUT);
        let mut store = connect();
        for key in ["d/changed", "d/deleted", "d/same"] {
            store.set(key, "old").await.unwrap();
        }
        let mut watcher = store.watch_directory("/d/").await.unwrap();
        store.set("d/changed", "new").await.unwrap();
        store.delete("d/deleted").await.unwrap();
        let noise = (0..32).map(async |_| {
            let mut writer = connect();
            for _ in 0..32 {
                while writer.set("noise", "").await.is_err_and(|error| error.may_pass()) {}
            }
        });
        tokio::time::timeout(TIMEOUT, join_all(noise)).await.unwrap();
        let mut changes = Vec::new();
        for _ in 0..2 {
            let change = tokio::time::timeout(TIMEOUT, watcher.next()).await.unwrap().unwrap();
            changes.push(format!("{} {}", change.kind, change.entry.key));
        }
        changes.sort();
        assert_eq!(changes, ["delete d/deleted", "set d/changed"]);
        assert!(watcher.entries().eq(&store.list("d").await.unwrap()));
    });
}

fn a_watch_resumes_at_another_node(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    run(&cluster, "put d/a 1");
    run(&cluster, "put d/b 1");
    let lines = ["watch d --recursive --initial", "watch d/a --initial"];
    let mut watches = lines.map(|line| spawn(&cluster, line));
    for watch in &mut watches {
        wait_for_log(watch, "set\td/a\t1\n");
        freeze(watch);
    }
    cluster.kill(0);
    run(&cluster, "put d/a 2");
    run(&cluster, "del d/b");
    for watch in &mut watches {
        watch.signal("CONT");
        wait_for_log(watch, "set\td/a\t2\n");
        assert_eq!(watch.log().matches("set\td/a\t1\n").count(), 1);
    }
    wait_for_log(&watches[0], "delete\td/b\n");
}

fn a_key_does_not_hide_its_directory_from_a_watcher(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    actix::System::new().block_on(async {
        let mut store = Connection::new(&cluster.url(0), TIMEOUT);
        for value in ["1", "2", "3"] {
            store.set("d", value).await.unwrap();
        }
        let mut watcher = store.watch_directory("d").await.unwrap();
        store.set("d/a", "1").await.unwrap();
        let change = tokio::time::timeout(TIMEOUT, watcher.next()).await.unwrap().unwrap();
        assert_eq!(change.entry.key, "d/a");
    });
}
