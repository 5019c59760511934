//! Clusters of release 900dea8 that are not migrated yet, or were not idle when they stopped.

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;

use caspaxos::{Ballot, Incarnation, RegisterValue};
use kv::Record;
use redis::{Commands, Connection};
use serde_json::json;
use storage::encode_behind;

use super::fixture::{Fixture, OLDEST, index, isolated, releases};
use crate::support::{get, wait_until};

const MIGRATE: &str = "gryadka-migrate --cluster-id 00000000000000ab";
const STANDING: &str = "gryadka:{stored}:standing";

fn oldest(kind: &str) -> Fixture {
    Fixture::unpack(&releases().join(OLDEST), kind)
}

fn assert_needs_migration(fixture: &Fixture, line: &str) -> String {
    let output = fixture.run(line, 2);
    assert!(output.contains("`gryadka-migrate --cluster-id ID "), "{line}: {output}");
    assert!(!["wipe", "remove", "flush"].iter().any(|word| output.contains(word)), "{output}");
    output
}

/// Truncates a journal, which leaves the store as a crash at that earlier time would have.
fn crash_earlier(fixture: &Fixture, data_dir: &str, kept_bytes: impl Fn(usize) -> usize) {
    let (path, mut journal) = (fixture.path(data_dir).join("store/0.jnl"), Vec::new());
    fs::File::open(&path).unwrap().take(1 << 20).read_to_end(&mut journal).unwrap();
    let end = journal.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    fs::write(path, &journal[..kept_bytes(end)]).unwrap();
}

#[test]
fn nodes_and_check_print_the_migration_command() {
    isolated(|| {
        for kind in ["caspaxos", "raft", "redis"] {
            let mut fixture = oldest(kind);
            fixture.start_redis();
            assert_needs_migration(&fixture, "gryadka deployment/n1.json");
            assert_needs_migration(&fixture, "gryadkactl check deployment/n1.json");
            assert_needs_migration(&fixture, "gryadkactl check cluster.json");
        }
        let fixture = oldest("raftkvd");
        assert_needs_migration(&fixture, "raftkvd --id 1");
        assert_needs_migration(&fixture, "gryadkactl log verify raftkvd-1/store");
        // Interrupted between the two renames.
        fs::create_dir(fixture.path("raftkvd-1/store.migrating")).unwrap();
        fs::rename(fixture.path("raftkvd-1/store"), fixture.path("raftkvd-1/store.900dea8"))
            .unwrap();
        assert!(assert_needs_migration(&fixture, "raftkvd --id 1").contains("incomplete"));
    });
}

#[test]
fn a_node_does_not_start_empty_while_its_old_default_directory_holds_data() {
    isolated(|| {
        let fixture = oldest("caspaxos");
        let proposer =
            json!({ "port": 23101, "acceptors": ["a1"], "quorum": { "read": 1, "write": 1 } });
        let acceptor = json!({ "node": "n1", "storage": { "embedded": {} } });
        let file = json!({ "cluster": "stored", "proposers": { "n1": proposer }, "acceptors": { "a1": acceptor } });
        fs::write(fixture.path("implied.json"), file.to_string()).unwrap();
        fixture.run("gryadkactl deploy implied.json --out implied", 0);
        let output = assert_needs_migration(&fixture, "gryadka implied/n1.json");
        assert!(output.contains("mv data/n1/* data/stored/n1"), "{output}");
        fixture.run(&format!("{MIGRATE} data/n1"), 0);
        assert_needs_migration(&fixture, "gryadka implied/n1.json");
        fs::create_dir(fixture.path("data/stored")).unwrap();
        fs::rename(fixture.path("data/n1"), fixture.path("data/stored/n1")).unwrap();
        fixture.run("gryadkactl check implied/n1.json", 0);
    });
}

#[test]
fn replicas_catch_up_and_apply_what_was_only_in_the_raft_log() {
    isolated(|| {
        let mut fixture = oldest("raft");
        // The final write of each journal applies the last entry. n3 needs a snapshot.
        crash_earlier(&fixture, "data/n1", |end| end - 1);
        crash_earlier(&fixture, "data/n2", |end| end - 1);
        crash_earlier(&fixture, "data/n3", |end| end / 2);
        assert_eq!(fixture.migrate("raft").matches("incomplete final write").count(), 3);
        fixture.start_nodes();
        fixture.check();
        let hash = |port| get(&format!("http://127.0.0.1:{port}/raft/hash")).json()["hash"].clone();
        wait_until("the states are equal", || {
            let [one, two, three] = [23321, 23322, 23323].map(hash);
            !one.is_null() && one == two && two == three
        });
        let snapshot = "data/n1-snap/0000000000000002-00000000000000ef.snap";
        assert!(fixture.path(snapshot).exists());
    });
}

#[test]
fn a_lagging_acceptor_hides_no_write_and_membership_can_change() {
    isolated(|| {
        let mut fixture = oldest("caspaxos");
        crash_earlier(&fixture, "data/n3", |end| end * 9 / 10);
        // Without deployment files, as for nodes that run no proposer.
        fixture.run(&format!("{MIGRATE} data/n1 data/n2 data/n3"), 0);
        fixture.start_nodes();
        fixture.run("gryadkactl acceptors shrink --cluster cluster.json a1", 0);
        fixture.check();
    });
}

fn redis(port: u16) -> Connection {
    redis::Client::open(("127.0.0.1", port)).unwrap().get_connection().unwrap()
}

/// All hashes and sorted sets of a cluster, by the rest of their names.
fn contents(server: &mut Connection, cluster: &str) -> BTreeMap<String, BTreeMap<String, Vec<u8>>> {
    let prefix = format!("gryadka:{{{cluster}}}:");
    let keys: Vec<String> = server.keys(format!("{prefix}*")).unwrap();
    let read = |key: String| match &key[prefix.len()..] {
        name @ ("index" | "dead") => (name.into(), server.zrange_withscores(&key, 0, -1).unwrap()),
        name => (name.into(), server.hgetall(&key).unwrap()),
    };
    keys.into_iter().map(read).collect()
}

/// Stores what 900dea8 did after membership changes and a collection of tombstones.
fn add_history(fixture: &Fixture, floor: u64) {
    let quorum = json!({ "acceptors": ["a1", "a2", "a3"], "size": 2 });
    let place =
        |port| json!({ "Redis": { "host": "127.0.0.1", "port": port, "is_transient": false } });
    let places = json!({ "a1": place(23211), "a2": place(23212), "a3": place(23213) });
    let text =
        json!({ "epoch": 5, "prepare": quorum, "accept": quorum, "held": [], "places": places });
    let text = text.to_string();
    fs::create_dir_all(fixture.path("data/n1")).unwrap();
    fs::write(fixture.path("data/n1/configuration.json"), &text).unwrap();
    let record = Record { value: Some(text.clone().into()), created_index: 1, modified_index: 4 };
    let value = encode_behind(2, &RegisterValue { record, ..RegisterValue::default() }, 0);
    let ballot =
        Ballot { counter: 9, proposer: "p1".parse().unwrap(), incarnation: Incarnation(1) };
    let mut writes = redis::pipe();
    for (field, number) in [("epoch", 5), ("configuration_epoch", 5), ("age", 3), ("index", floor)]
    {
        writes.hset(STANDING, field, format!("{number:020}"));
    }
    writes.hset(STANDING, "enrolled", "1").hset(STANDING, "configuration", text);
    let register = "gryadka:{stored}:r:\0configuration";
    for field in ["promise", "accepted"] {
        writes.hset(register, field, ballot.to_sortable());
    }
    writes.hset(register, "value", value).zadd("gryadka:{stored}:index", "\0configuration", 0);
    (23211..=23213).for_each(|port| writes.exec(&mut redis(port)).unwrap());
}

#[test]
fn redis_resumes_and_keeps_old_data_membership_and_collected_indices() {
    isolated(|| {
        let (mut fixture, floor) = (oldest("redis"), 7000);
        fixture.start_redis();
        add_history(&fixture, floor);
        assert_needs_migration(&fixture, "gryadka deployment/n1.json");
        let mut server = redis(23211);
        let before = contents(&mut server, "stored");

        // A corrupt value stops the migration after several transactions.
        let (key, migrate) = ("gryadka:{stored}:r:text/150", format!("{MIGRATE} cluster.json"));
        let () = server.hset(key, "value", b"\x02\xff").unwrap();
        assert!(fixture.run(&migrate, 1).contains("text/150"));
        assert!(contents(&mut server, "stored-900dea8").len() > 100);
        assert_needs_migration(&fixture, "gryadkactl check cluster.json");
        let () = server.hset(key, "value", &before["r:text/150"]["value"]).unwrap();
        fixture.run(&migrate, 0);
        fixture.run("gryadkactl check cluster.json", 0);
        fixture.run("gryadka-migrate --cluster-id 00000000000000cd deployment/n2.json", 1);

        fixture.start_nodes();
        fixture.run(&migrate, 0);
        fixture.run("gryadkactl acceptors shrink --cluster cluster.json a3", 0);
        fixture.check();
        assert!(index("PUT", &fixture.urls()[1], "collected", "?value=again") > floor);
        assert!(contents(&mut server, "stored-900dea8") == before, "the old data changed");
    });
}
