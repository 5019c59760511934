//! A new cluster from what one node has, when the others are lost for good.

use std::path::Path;
use std::process::{Command, Output};

use serde_json::{Value, json};

use crate::support::campaign::rounds;
use crate::support::{
    Cluster, Protocol, get, get_once, program, put, put_once, request, wait_until, write, wrk,
};

on_both_protocols! {
    one_node_is_enough_for_a_new_cluster
    indices_never_go_back
    a_repeated_restore_or_recovery_repeats_no_index
}

fn recover(cluster: &Cluster, confirmation: &[&str]) -> Output {
    let mut command = Command::new(program("gryadkactl"));
    command.current_dir(cluster.dir.path()).args(["recover", "deployment/p1.json"]);
    command.args(confirmation).output().expect("it runs")
}

fn one_node_is_enough_for_a_new_cluster(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let (key, former) = (format!("{}/k", cluster.url(0)), cluster.id());
    write(&key, b"v");
    // A follower may get it a little later.
    wait_until("the node has it", || get(&format!("{key}?consistency=stale")).body == b"v");
    let running = recover(&cluster, &["--yes-i-lose"]);
    assert_eq!(running.status.code(), Some(1), "{running:?}");
    (0..3).for_each(|index| cluster.kill(index));

    let asked = recover(&cluster, &[]);
    let said = String::from_utf8_lossy(&asked.stderr);
    assert!(asked.status.code() == Some(2) && said.contains("add --yes-i-lose"), "{asked:?}");
    let done = recover(&cluster, &["--yes-i-lose"]);
    let said = String::from_utf8_lossy(&done.stdout);
    assert!(done.status.success() && said.contains("left behind: "), "{done:?}");

    cluster.launch(0);
    cluster.wait_ready(0);
    assert_eq!(get(&key).body, b"v");
    write(&key, b"w");
    assert_ne!(cluster.id(), former);
    // One of the former cluster has no part in it, and changes nothing.
    cluster.launch(1);
    wait_until("the other one listens", || cluster.ask(1, "/version").is_some());
    assert_ne!(put_once(&format!("{}/k", cluster.url(1)), b"x").status, 204);
    assert_eq!(get(&key).body, b"w");
    cluster.kill(1);
    if protocol == Protocol::Caspaxos {
        // Without its data it comes in as any other one.
        std::fs::remove_dir_all(cluster.dir.path().join("data/p2")).unwrap();
        cluster.launch(1);
        cluster.wait_ready(1);
        let mut grow = Command::new(program("gryadkactl"));
        grow.current_dir(cluster.dir.path());
        grow.args(["acceptors", "grow", "a2", "--cluster", "cluster.json"]);
        let grown = grow.output().expect("it runs");
        assert!(grown.status.success(), "{grown:?}");
        assert_eq!(get(&format!("{}/k", cluster.url(1))).body, b"w");
    }
}

/// Writes a key through a node and returns its index.
fn next_index(cluster: &Cluster, node: usize, key: &str) -> u64 {
    let (url, mut index) = (format!("{}/{key}", cluster.url(node)), 0);
    wait_until("the key is written", || {
        let response = put(&url, b"v");
        index = response.header("x-etcd-index").map_or(0, |index| index.parse().unwrap());
        response.status == 204
    });
    index
}

fn indices_never_go_back(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    next_index(&cluster, 0, "known");
    cluster.stop(0);
    let lost = ["known", "unknown"]
        .map(|key| (key, (0..9).map(|_| next_index(&cluster, 1, key)).max().unwrap()));
    (1..3).for_each(|node| cluster.kill(node));
    assert!(recover(&cluster, &["--yes-i-lose"]).status.success());
    cluster.launch(0);
    cluster.wait_ready(0);

    // No live key of this backup shows that the indices have jumped.
    let [full, listed] = ["full", "listed"].map(|name| cluster.dir.path().join(name));
    std::fs::write(&full, get(&format!("{}/v2/admin/backup", cluster.admin_url(0))).body).unwrap();
    let run = |words: &[&str], target: &Cluster, file| {
        let mut command = Command::new(program("gryadkactl"));
        let output =
            command.args(words).args(["--etcd", &target.host(0)]).arg(file).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    run(&["backup"], &cluster, &listed);
    let recovered = lost.map(|(key, lost)| {
        assert!(next_index(&cluster, 0, key) > lost, "{key}");
        (key, (0..9).map(|_| next_index(&cluster, 0, key)).max().unwrap())
    });
    for backup in [&full, &listed] {
        let restored = Cluster::start(protocol, 1);
        run(&["restore"], &restored, backup);
        for (key, recovered) in recovered {
            assert!(next_index(&restored, 0, key) > recovered, "{key} of {backup:?}");
        }
    }
    run(&["restore", "--merge=keep", "--bump-index=5000"], &cluster, &full);
    assert!(next_index(&cluster, 0, "known") > 1_000_005_000, "also in the same cluster");

    for (route, body, status) in [
        ("index-floor", r#"{"index":18446744073709551615}"#, 409),
        ("index-floor", r#"{"index":1,"force":true}"#, 400),
        ("upgrade", r#"{"featureLevel":1}"#, 409),
        ("upgrade", r#"{"featureLevel":99}"#, 409),
    ] {
        let url = format!("{}/v2/admin/{route}", cluster.url(0));
        let response = request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap();
        assert_eq!(response.status, status, "{body}");
    }
}

fn run_ctl(cluster: &Cluster, words: &str, file: &Path) {
    let mut command = Command::new(program("gryadkactl"));
    command.args([words, "--etcd", &cluster.host(0)]).arg(file).env("GRYADKA_TIMEOUT", "2m");
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn a_repeated_restore_or_recovery_repeats_no_index(protocol: Protocol) {
    let mut issued = 0;
    let mut issue = |cluster: &Cluster| {
        let indices = [(); 5].map(|()| next_index(cluster, 0, "lock"));
        assert!(indices[0] > issued, "{indices:?} after {issued}");
        // Release 0.9.0 can still run the cluster.
        assert!(protocol == Protocol::Raft || indices[4] < 1 << 39);
        issued = indices[4];
    };
    let mut cluster = Cluster::start(protocol, 1);
    let [first, second, data, copy] =
        ["first", "second", "data", "copy"].map(|name| cluster.dir.path().join(name));
    issue(&cluster);
    run_ctl(&cluster, "backup", &first);
    cluster.kill(0);
    std::fs::rename(&data, &copy).unwrap();
    for _ in 0..2 {
        assert!(Command::new("cp").arg("-a").args([&copy, &data]).status().unwrap().success());
        // The first recovery is never applied.
        (0..2).for_each(|_| assert!(recover(&cluster, &["--yes-i-lose"]).status.success()));
        cluster.launch(0);
        cluster.wait_ready(0);
        issue(&cluster);
        run_ctl(&cluster, "backup", &second);
        cluster.kill(0);
        std::fs::remove_dir_all(&data).unwrap();
    }
    for file in [&first, &first, &second, &second, &first] {
        let restored = Cluster::start(protocol, 1);
        run_ctl(&restored, "restore", file);
        issue(&restored);
    }
}

#[test]
fn caspaxos_continues_above_the_indices_of_a_recovered_raft_cluster() {
    let mut raft = Cluster::start(Protocol::Raft, 1);
    next_index(&raft, 0, "lock");
    raft.kill(0);
    assert!(recover(&raft, &["--yes-i-lose"]).status.success());
    raft.launch(0);
    raft.wait_ready(0);
    let file = raft.dir.path().join("saved");
    run_ctl(&raft, "backup", &file);
    let mut issued = next_index(&raft, 0, "lock");
    for _ in 0..2 {
        let caspaxos = Cluster::start(Protocol::Caspaxos, 1);
        run_ctl(&caspaxos, "restore", &file);
        let index = next_index(&caspaxos, 0, "lock");
        assert!(index > issued, "{index} after {issued}");
        issued = index;
    }
}

/// Calls the v3 gateway until the outcome is known.
fn call_v3(cluster: &Cluster, node: usize, method: &str, body: Value) -> Value {
    let (url, body) = (format!("{}/v3/{method}", cluster.url(node)), body.to_string());
    let mut result = Value::Null;
    wait_until(method, || {
        let response = request("POST", &url, Some(("application/json", body.as_bytes()))).unwrap();
        result = response.json();
        response.status < 500
    });
    result
}

#[test]
fn v3_data_survives_and_revisions_never_go_back() {
    let revision = |response: &Value| -> u64 {
        response["header"]["revision"].as_str().expect("a header").parse().unwrap()
    };
    // Any four letters are base64.
    let put = |cluster: &Cluster, node, key| {
        revision(&call_v3(
            cluster,
            node,
            "kv/put",
            json!({ "key": key, "value": "data", "lease": 7 }),
        ))
    };
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    call_v3(&cluster, 0, "lease/grant", json!({ "ID": 7, "TTL": 3600 }));
    put(&cluster, 0, "kept");
    let before = call_v3(&cluster, 0, "kv/range", json!({ "key": "kept" }));
    cluster.stop(0);
    let lost = (0..5).map(|_| put(&cluster, 1, "lost")).max().unwrap();
    (1..3).for_each(|node| cluster.kill(node));
    assert!(recover(&cluster, &["--yes-i-lose"]).status.success());
    cluster.launch(0);
    wait_until("it listens", || cluster.ask(0, "/version").is_some());

    // Not even the first local read may show an old revision.
    let after = call_v3(&cluster, 0, "kv/range", json!({ "key": "kept", "serializable": true }));
    assert!(revision(&after) > lost, "{after}");
    assert_eq!((&after["kvs"], &after["kvs"][0]["value"]), (&before["kvs"], &json!("data")));
    // Clients that cached a lost revision must list again.
    let stale = call_v3(&cluster, 0, "kv/range", json!({ "key": "lost", "revision": lost }));
    assert!(stale.to_string().contains("compacted"), "{stale}");
    assert!(put(&cluster, 0, "next") > revision(&after));
    call_v3(&cluster, 0, "lease/revoke", json!({ "ID": 7 }));
    let revoked = call_v3(&cluster, 0, "kv/range", json!({ "key": "kept" }));
    assert!(revision(&revoked) > lost && revoked["kvs"].is_null(), "{revoked}");
}

#[test]
fn a_replica_serves_stale_reads_only_once_it_has_caught_up() {
    let mut cluster = Cluster::start(Protocol::Raft, 3);
    let paths = ["k?consistency=stale", "v2/keys/k?quorum=false", "v2/keys/?quorum=false"];
    let urls = paths.map(|path| format!("{}/{path}", cluster.url(0)));
    let statuses = || urls.each_ref().map(|url| get(url).status);
    write(&format!("{}/k", cluster.url(0)), b"v");
    wait_until("the node has it", || statuses() == [200; 3]);
    (1..3).for_each(|node| cluster.kill(node));
    assert_eq!(statuses(), [200; 3]);
    // Now it cannot know whether its data is still that of the cluster.
    cluster.stop(0);
    cluster.launch(0);
    wait_until("it listens", || cluster.ask(0, "/version").is_some());
    assert_eq!(urls.each_ref().map(|url| get_once(url).status), [503; 3]);
}

/// Nobody should make one (docs/etcd/backup.md), and somebody will.
#[test]
fn a_copy_of_the_data_of_a_running_node_is_whole_or_refused() {
    let mut cluster = Cluster::start(Protocol::Caspaxos, 1);
    let mut load = wrk(&cluster, 0, "600s", 20_000);
    let copies = tempfile::tempdir().unwrap();
    let (mut whole, mut refused) = (0, 0);
    for round in 0..rounds(4, 100) {
        let marker = format!("round {round}");
        write(&format!("{}/marker", cluster.url(0)), marker.as_bytes());
        let copy = copies.path().join(round.to_string());
        let mut cp = Command::new("cp");
        // What is removed meanwhile is missing, and cp says so.
        cp.arg("-r").arg(cluster.dir.path().join("data/p1/store")).arg(&copy);
        cp.output().expect("it runs");
        let log = |words: &[&str]| {
            let mut command = Command::new(program("gryadkactl"));
            command.arg("log").arg(words[0]).arg(&copy).args(&words[1..]).output().unwrap()
        };
        let verified = log(&["verify"]);
        if verified.status.success() {
            let found = log(&["dump", "--key", "marker"]);
            let found = String::from_utf8_lossy(&found.stdout).into_owned();
            assert!(found.contains(&marker), "{found}");
            whole += 1;
        } else {
            let why = String::from_utf8_lossy(&verified.stderr);
            assert!(verified.status.code() == Some(1) && !why.contains("panicked"), "{why}");
            refused += 1;
        }
        std::fs::remove_dir_all(copy).unwrap();
    }
    println!("{whole} copies were whole, {refused} were refused");
    load.kill();
    cluster.stop(0);
    let mut verify = Command::new(program("gryadkactl"));
    verify.args(["log", "verify"]).arg(cluster.dir.path().join("data/p1/store"));
    assert!(verify.status().expect("it runs").success(), "what was copied is whole");
}
