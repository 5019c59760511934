//! Deleted keys crowd two acceptors while the third is away.

use std::process::Command;

use serde_json::{Value, json};

use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, form_request, get, move_to_redis, own_address, program, put,
    repeat_until, wait_for_value, wait_until,
};

const REDIS_PORT: u16 = 6379;

fn file(address: &str) -> Value {
    crate::support::deadlines::lengthen();
    let mut file = file_at(address, Protocol::Caspaxos, 3);
    file["collection"] = json!({ "interval_ms": 100, "retain_ms": 1000, "pause_ms": 1 });
    file["redis_order"] = "key".into();
    file["nodes"]["p1"]["listen"]["redis"] = format!("{address}:{REDIS_PORT}").into();
    file
}

fn start(file: &Value, address: String, self_repair: bool) -> Cluster {
    let command = || {
        let mut command = Command::new(program("gryadka"));
        command.env("GRYADKA_MEMORY_LIMIT_BYTES", (112 << 20).to_string());
        command.env("GRYADKA_SELF_REPAIR", self_repair.to_string());
        command
    };
    let cluster = Cluster::with_command(Protocol::Caspaxos, file, address, command).started();
    std::fs::write(cluster.dir.path().join("cluster.json"), file.to_string()).unwrap();
    for key in ["kept", "deleted"] {
        wait_until(key, || put(&format!("{}/{key}", cluster.url(2)), b"v").status == 204);
    }
    cluster
}

/// Writes keys with long names that expire at once, until `is_enough` says so of a batch's errors.
fn flood(cluster: &Cluster, mut is_enough: impl FnMut(&str) -> bool) {
    let url = format!("redis://{}:{REDIS_PORT}", cluster.address);
    let client = ::redis::Client::open(url).unwrap();
    repeat_until("the flood has its effect", 300, || {
        // A node closes its connections if it hears no quorum for a while, as on a busy machine.
        let mut connection = crate::api::redis::open(&client);
        let mut batch = ::redis::pipe();
        for _ in 0..100 {
            let key = format!("{}{}", rand::random::<u64>(), "x".repeat(3800));
            batch.cmd("SET").arg(key).arg(&["1", "PX", "1"]);
        }
        is_enough(&batch.exec(&mut connection).err().map_or_default(|error| error.to_string()))
    });
}

fn configuration(cluster: &Cluster) -> Value {
    get(&format!("{}/configuration", cluster.admin_url(0))).json()
}

fn wait_until_collected(cluster: &Cluster) {
    // A readiness probe may leave a register under a reserved name, which is never collected.
    let is_clean = |id: &str| {
        let page =
            get(&format!("{}/acceptors/{id}/keys?deleted=true", cluster.admin_url(0))).json();
        let is_reserved = |it: &Value| it["key"].as_str().unwrap().starts_with('\0');
        page["keys"].as_array().is_some_and(|keys| keys.iter().all(is_reserved))
    };
    wait_until("the tombstones are gone", || is_clean("a1") && is_clean("a2"));
}

/// Deletes a key that the absent acceptor holds, and has the others collect it.
fn retire(cluster: &Cluster) {
    let url = format!("{}/v2/keys/deleted", cluster.url(0));
    wait_until("it is deleted", || form_request("DELETE", &url, "").status == 404);
    flood(cluster, |_| configuration(cluster)["repairing"] == "a3");
    wait_until_collected(cluster);
}

fn wait_until_refilled(cluster: &Cluster) {
    wait_until("the acceptor counts again", || configuration(cluster)["repairing"].is_null());
    assert_eq!(configuration(cluster)["prepare"]["nodes"].as_array().unwrap().len(), 3);
}

fn assert_keys_are_right(cluster: &Cluster) {
    let status = |key| get(&format!("{}/{key}", cluster.url(2))).status;
    wait_for_value([200, 404], || ["kept", "deleted"].map(status));
}

fn gryadkactl(cluster: &Cluster, words: &str) -> String {
    let mut command = Command::new(program("gryadkactl"));
    command.args(words.split(' ')).args(["--cluster", "cluster.json"]);
    let output = command.current_dir(cluster.dir.path()).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn the_others_collect_and_refill_it_when_it_returns() {
    let address = own_address();
    let mut cluster = start(&file(&address), address, true);
    cluster.kill(2);
    retire(&cluster);
    wait_until("status says what is missing", || {
        gryadkactl(&cluster, "status").contains("`gryadkactl acceptors shrink a3`")
    });
    let redundancy = || cluster.ask(0, "/debug/redundancy").unwrap();
    wait_for_value(json!(0), || redundancy()["faultTolerance"].clone());
    assert_eq!(redundancy()["members"]["a3"]["serving"], false);

    cluster.launch(2);
    wait_until_refilled(&cluster);
    cluster.wait_ready(2);
    cluster.kill(1);
    assert_keys_are_right(&cluster);
}

#[test]
fn acceptors_in_redis_do_the_same() {
    let address = own_address();
    let mut servers =
        [6381, 6382, 6383].map(|port| RedisServer::at(&address, port, &["--maxmemory", "32mb"]));
    let mut file = file(&address);
    move_to_redis(&mut file, &address, 6381);
    let cluster = start(&file, address, true);
    servers[2].kill();
    retire(&cluster);
    servers[2].restart();
    wait_until_refilled(&cluster);
    servers[1].kill();
    assert_keys_are_right(&cluster);
}

#[test]
fn a_full_redis_acceptor_takes_the_keys_that_it_lacks() {
    const BALLAST_BYTES: usize = 40 << 20;
    let address = own_address();
    let mut servers = [6381, 6382, 6383].map(|port| RedisServer::at(&address, port, &[]));
    let mut file = file(&address);
    move_to_redis(&mut file, &address, 6381);
    let cluster = start(&file, address, true);
    servers[1].kill();
    wait_until("a2 misses a key", || put(&format!("{}/new", cluster.url(0)), b"v").status == 204);
    servers[1].restart();
    servers[2].kill();
    let url = format!("{}/v2/keys/deleted", cluster.url(0));
    wait_until("it is deleted", || form_request("DELETE", &url, "").status == 404);

    // The server's own overhead takes it a little beyond the limit.
    servers[1].command(&format!("SETRANGE ballast {} x", BALLAST_BYTES - 64));
    servers[1].command(&format!("CONFIG SET maxmemory {BALLAST_BYTES}"));
    wait_until("a3 is retired", || configuration(&cluster)["repairing"] == "a3");
    wait_until("the rescan ends", || configuration(&cluster)["settled"] == true);
}

#[test]
fn an_operator_can_give_up_the_retired_acceptor() {
    let address = own_address();
    let mut cluster = start(&file(&address), address, true);
    cluster.kill(2);
    retire(&cluster);
    let shown = gryadkactl(&cluster, "acceptors shrink a3");
    assert!(shown.contains("a3 is removed") && shown.contains("done: a1,a2 "), "{shown}");
    assert_eq!(configuration(&cluster)["repairing"], Value::Null);
}

#[test]
fn without_self_repair_the_messages_name_the_cause_and_the_remedy() {
    let address = own_address();
    let mut cluster = start(&file(&address), address, false);
    cluster.kill(2);
    let explains = |text: &str| {
        text.contains("acceptor a3 does not answer, and self-repair is off")
            && text.contains("`gryadkactl acceptors shrink`")
    };
    flood(&cluster, explains);
    wait_until("status says the same", || explains(&gryadkactl(&cluster, "status")));
    let mut status = Command::new(program("gryadkactl"));
    status.args(["status", "--endpoints", &cluster.url(0)]);
    wait_until("also through a client address", || {
        explains(&String::from_utf8(status.output().unwrap().stdout).unwrap())
    });
    assert_eq!(configuration(&cluster)["configVersion"], 1);

    let shown = gryadkactl(&cluster, "acceptors shrink a3");
    assert!(shown.contains("done: a1,a2 "), "{shown}");
    wait_until_collected(&cluster);
    flood(&cluster, str::is_empty);
}
