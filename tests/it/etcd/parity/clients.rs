//! One v3 client cannot hurt the others, and the operator sees who did what.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::{Site, wait_until_ready};
use crate::support::{get, program, request_with, wait_for_log, wait_until};

fn b64(text: &str) -> String {
    STANDARD.encode(text)
}

/// Opens a stream with this many watchers, and waits until each is created or rejected. Also returns
/// how many were rejected.
fn watch(site: &Site, token: &str, count: usize) -> (BufReader<TcpStream>, usize) {
    let body = r#"{"create_request":{"key":"aw=="}}"#.repeat(count);
    let mut socket = TcpStream::connect(format!("{}:11379", site.host)).unwrap();
    let head =
        format!("Host: localhost\r\nAuthorization: {token}\r\nContent-Length: {}", body.len());
    socket
        .write_all(format!("POST /v3/watch HTTP/1.1\r\n{head}\r\n\r\n{body}").as_bytes())
        .unwrap();
    let mut reader = BufReader::new(socket);
    let responses = reader.by_ref().lines().map(Result::unwrap).filter(|it| it.contains("created"));
    let rejected = responses.take(count).filter(|line| line.contains("too many watchers")).count();
    (reader, rejected)
}

#[test]
fn leaked_watchers_stop_only_the_connection_that_leaks_them() {
    let site = Site::new();
    let member = site.start(1, "");
    site.call(1, "kv/put", &json!({ "key": b64("k") }));
    let leaks = [50_000, 50_010].map(|count| watch(&site, "", count));
    assert_eq!([leaks[0].1, leaks[1].1], [0, 10]);
    assert_eq!(watch(&site, "", 100).1, 0);
    let line = r#"the limit on watchers is reached; rejected a request from 127."#;
    wait_for_log(&member, line);
}

#[test]
fn the_operator_sees_who_did_what_and_can_disconnect_them() {
    let site = Site::new();
    let mut member = site.start(1, "--audit-log=audit.log --bcrypt-cost=4");
    // A member accepts writes before the member list has its URL, through which `clients` finds it.
    wait_until_ready(&member);
    for name in ["root", "ann"] {
        site.call(1, "auth/user/add", &json!({ "name": name, "password": "secret-password" }));
        site.call(1, "auth/user/grant", &json!({ "user": name, "role": "root" }));
    }
    site.call(1, "auth/user/add", &json!({ "name": "eve", "password": "secret-password" }));
    site.call(1, "auth/enable", &json!({}));
    let log_in = |name, password| json!({ "name": name, "password": password });
    let token =
        site.call(1, "auth/authenticate", &log_in("ann", "secret-password"))["token"].take();
    let token = token.as_str().unwrap();
    let call = |token: &str, path: &str, body: Value| {
        let (url, body) = (format!("{}/v3/{path}", site.url(1)), body.to_string());
        let body = Some(("application/json", body.as_bytes()));
        request_with("POST", &url, &[("authorization", token)], body).unwrap().json()
    };
    let read = |name: &str| std::fs::read_to_string(site.dir.path().join(name)).unwrap_or_default();
    wait_until("the lines are written", || read("audit.log").contains("AuthEnable"));
    site.shell("mv audit.log audit.log.1").unwrap();

    site.try_call(1, "auth/authenticate", &log_in("ann", "secret-mistake"));
    let put = |key| json!({ "key": b64(key), "value": b64("secret-value") });
    call(token, "kv/put", put("/shop/a\n"));
    call(token, "kv/range", json!({ "key": b64("/shop/a") }));
    call("eve:secret-password", "kv/put", put("/shop/b"));
    let (success, failure) =
        ([json!({ "request_put": put("/shop/c") })], [json!({ "request_put": put("/d") })]);
    call(token, "kv/txn", json!({ "success": success, "failure": failure }));
    let deleted =
        call(token, "kv/deleterange", json!({ "key": b64("/shop/"), "range_end": b64("/shop0") }));
    assert_eq!(deleted["deleted"], "2", "{deleted}");

    let (mut watchers, _) = watch(&site, token, 300);
    let operate = |user: &str, more: &str| {
        site.shell(&format!(
            "GRYADKA_PLAINTEXT_TOKEN=1 GRYADKA_TOKEN={user}:secret-password {} clients --endpoints {} {more}",
            program("gryadkactl").display(),
            site.url(1)
        ))
    };
    assert!(operate("eve", "").unwrap_err().contains("role root"));
    let shown: Value = serde_json::from_str(&operate("root", "-w json").unwrap()).unwrap();
    let first = &shown["clients"][0];
    assert_eq!((&first["user"], &first["watchers"]), (&json!("ann"), &json!(300)), "{shown}");
    assert!(first["prefixes"].as_array().unwrap().contains(&json!("/shop/")), "{shown}");
    assert!(
        operate("root", "--disconnect-user ann").unwrap().starts_with("m1: connections closed: ")
    );
    let _ = std::io::copy(&mut watchers, &mut std::io::sink());
    member.signal("TERM");
    assert!(crate::support::wait_for_end(&mut member).success());

    let (earlier, log) = (read("audit.log.1"), read("audit.log"));
    assert!(
        earlier.contains(r#""operation":"UserGrantRole","target":"user ann, role root""#),
        "{earlier}"
    );
    for secret in ["secret-", &b64("secret-value"), token] {
        assert!(!(earlier.clone() + &log).contains(secret), "{earlier}{log}");
    }
    let summary = |line: &str| {
        let line: Value = serde_json::from_str(line).unwrap();
        assert!(line["address"].as_str().unwrap().starts_with("127.") && line["time"].is_string());
        json!([
            line["user"],
            line["operation"],
            line["target"],
            line["keys"],
            line["revision"],
            line["outcome"]
        ])
    };
    let write = |key| json!([{ "action": "write", "key": key }]);
    let range = json!([{ "action": "delete", "key": "/shop/", "rangeEnd": "/shop0" }]);
    let expected = [
        json!([null, "Authenticate", "user ann", [], null, "refused"]),
        json!(["ann", "Put", null, write("/shop/a\n"), 2, "done"]),
        json!(["eve", "Put", null, write("/shop/b"), null, "refused"]),
        json!(["ann", "Txn", null, write("/shop/c"), 3, "done"]),
        json!(["ann", "DeleteRange", null, range, 4, "done"]),
        json!(["root", "POST", "connections of user ann", [], null, "done"]),
    ];
    assert_eq!(Vec::from_iter(log.lines().map(summary)), expected);
}

#[test]
fn a_log_that_nobody_reads_stalls_nothing_and_counts_its_lost_lines() {
    let site = Site::new();
    site.shell("mkfifo log").unwrap();
    // Holds the pipe open without reading it.
    let mut holder = std::process::Command::new("bash");
    holder.args(["-c", "exec 3<>log; read"]).current_dir(&site.dir).stdin(Stdio::piped());
    let mut holder = holder.spawn().unwrap();
    let member = site.start(1, "--log-level=debug --log-outputs=stderr,log");
    wait_until_ready(&member);
    // At this level, each transaction logs 400 kB of keys.
    let put = |number: usize| json!({ "request_put": { "key": b64(&format!("{number:4000}")) } });
    let txn = json!({ "success": Vec::from_iter((0..100).map(put)) });
    for _ in 0..14 {
        site.call(1, "kv/txn", &txn);
    }
    let metrics = get(&format!("{}/metrics", site.url(1)));
    let lost = metrics
        .text()
        .lines()
        .find_map(|it| it.strip_prefix(r#"gryadka_lost_log_lines_total{log="main"} "#));
    assert!(lost.is_some_and(|count| count != "0"), "{lost:?}");
    drop(holder.stdin.take());
    holder.wait().unwrap();
}

#[test]
fn a_rescue_that_exceeds_the_quota_writes_nothing() {
    let site = Site::new();
    let _member = site.start(1, "--quota-backend-bytes=1000000 --auto-compaction-retention=0");
    let operate = |line: &str| {
        site.shell(&format!(
            "{} {line} --endpoints {}",
            program("gryadkactl").display(),
            site.url(1)
        ))
    };
    for key in ["/a", "/b"] {
        site.call(1, "kv/put", &json!({ "key": b64(key), "value": b64(&"v".repeat(300_000)) }));
    }
    operate("backup saved").unwrap();
    operate("v3 del --prefix --yes /").unwrap();
    for line in ["v3 revert --prefix / --to 3 --yes", "restore saved"] {
        let error = operate(line).unwrap_err();
        assert!(error.contains("left in its quota") && error.contains("ends undo"), "{error}");
    }
    assert_eq!(site.call(1, "kv/put", &json!({ "key": b64("k") }))["header"]["revision"], "5");
    operate("v3 revert /a --to 3 --yes").unwrap();
}
