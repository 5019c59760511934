//! Routes, JSON fields, metrics and JSON output of earlier releases.
//!
//! Each line of `http/*.jsonl` is a request and the shape of the responses that f643916, ac5bc9ee,
//! 4fb07ad4 and 0.7.0 to 0.9.0 gave. A response may gain parts, but must not lose any. To add the
//! shapes of another release, set `GRYADKA_RECORD_FROM` to a directory with its binaries. Then remove
//! the new parts that depend on the machine. A field that only a fault brings out belongs in a fixture
//! whose test causes that fault.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use gryadka::perseus::cluster::ends_with_stdin;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::recovery::self_repair::{corrupt, data, wait_for_records};
use crate::support::{
    Answer, Cluster, FORM, Protocol, TIMEOUT, file_at, get, own_address, program, put, request,
    wait_until, write,
};

on_both_protocols! {
    released_routes_and_fields_remain
    released_metrics_and_peer_fields_remain
    released_tool_output_and_audit_fields_remain
    request_forms_of_900dea8_are_accepted
    every_earlier_upgrade_can_be_finished_again
}

/// The status, header names, JSON fields with their types, and metrics with their labels.
type Shape = BTreeSet<String>;

#[derive(Serialize, Deserialize)]
struct Exchange {
    /// `LISTENER METHOD PATH [BODY]`, `gryadkactl ARGUMENTS`, or `audit log`. `HOST` stands for the
    /// address of the cluster.
    request: String,
    response: Shape,
}

fn recording_from() -> Option<PathBuf> {
    std::env::var_os("GRYADKA_RECORD_FROM").map(PathBuf::from)
}

/// The program to record or to check.
fn subject(name: &str) -> PathBuf {
    recording_from().map_or_else(|| program(name), |dir| dir.join(name))
}

fn start(protocol: Protocol, count: usize) -> Cluster {
    start_with(protocol, count, |_| {})
}

fn start_with(protocol: Protocol, count: usize, change: impl FnOnce(&mut Value)) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, count);
    change(&mut file);
    (1..=count).for_each(|i| file["nodes"][format!("p{i}")]["chaos"] = true.into());
    let command = || {
        let mut command = Command::new(subject("gryadka"));
        command.env("GRYADKA_AUDIT_LOG", "audit.log");
        command
    };
    Cluster::with_command(protocol, &file, address, command).started()
}

fn send(cluster: &Cluster, node: usize, line: &str) -> Answer {
    let base = if line.starts_with("admin") { cluster.admin_url(node) } else { cluster.url(node) };
    send_to(&base, &line.replace("HOST", &cluster.address))
}

fn send_to(base: &str, line: &str) -> Answer {
    let words: Vec<&str> = line.splitn(4, ' ').collect();
    let content_type = |body: &str| if body.starts_with('{') { "application/json" } else { FORM };
    let body = words.get(3).map(|body| (content_type(body), body.as_bytes()));
    request(words[1], &format!("{base}{}", words[2]), body).unwrap()
}

fn shape(answer: &Answer) -> Shape {
    let mut shape = Shape::from([format!("status {}", answer.status)]);
    for (name, value) in &answer.headers {
        match name.as_str() {
            "date" | "connection" | "content-length" | "transfer-encoding" => continue,
            "content-type" => shape.insert(format!("content-type {value}")),
            _ => shape.insert(format!("header {name}")),
        };
    }
    if answer.header("content-type").is_some_and(|media| media.contains("json")) {
        for json in serde_json::Deserializer::from_slice(&answer.body).into_iter() {
            add_fields(&mut shape, "", &json.unwrap());
        }
    } else if answer.text().starts_with("# HELP") {
        shape.extend(answer.text().lines().filter_map(metric));
    }
    shape
}

/// The type of a metric, or the name of a sample with the names of its labels.
fn metric(line: &str) -> Option<String> {
    if line.starts_with('#') {
        return line.strip_prefix("# TYPE ").map(str::to_owned);
    }
    let (series, _) = line.rsplit_once(' ')?;
    series.contains('{').then(|| series.split('"').step_by(2).collect())
}

fn add_fields(shape: &mut Shape, path: &str, json: &Value) {
    let kind = match json {
        Value::Object(fields) => {
            for (name, field) in fields {
                // Which members appear depends on who leads.
                let is_id = name.ends_with(|last: char| last.is_ascii_digit());
                add_fields(shape, &format!("{path}.{}", if is_id { "*" } else { name }), field);
            }
            "object".into()
        }
        Value::Array(items) => {
            items.iter().for_each(|item| add_fields(shape, &format!("{path}[]"), item));
            "array".into()
        }
        _ if [".action", ".code", ".errorCode"].contains(&path) => json.to_string(),
        // Null or a string, depending on background work.
        _ if path.ends_with(".waitsFor") => "any".into(),
        Value::Null => "any".into(),
        Value::Bool(_) => "boolean".into(),
        Value::Number(_) => "number".into(),
        Value::String(_) => "string".into(),
    };
    shape.insert(format!("{path}: {kind}"));
}

fn missing(expected: &Shape, found: &Shape) -> Shape {
    let has_any = |field: &str| found.iter().any(|part| part.starts_with(field));
    let missing = expected.difference(found);
    missing.filter(|part| !part.strip_suffix(" any").is_some_and(has_any)).cloned().collect()
}

/// The fields of a sequence of JSON values. The last one may be incomplete.
fn json_shape(text: &[u8]) -> Shape {
    let mut shape = Shape::new();
    for json in serde_json::Deserializer::from_slice(text).into_iter().map_while(Result::ok) {
        add_fields(&mut shape, "", &json);
    }
    shape
}

/// The shape of what a request yields. For HTTP, it is the union over all nodes.
fn observe(cluster: &Cluster, request: &str) -> Shape {
    if let Some(arguments) = request.strip_prefix("gryadkactl ") {
        let mut tool = Command::new(subject("gryadkactl"));
        tool.args(arguments.split(' ')).env("GRYADKA_CLUSTER", "cluster.json");
        let output = tool.current_dir(cluster.dir.path()).output().unwrap();
        json_shape(&output.stdout).into_iter().chain([output.status.to_string()]).collect()
    } else if request == "audit log" {
        json_shape(&std::fs::read(cluster.dir.path().join("audit.log")).unwrap())
    } else {
        (0..cluster.size()).flat_map(|node| shape(&send(cluster, node, request))).collect()
    }
}

fn is_read(request: &str) -> bool {
    let signs = [" GET ", "audit log", "gryadkactl status", "gryadkactl clients", " dump "];
    signs.iter().any(|sign| request.contains(sign))
}

fn replay(cluster: &Cluster, fixture: &str) {
    replay_with(&format!("{:?}-{fixture}", cluster.protocol), |request| observe(cluster, request));
}

/// Checks or records each request of a fixture.
fn replay_with(fixture: &str, observe: impl Fn(&str) -> Shape) {
    let name = format!("tests/it/releases/http/{fixture}.jsonl");
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name.to_lowercase());
    let mut recorded = String::new();
    for line in std::fs::read_to_string(&path).unwrap().lines() {
        let Exchange { request, response } = serde_json::from_str(line).unwrap();
        if recording_from().is_some() {
            let exchange = Exchange { response: &response | &observe(&request), request };
            recorded += &(serde_json::to_string(&exchange).unwrap() + "\n");
            continue;
        }
        assert!(!response.is_empty(), "{request} was never recorded");
        // Some fields appear only after background work, so reads are repeated.
        let started = Instant::now();
        wait_until(&request, || {
            let missing = missing(&response, &observe(&request));
            let may_retry = is_read(&request) && started.elapsed() < TIMEOUT / 2;
            assert!(missing.is_empty() || may_retry, "{request} lacks {missing:#?}");
            missing.is_empty()
        });
    }
    if recording_from().is_some() {
        std::fs::write(path, recorded).unwrap();
    }
}

fn released_routes_and_fields_remain(protocol: Protocol) {
    replay(&start(protocol, 1), "one-node");
}

fn released_metrics_and_peer_fields_remain(protocol: Protocol) {
    let cluster = start(protocol, 3);
    for url in cluster.urls() {
        write(&format!("{url}/k"), b"v");
    }
    // Members that have just started report problems of each other, but only for a moment.
    let reports_no_problem = |node| {
        let debug = shape(&send(&cluster, node, "admin GET /debug"));
        !debug.iter().any(|part| part.ends_with(".problem: string"))
    };
    wait_until("no member reports a problem", || (0..cluster.size()).all(reports_no_problem));
    replay(&cluster, "three-nodes");
}

#[test]
fn released_fields_about_damaged_members_remain() {
    let mut cluster = start_with(Protocol::Raft, 3, |file| file["self_repair"] = true.into());
    wait_for_records(&cluster);
    // With two of them damaged, neither can be repaired, so the state lasts.
    for node in [1, 2] {
        cluster.kill(node);
        corrupt(&data(&cluster, node));
    }
    for node in [1, 2] {
        cluster.launch(node);
        let repair = || cluster.ask(node, "/debug").unwrap_or_default()["repair"].to_string();
        wait_until("it waits for its repair", || repair().contains("waits for a quorum"));
    }
    replay(&cluster, "damaged-members");
}

fn released_tool_output_and_audit_fields_remain(protocol: Protocol) {
    replay(&start(protocol, 1), "tools");
}

#[test]
fn released_routes_and_metrics_of_gryadka_etcd_remain() {
    let dir = crate::support::directory();
    let host = own_address();
    let listeners = ["client", "peer", "metrics", "dashboard"];
    let url = |line: &str| {
        let number = listeners.iter().position(|name| line.starts_with(name)).unwrap();
        format!("http://{host}:{}", 12379 + number)
    };
    let mut member = ends_with_stdin(subject("gryadka-etcd"));
    member.current_dir(dir.path());
    member.args(listeners.map(|name| format!("--listen-{name}-urls={}", url(name))));
    member.arg(format!("--advertise-client-urls={}", url("client")));
    member.arg(format!("--initial-advertise-peer-urls={}", url("peer")));
    member.arg(format!("--initial-cluster=default={}", url("peer")));
    let _member = crate::support::start(member, &dir.path().join("member.log"));
    let ready = url("client") + "/readyz";
    wait_until("it is ready", || request("GET", &ready, None).is_ok_and(|it| it.status == 200));
    replay_with("etcd", |line| shape(&send_to(&url(line), &line.replace("HOST", &host))));
}

fn request_forms_of_900dea8_are_accepted(protocol: Protocol) {
    let cluster = Cluster::start_with_chaos(protocol, 1);
    let (client, admin) = (&cluster.url(0), &cluster.admin_url(0));
    put(&format!("{client}/k"), b"1");
    assert_eq!(get(&format!("{client}/v2/keys/k?_=123")).json()["node"]["value"], "1");
    for (version, content_type) in [(1, FORM), (2, "text/plain")] {
        let matrix = format!(r#"{{"version":{version},"nodes":[{{"name":"p1"}}],"drop":[[0]]}}"#);
        let mut cases = vec![
            ("POST", client, "/change", r#"{"name":"read","key":"k"}"#, 200),
            ("POST", client, "/register-change", r#"{"name":"read","body":"x"}"#, 200),
            ("POST", client, "/configuration", "{}", 400),
            ("POST", admin, "/configuration", "{}", 400),
            ("PUT", admin, "/chaos", &matrix, 204),
            ("POST", admin, "/chaos/kill", "", 204),
            ("POST", admin, "/chaos/revive", "", 204),
        ];
        if protocol == Protocol::Caspaxos {
            cases.push(("POST", admin, "/rescan", "", 200));
            cases.push(("POST", admin, "/acceptors/status", r#"{"id":"a1"}"#, 200));
            cases.push(("POST", admin, "/acceptors/wipe", r#"{"id":"a1"}"#, 409));
        }
        for (method, base, path, body, status) in cases {
            let body = (!body.is_empty()).then_some((content_type, body.as_bytes()));
            let answer = request(method, &format!("{base}{path}"), body).unwrap();
            assert_eq!(answer.status, status, "{path} as {content_type}: {}", answer.text());
        }
    }
}

fn every_earlier_upgrade_can_be_finished_again(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    let shown = || send(&cluster, 0, "client GET /v2/admin/upgrade").json();
    let newest = shown()["newestFeatureLevel"].as_u64().unwrap();
    for level in 2..=newest {
        let line = format!(r#"client POST /v2/admin/upgrade {{"featureLevel":{level}}}"#);
        let response = send(&cluster, 0, &line);
        assert_eq!(response.status, 200, "{}", response.text());
        assert_eq!([&response.json()["featureLevel"], &shown()["featureLevel"]], [newest; 2]);
    }
}

#[test]
fn fields_of_900dea8_equal_their_successors() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    file["proposers"]["p1"]["shards"] = 2.into();
    let cluster = Cluster::of_file(Protocol::Caspaxos, &file, address);
    write(&format!("{}/k", cluster.url(0)), b"v");
    let ask = |path| cluster.ask(0, path).unwrap();
    let mut dump = Command::new(program("gryadkactl"));
    dump.args(["acceptors", "dump", "-w", "json", "--cluster", "cluster.json"]);
    let dump = dump.current_dir(cluster.dir.path()).output().unwrap();
    let dump: Value = serde_json::from_slice(&dump.stdout).unwrap();
    let debug = ask("/debug");
    for (object, old, new) in [
        (&ask("/acceptors")[0]["status"], "isEnrolled", "isMember"),
        (&dump["acceptors"][0]["status"], "isEnrolled", "isMember"),
        (&ask("/collector"), "batches", "collections"),
        (&debug["collector"], "batches", "collections"),
        (&debug, "kept", "cachedPromises"),
        (&debug["shards"][1], "kept", "cachedPromises"),
    ] {
        assert!(!object[old].is_null() && object[old] == object[new], "{old} in {object}");
    }
    assert!(ask("/debug/kept")["keys"].is_u64());
}
