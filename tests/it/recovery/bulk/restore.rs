//! An unfinished restore holds clients off until it is completed or aborted.

use serde_json::json;
use xxhash_rust::xxh3::xxh3_64;

use super::runs::{ask, start_run};
use super::{JSON, exits, run};
use crate::support::{Cluster, Protocol, get, request, wait_until};

const FIRST: &str = "{\"key\":\"a\",\"value\":\"1\"}\n";
const SECOND: &str = "{\"key\":\"lock\",\"value\":\"saved\"}\n";
const UNFINISHED: &str = "a restore is unfinished";

/// Returns the status of a request below `/v2/admin/restore`. All are safe to repeat.
fn post(cluster: &Cluster, path: &str, body: &str) -> u16 {
    ask("POST", &format!("{}/v2/admin/restore{path}", cluster.url(0)), Some(body)).status
}

/// The ID under which `gryadkactl restore` writes these lines.
fn id_of(lines: &str) -> u32 {
    xxh3_64(lines.as_bytes()) as u32 ^ 0x5555_5555
}

/// Does what `gryadkactl restore` does until it is killed after its first batch. Returns the URL
/// for its batches.
fn begin(cluster: &Cluster, backup: u32) -> String {
    let batches = start_run(&cluster.url(0), Some(backup));
    assert_eq!(ask("POST", &batches, Some(FIRST)).status, 200);
    batches
}

/// The same until it is killed while it checks that no client wrote before the hold.
fn begin_check(cluster: &Cluster, lines: &str) {
    start_run(&cluster.url(0), Some(id_of(lines) - 1));
}

fn assert_held(url: &str) {
    wait_until("the node reports the restore", || {
        let ready = request("GET", &format!("{url}/readyz"), None);
        assert!(!ready.as_ref().is_ok_and(|it| it.status == 200));
        ready.is_ok_and(|it| it.status == 503 && it.text().contains(UNFINISHED))
    });
    for (method, path, body, status) in [
        ("GET", "/a?consistency=stale", None, 503),
        ("PUT", "/lock", Some("second"), 503),
        ("GET", "/v2/keys/", None, 503),
        ("GET", "/v2/keys/a?wait=true", None, 503),
        ("DELETE", "/v2/keys/a", None, 503),
        ("GET", "/v2/admin/backup", None, 503),
        ("POST", "/change", Some(r#"{"name":"read","key":"a"}"#), 400),
    ] {
        let response =
            request(method, &format!("{url}{path}"), body.map(|it| (JSON, it.as_bytes()))).unwrap();
        assert_eq!(response.status, status, "{method} {path}: {}", response.text());
    }
}

fn clients_wait_for_a_restore(mut cluster: Cluster) {
    exits(&cluster, "restore --lines -", &format!("{FIRST}{{\n"), 2);
    cluster.stop(2);
    begin(&cluster, id_of(&[FIRST, SECOND].concat()));
    // One node has missed its start, and another must remember it.
    cluster.launch(2);
    cluster.kill(0);
    cluster.launch(0);
    cluster.urls().iter().for_each(|url| assert_held(url));
    assert!(exits(&cluster, "status", "", 1).contains(UNFINISHED));
    assert!(exits(&cluster, "restore --lines - --merge keep", FIRST, 3).contains("another backup"));

    let with_blank_lines = format!("\n{FIRST}  \n{SECOND}\n");
    assert_eq!(
        exits(&cluster, "restore --lines /dev/stdin", &with_blank_lines, 0),
        "2 keys written\n"
    );
    for url in cluster.urls() {
        assert_eq!(get(&format!("{url}/lock")).text(), "saved");
    }
    let mark = get(&format!("{}/v2/admin/restore", cluster.url(0))).json()["mark"].take();
    let start = json!({ "run": { "start": { "after": mark, "backup": 7 } } });
    assert_eq!(post(&cluster, "", &start.to_string()), 409, "it is not empty");
    assert_eq!(post(&cluster, &format!("/keys?keep=false&run={mark}"), &FIRST.repeat(1025)), 400);
    assert_eq!(post(&cluster, "/keys?keep=false", FIRST), 400, "a batch must name its run");
    let reserved = r#"{"key":"\u0000configuration","value":""}"#;
    assert!(exits(&cluster, "restore --lines - --merge replace", reserved, 1).contains("reserved"));

    run(&cluster, "del / --recursive --yes");
    let batches = begin(&cluster, 7);
    assert!(run(&cluster, "abort-restore").contains("is aborted"));
    assert_eq!(ask("POST", &batches, Some(SECOND)).status, 409);
    assert_eq!(run(&cluster, "ls"), "a\n");

    run(&cluster, "del a");
    begin_check(&cluster, SECOND);
    assert_eq!(exits(&cluster, "restore --lines -", SECOND, 0), "1 keys written\n");
}

#[test]
fn clients_wait_for_a_restore_on_caspaxos() {
    clients_wait_for_a_restore(Cluster::start(Protocol::Caspaxos, 3));
}

#[test]
fn clients_wait_for_a_restore_on_raft() {
    // With so short a log, the member that missed the start catches up by a snapshot.
    clients_wait_for_a_restore(Cluster::replicas(
        json!({ "snapshot_entries": 1, "keep_entries": 0 }),
    ));
}

/// Empty directories fill pages as tombstones do on CASPaxos, but by size instead of time.
#[test]
fn the_search_for_a_key_continues_across_requests() {
    let cluster = Cluster::start(Protocol::Raft, 1);
    // Each byte below the slash costs a lookup per directory; the others need escaping too.
    let name = format!("a &+%{}", ":;=?@".repeat(179));
    let directory =
        |number| format!("{}\n", json!({ "key": format!("{name}{number}"), "dir": true }));
    let directories: String = (0..1500).map(directory).collect();
    exits(&cluster, "restore --lines -", &directories, 0);
    run(&cluster, "put lock live");

    let first = get(&format!("{}/v2/admin/restore", cluster.url(0))).json();
    assert!(first["empty"] == true && first["next"].is_string(), "{first}");
    assert_eq!(get(&format!("{}/v2/admin/restore?afer=a", cluster.url(0))).status, 400);
    assert!(exits(&cluster, "restore --lines -", SECOND, 3).contains("not empty"));

    // A client's write beyond the first page must survive a restore that is run again.
    begin_check(&cluster, SECOND);
    assert!(exits(&cluster, "restore --lines -", SECOND, 3).contains("no longer empty"));
    assert_eq!(run(&cluster, "get lock"), "live\n");

    run(&cluster, "del lock");
    assert_eq!(exits(&cluster, "restore --lines -", SECOND, 0), "1 keys written\n");
    assert_eq!(run(&cluster, "get lock"), "saved\n");
}
