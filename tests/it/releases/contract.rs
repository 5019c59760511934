//! What the manual of release 0.10.0 shows keeps working. The files in `contract/` record it, so
//! change them only together with an upgrade step in the changelog.
//!
//! - `client.rs` uses the public API of the `client` crate, which is all that the examples use.
//! - `commands.txt` has a line `USAGE | OPTIONS` for each command. An option that takes a value ends
//!   in `=`, and a variable begins with `$`.
//! - The other files have lines of `PROTOCOL REQUEST => STATUS NAMES`, which run in order on a new
//!   cluster. A request is `LISTENER METHOD PATH [BODY]`, `gryadkactl ARGUMENTS` or `audit log`. Its
//!   response must have these fields, headers and metrics.

mod client;

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use load::cluster::ends_with_stdin;

use crate::support::{
    Cluster, FORM, Protocol, TIMEOUT, directory, file_at, get, own_address, program, put, request,
    start, wait_until, write,
};

on_both_protocols! {
    routes_remain
    tool_output_and_audit_fields_remain
    metrics_and_peer_fields_remain
    json_bodies_need_no_json_content_type
}

/// The usage line of a help text, without the placeholders for optional flags.
fn usage(help: &str) -> String {
    let line = help.split_once("USAGE:\n").unwrap().1.lines().next().unwrap();
    let words = line.split_whitespace();
    let words = words.filter(|word| !["[FLAGS]", "[OPTIONS]", "[--]"].contains(word));
    words.collect::<Vec<_>>().join(" ")
}

/// The options that a help text declares, in the notation of the pinned list.
fn options(help: &str) -> Vec<String> {
    let declares = |line: &&str| line.starts_with("    -") || line.starts_with("        --");
    let declarations = help.lines().filter(declares).map(|line| {
        let declaration = line.trim().split("  ").next().unwrap().replace(", ", ",");
        // A switch may take an optional value after `=`.
        let declaration = declaration.trim_end_matches("=<BOOL>").to_owned();
        declaration.split_once(' ').map_or(declaration.clone(), |(names, _)| format!("{names}="))
    });
    let variables = help.split("[env:").skip(1);
    let variables =
        variables.map(|rest| format!("${}", rest.split(['=', ']']).next().unwrap().trim()));
    declarations.chain(variables).collect()
}

#[test]
fn commands_and_options_remain() {
    for line in include_str!("contract/commands.txt").lines() {
        let (expected_usage, expected_options) = line.split_once(" |").unwrap();
        let mut words = expected_usage.split(' ').take_while(|it| !it.starts_with(['<', '[', '-']));
        let mut command = Command::new(program(words.next().unwrap()));
        let output = command.args(words).arg("--help").output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        let help = String::from_utf8(output.stdout).unwrap();
        assert_eq!(usage(&help), expected_usage);
        let found = options(&help);
        for option in expected_options.split_whitespace() {
            assert!(found.iter().any(|it| it == option), "{expected_usage}: no {option}");
        }
    }
}

#[test]
fn the_checks_of_gryadka_etcd_remain() {
    let output = Command::new(program("gryadka-etcd")).arg("--help").output().unwrap();
    let help = String::from_utf8(output.stdout).unwrap();
    for check in ["--check", "--rehearse", "--check-return"] {
        let usage = format!("    gryadka-etcd {check}");
        let mut rests = help.lines().filter_map(|line| line.strip_prefix(&usage));
        assert!(rests.any(|rest| rest.starts_with([' ', '['])), "no {check} in {help}");
    }
}

#[test]
fn scripts_and_examples_remain() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let scripts = "autoconfig_remote_servers.sh bench campaign chaos-client.sh check client.sh \
        concurrent-suite.sh example.sh gryadka import-gryadka.sh init-proposer.sh init-redis.sh \
        lab node-control.sh optimize package raftexample raftkvd start_server.sh stop_server.sh \
        suite.sh test.sh";
    for name in scripts.split(' ') {
        let mode = fs::metadata(root.join("bin").join(name)).expect(name).permissions().mode();
        assert_ne!(mode & 0o100, 0, "{name} is not executable");
    }
    // Cargo builds the examples, and `api::applications::recipes` runs those for coordination.
    let examples =
        "examples/coordination.py examples/coordination.rs crates/client/examples/lock.rs";
    examples.split(' ').for_each(|name| assert!(root.join(name).exists(), "{name}"));
}

/// Sends `LISTENER METHOD PATH [BODY]`. Returns the status, and the header names and the body.
fn send(base: &str, line: &str) -> (i32, String) {
    let words: Vec<&str> = line.splitn(4, ' ').collect();
    let content_type = |body: &str| if body.starts_with('{') { "application/json" } else { FORM };
    let body = words.get(3).map(|body| (content_type(body), body.as_bytes()));
    let response = request(words[1], &format!("{base}{}", words[2]), body).unwrap();
    let headers = Vec::from_iter(response.headers.iter().map(|(name, _)| name.as_str())).join(" ");
    (response.status.into(), format!("{headers} {}", String::from_utf8_lossy(&response.body)))
}

/// Checks the lines for `protocol`. `observe` returns a request's status and text.
fn replay(lines: &str, protocol: Protocol, observe: impl Fn(&str) -> (i32, String)) {
    let own = format!("{protocol:?}").to_lowercase();
    for line in lines.lines() {
        let (applies_to, line) = line.split_once(' ').unwrap();
        if applies_to != "both" && applies_to != own {
            continue;
        }
        let (asked, expected) = line.split_once(" => ").unwrap();
        let (status, names) = expected.split_once(' ').unwrap_or((expected, ""));
        // Some fields appear only after background work, so reads are repeated.
        let reads = [" GET ", "audit log", "gryadkactl status", "gryadkactl clients", " dump "];
        let (is_read, started) = (reads.iter().any(|it| asked.contains(it)), Instant::now());
        wait_until(asked, || {
            let (found_status, text) = observe(asked);
            let words = text.split(|it: char| !it.is_alphanumeric() && !"_-".contains(it));
            let found = BTreeSet::from_iter(words);
            let missing = Vec::from_iter(names.split_whitespace().filter(|it| !found.contains(it)));
            let holds = found_status.to_string() == status && missing.is_empty();
            let may_retry = is_read && started.elapsed() < TIMEOUT / 2;
            assert!(holds || may_retry, "{asked}: {found_status}, without {missing:?}: {text}");
            holds
        });
    }
}

fn start_cluster(protocol: Protocol, count: usize) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, count);
    (1..=count).for_each(|i| file["nodes"][format!("p{i}")]["chaos"] = true.into());
    let command = || {
        let mut command = Command::new(program("gryadka"));
        command.env("GRYADKA_AUDIT_LOG", "audit.log");
        command
    };
    Cluster::with_command(protocol, &file, address, command).started()
}

/// The status and text that a request yields. An HTTP request goes to all nodes.
fn observe(cluster: &Cluster, asked: &str) -> (i32, String) {
    if let Some(arguments) = asked.strip_prefix("gryadkactl ") {
        let mut tool = Command::new(program("gryadkactl"));
        tool.args(arguments.split(' ')).env("GRYADKA_CLUSTER", "cluster.json");
        let output = tool.current_dir(cluster.dir.path()).output().unwrap();
        return (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap());
    } else if asked == "audit log" {
        return (0, fs::read_to_string(cluster.dir.path().join("audit.log")).unwrap());
    }
    let base = if asked.starts_with("admin") { Cluster::admin_url } else { Cluster::url };
    let line = asked.replace("HOST", &cluster.address);
    let (statuses, texts): (Vec<_>, Vec<_>) =
        (0..cluster.size()).map(|node| send(&base(cluster, node), &line)).unzip();
    (statuses.into_iter().max().unwrap(), texts.join(" "))
}

fn routes_remain(protocol: Protocol) {
    let cluster = start_cluster(protocol, 1);
    replay(include_str!("contract/routes.txt"), protocol, |asked| observe(&cluster, asked));
}

fn tool_output_and_audit_fields_remain(protocol: Protocol) {
    let cluster = start_cluster(protocol, 1);
    replay(include_str!("contract/tools.txt"), protocol, |asked| observe(&cluster, asked));
}

fn metrics_and_peer_fields_remain(protocol: Protocol) {
    let cluster = start_cluster(protocol, 3);
    for url in cluster.urls() {
        write(&format!("{url}/k"), b"v");
    }
    replay(include_str!("contract/three-nodes.txt"), protocol, |asked| observe(&cluster, asked));
}

#[test]
fn routes_and_metrics_of_gryadka_etcd_remain() {
    let dir = directory();
    let host = own_address();
    let listeners = ["client", "peer", "metrics", "dashboard"];
    let url = |line: &str| {
        let number = listeners.iter().position(|name| line.starts_with(name)).unwrap();
        format!("http://{host}:{}", 12379 + number)
    };
    let mut member = ends_with_stdin(program("gryadka-etcd"));
    member.current_dir(dir.path());
    member.args(listeners.map(|name| format!("--listen-{name}-urls={}", url(name))));
    member.arg(format!("--advertise-client-urls={}", url("client")));
    member.arg(format!("--initial-advertise-peer-urls={}", url("peer")));
    member.arg(format!("--initial-cluster=default={}", url("peer")));
    let _member = start(member, &dir.path().join("member.log"));
    let ready = url("client") + "/readyz";
    wait_until("it is ready", || request("GET", &ready, None).is_ok_and(|it| it.status == 200));
    let observe = |asked: &str| send(&url(asked), &asked.replace("HOST", &host));
    replay(include_str!("contract/gryadka-etcd.txt"), Protocol::Raft, observe);
}

/// Gryadka JS's clients send no such type, and browsers' libraries add the parameter `_`.
fn json_bodies_need_no_json_content_type(protocol: Protocol) {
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
