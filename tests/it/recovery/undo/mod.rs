//! Undo: merges, the times of revisions, `v3 history`, `v3 revert`, and archives.

mod archive;
mod audit;
mod campaign;
mod compact;
mod copies;
mod deleted_keys;
mod emptied;
mod gate;
mod histories;
mod increments;
mod killed_rescues;
mod merge;
mod packs;
mod recovery;
mod revert;

use std::process::Command;
use std::time::{Duration, SystemTime};

use client::v3::{Client, Status, Unary, prefix_range};
use etcd_proto::{KeyValue, PutRequest, RangeRequest};

use crate::support::{Cluster, Process, TIMEOUT, program, start, wait_until};

/// `gryadkactl` in the cluster's directory. A `+` in the line stands for a space within a word.
fn command(cluster: &Cluster, line: &str) -> Command {
    let mut command = Command::new(program("gryadkactl"));
    command.args(line.split(' ').map(|word| word.replace('+', " "))).current_dir(&cluster.dir);
    command.env("GRYADKA_ENDPOINTS", cluster.urls().join(",")).env("GRYADKA_TIMEOUT", "2m");
    command.env("TZ", "UTC").env("XDG_STATE_HOME", cluster.dir.path());
    command.env("TMPDIR", cluster.dir.path());
    command
}

/// Checks the exit code, and returns standard output and standard error.
fn exits(cluster: &Cluster, line: &str, code: i32) -> String {
    let output = command(cluster, line).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {text}");
    crate::support::without_cluster_name(&text)
}

fn run(cluster: &Cluster, line: &str) -> String {
    exits(cluster, line, 0)
}

fn has(text: &str, part: &str) {
    assert!(text.contains(part), "{part:?} is not in:\n{text}");
}

fn try_call<Q: Unary>(url: &str, request: Q, timeout: Duration) -> Result<Q::Response, Status> {
    let call = async { Client::connect(url).await?.with_timeout(timeout).call(request).await };
    actix::System::new().block_on(call)
}

fn call<Q: Unary>(cluster: &Cluster, request: Q) -> Q::Response {
    try_call(&cluster.url(0), request, TIMEOUT).unwrap()
}

/// Makes a request about a user through the JSON gateway.
fn on_user(cluster: &Cluster, action: &str, name: &str) -> serde_json::Value {
    let url = format!("{}/v3/auth/user/{action}", cluster.url(0));
    let body = serde_json::json!({ "name": name }).to_string();
    crate::support::request_with("POST", &url, &[], Some(("application/json", body.as_bytes())))
        .unwrap()
        .json()
}

/// Returns the revision.
fn put(cluster: &Cluster, key: &str, value: &str, lease: i64) -> i64 {
    let (key, value) = (key.to_owned().into(), value.to_owned().into());
    call(cluster, PutRequest { key, value, lease, ..Default::default() }).header.unwrap().revision
}

fn all_keys(revision: i64) -> RangeRequest {
    let (key, range_end) = prefix_range("");
    RangeRequest { key, range_end, revision, ..Default::default() }
}

fn keys(cluster: &Cluster, revision: i64) -> Vec<KeyValue> {
    call(cluster, all_keys(revision)).kvs
}

/// All keys as `KEY=VALUE`.
fn contents(cluster: &Cluster) -> String {
    let pair = |it: &KeyValue| format!("{}={}", it.key.escape_ascii(), it.value.escape_ascii());
    Vec::from_iter(keys(cluster, 0).iter().map(pair)).join(" ")
}

/// A time after all earlier writes, and before the times of all later ones.
fn time_between_writes() -> String {
    let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
    std::thread::sleep(Duration::from_millis(300));
    time
}

fn follow(cluster: &Cluster, options: &str) -> Process {
    let line = format!("backup --follow archive {options}");
    start(command(cluster, line.trim_end()), &cluster.dir.path().join("follower.log"))
}

/// Waits until the archive's newest period reaches a revision, and returns the periods and gaps.
fn wait_for_archive(cluster: &Cluster, revision: i64) -> String {
    let mut periods = String::new();
    wait_until("the archive has the revision", || {
        std::thread::sleep(Duration::from_millis(200));
        let output = command(cluster, "backup --verify archive").output().unwrap();
        periods = String::from_utf8(output.stdout).unwrap();
        periods.lines().last().is_some_and(|it| it.contains(&format!(" to {revision}, from")))
    });
    periods
}
