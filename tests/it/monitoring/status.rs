//! The tools read a typed status, and rebuild it from metrics only for a node that lacks it.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use health::status::STATUS_PATH;
use serde_json::{Value, json};

use crate::support::site::Site;
use crate::support::{Cluster, Protocol, get, program, request, wait_for_value, wait_until, write};

/// Changes the HTTP status and the body of the response for a path.
type Edit = fn(&str, u16, &str) -> (u16, String);

/// Starts a proxy for GET requests to `url`, and returns its own URL.
fn proxy(url: String, edit: Edit) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let own = format!("http://{}", listener.local_addr().unwrap());
    let serve = move |mut stream: TcpStream| {
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let path = head.first()?.split(' ').nth(1)?;
        let response = request("GET", &format!("{url}{path}"), None).ok()?;
        let (status, body) = edit(path, response.status, response.text());
        let length = body.len();
        let head = format!("HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {length}");
        write!(stream, "{head}\r\n\r\n{body}").ok()
    };
    std::thread::spawn(move || listener.incoming().flatten().filter_map(serve).count());
    own
}

/// The JSON report of a node. The numbers that change by themselves are replaced.
fn report(url: &str) -> Value {
    let mut status = Command::new(program("gryadkactl"));
    let output = status.args(["status", "--endpoints", url, "-w", "json"]).output().unwrap();
    let all: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let mut report = all[0].clone();
    let changing = [
        "/uptimeSeconds",
        "/diskBytes",
        "/diskFreeBytes",
        "/memoryUse/usedBytes",
        "/memoryUse/limitBytes",
        "/room/memoryBytes",
        "/room/diskBytes",
        "/v3/quotaBytes",
    ];
    for pointer in changing {
        if let Some(number) = report.pointer_mut(pointer).filter(|it| it.is_number()) {
            *number = "a number".into();
        }
    }
    for field in ["client", "timings", "slow"] {
        report[field] = Value::Null;
    }
    report
}

fn assert_same_reports(url: String) {
    let renamed = proxy(url.clone(), |path, status, body| match path {
        "/metrics" => (status, body.replace("gryadka_", "new_").replace("etcd_", "newer_")),
        _ => (status, body.into()),
    });
    let former = proxy(url.clone(), |path, status, body| match path {
        STATUS_PATH => (404, String::new()),
        _ => (status, body.into()),
    });
    wait_until("it is ready", || report(&url)["ready"] == true);
    let direct = report(&url);
    assert_eq!(direct["redundancy"]["faultTolerance"], 0, "{direct}");
    assert_eq!(direct["room"]["diskBytes"], "a number", "{direct}");
    for proxy in [renamed, former] {
        // Read both each time, because the node may still apply entries of its own.
        wait_for_value(json!({}), || {
            let (direct, proxied) = (report(&url), report(&proxy));
            let fields = direct.as_object().unwrap().iter();
            let differing = fields.filter(|(name, value)| proxied[name] != **value);
            Value::from_iter(differing.map(|(name, value)| (name, json!([value, proxied[name]]))))
        });
    }
}

on_both_protocols! {
    neither_renamed_metrics_nor_the_fallback_change_the_report
}

fn neither_renamed_metrics_nor_the_fallback_change_the_report(protocol: Protocol) {
    let cluster = Cluster::start(protocol, 1);
    write(&format!("{}/k", cluster.url(0)), b"v");
    assert_same_reports(cluster.url(0));
}

#[test]
fn the_status_needs_no_login_where_the_metrics_need_none() {
    let site = Site::new();
    let _member = site.start(1, "--quota-backend-bytes=10000000");
    let url = site.url(1);
    assert_same_reports(url.clone());
    site.call(1, "auth/user/add", &json!({ "name": "root", "password": "secret" }));
    site.call(1, "auth/role/add", &json!({ "name": "root" }));
    site.call(1, "auth/user/grant", &json!({ "user": "root", "role": "root" }));
    site.call(1, "auth/enable", &json!({}));
    assert_eq!(get(&format!("{url}/v2/admin/scrub")).status, 401);
    let status = get(&format!("{url}{STATUS_PATH}")).json();
    assert_eq!(status["account"]["quota"]["limit"]["hardBytes"], 10_000_000, "{status}");
    assert_eq!(status["configuration"], Value::Null);
    assert_eq!(report(&url)["role"], "leader");
}
