//! What load balancers, scripts and monitoring templates that were written for etcd rely on.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use client::v3::Client;
use serde_json::{Value, json};

use super::{Site, wait_until_ready};
use crate::support::{
    Cluster, Protocol, TIMEOUT, get, put, request, request_with, wait_for_end, wait_for_value,
    wait_until,
};

const PROBES: [&str; 4] = ["/health", "/readyz", "/livez", "/version"];

on_both_protocols!(haproxys_checks_follow_the_quorum);

/// The status of a check as HAProxy sends it, without any header.
fn check(url: &str, method: &str, path: &str) -> u16 {
    let mut socket = TcpStream::connect(url.trim_start_matches("http://")).unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    socket.write_all(format!("{method} {path} HTTP/1.0\r\n\r\n").as_bytes()).unwrap();
    let mut line = String::new();
    BufReader::new(socket).read_line(&mut line).unwrap();
    line.split(' ').nth(1).expect("a status line").parse().unwrap()
}

fn assert_passes_checks(url: &str) {
    assert_eq!(check(url, "OPTIONS", "/"), 200);
    for path in PROBES {
        for method in ["OPTIONS", "HEAD"] {
            wait_until(&format!("{method} {path} passes"), || check(url, method, path) == 200);
        }
        assert_eq!(check(url, "DELETE", path), 405, "{path}");
    }
    let preflight = [("origin", "http://page.example"), ("access-control-request-method", "PUT")];
    for path in ["/", "/health"] {
        let response = request_with("OPTIONS", &format!("{url}{path}"), &preflight, None).unwrap();
        assert_eq!((response.status, response.header("access-control-allow-origin")), (403, None));
    }
}

fn assert_fails_only_health(url: &str) {
    for method in ["GET", "OPTIONS", "HEAD"] {
        wait_until(&format!("{method} fails"), || check(url, method, "/health") == 503);
        assert_eq!(check(url, method, "/livez"), 200, "{method}");
    }
    assert_eq!(check(url, "OPTIONS", "/"), 200);
}

fn haproxys_checks_follow_the_quorum(protocol: Protocol) {
    let mut cluster = Cluster::start(protocol, 3);
    let urls = [cluster.url(0), cluster.admin_url(0)];
    urls.iter().for_each(|url| assert_passes_checks(url));
    assert_eq!(request("GET", &urls[1], None).unwrap().status, 200, "the dashboard stays");
    (1..3).for_each(|node| cluster.kill(node));
    assert_fails_only_health(&urls[0]);
}

#[test]
fn haproxys_checks_pass_until_an_alarm_is_raised() {
    let site = Site::new();
    let (member, url) = (site.start(1, ""), site.url(1));
    wait_until_ready(&member);
    assert_passes_checks(&url);
    assert_eq!(check(&url, "GET", "/"), 404);
    let id = &site.call(1, "kv/put", &json!({ "key": "aw==" }))["header"]["member_id"];
    let alarm = json!({ "action": "ACTIVATE", "memberID": id, "alarm": "NOSPACE" });
    site.call(1, "maintenance/alarm", &alarm);
    assert_fails_only_health(&url);
}

fn learner(site: &Site) -> Value {
    json!({ "peerURLs": [format!("http://{}:13380", site.host)], "isLearner": true })
}

#[test]
fn added_members_get_long_ids_that_no_other_cluster_has() {
    let site = Site::new();
    let members = [1, 2].map(|member| site.start(member, "--enable-v2"));
    members.iter().for_each(wait_until_ready);
    let add = |member: u8| -> u64 {
        let added = site.call(member, "cluster/member/add", &learner(&site));
        added["member"]["ID"].as_str().unwrap().parse().unwrap()
    };
    let [first, foreign] = [1, 2].map(add);
    let removal = json!({ "ID": first.to_string() });
    let refused = site.try_call(2, "cluster/member/remove", &removal);
    assert_eq!(refused["message"], "etcdserver: member not found");
    site.call(1, "cluster/member/remove", &removal);
    let successor = add(1);

    let body = json!({ "peerURLs": [format!("http://{}:14380", site.host)] }).to_string();
    let body = Some(("application/json", body.as_bytes()));
    let added = request("POST", &format!("{}/v2/members", site.url(1)), body).unwrap().json();
    let through_v2 = u64::from_str_radix(added["id"].as_str().unwrap(), 16).unwrap();
    let ids = BTreeSet::from([first, foreign, successor, through_v2]);
    assert!(ids.len() == 4 && ids.iter().all(|id| format!("{id:x}").len() == 16), "{ids:x?}");
}

#[test]
fn concurrent_additions_of_one_url_add_one_member() {
    let site = Site::new();
    let member = site.start(1, "");
    wait_until_ready(&member);
    let add = || site.try_call(1, "cluster/member/add", &learner(&site));
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                wait_until("the URL is taken", || add().to_string().contains("already exist"));
            });
        }
    });
    let list = site.call(1, "cluster/member/list", &json!({ "linearizable": true }));
    assert_eq!(list["members"].as_array().unwrap().len(), 2, "{list}");
}

#[test]
fn log_rotation_gets_a_warning_only_if_it_is_on() {
    let site = Site::new();
    for (member, is_on) in [(1, true), (2, false)] {
        let flags = format!(
            r#"--log-outputs=stderr,rotated{member}.log --enable-log-rotation={is_on}
               --log-rotation-config-json={{"maxsize":100}}"#
        );
        let member = site.start(member, &flags);
        wait_until_ready(&member);
        let log = member.log();
        let warns = |line: &str| line.contains(r#""warn""#) && line.contains("not rotated");
        assert_eq!(log.lines().any(warns), is_on, "{log}");
    }
}

#[test]
fn tls_at_a_plain_port_logs_no_error() {
    let site = Site::new();
    let mut member = site.start(1, "--listen-metrics-urls=http://HOST:11381");
    wait_until_ready(&member);
    for port in [11379, 11380, 11381] {
        let mut socket = TcpStream::connect((&*site.host, port)).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        // The beginning of a ClientHello.
        socket.write_all(&[22, 3, 1, 2, 0, 1, 0, 1, 252, 3, 3]).unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).unwrap();
        assert!(response.contains(" 400 "), "{port}: {response}");
    }
    // Its exit writes out the log.
    member.signal("TERM");
    wait_for_end(&mut member);
    assert!(!member.log().contains("parse error"), "{}", member.log());
}

#[tokio::test]
async fn the_metrics_of_zabbixs_template_count_messages_and_v2_operations() {
    let site = Site::new();
    let (member, url) = (site.start(1, "--enable-v2"), site.url(1));
    wait_until_ready(&member);
    let sum = |name: &str, label: &str| -> u64 {
        let metrics = get(&format!("{url}/metrics"));
        let lines = metrics.text().lines().filter(|it| it.starts_with(name) && it.contains(label));
        lines.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    };
    let messages = |method: &str| {
        let label = format!("grpc_method=\"{method}\"");
        ["received", "sent"].map(|way| sum(&format!("grpc_server_msg_{way}_total"), &label))
    };
    let client = Client::connect(&url).await.unwrap();
    client.put("k", "v").await.unwrap();
    wait_for_value([1, 1], || messages("Put"));
    assert!(site.try_call(1, "kv/put", &json!({}))["header"].is_null());
    // An error is not a message.
    wait_for_value([2, 1], || messages("Put"));
    site.call(1, "lease/grant", &json!({ "ID": 7, "TTL": 9000 }));
    let renewals = Some(("application/json", &br#"{"ID":7}{"ID":7}"#[..]));
    request("POST", &format!("{url}/v3/lease/keepalive"), renewals).unwrap();
    wait_for_value([2, 2], || messages("LeaseKeepAlive"));

    assert_eq!(sum("etcd_debugging_store_", ""), 0, "v3 keys are not in this store");
    get(&format!("{url}/v2/keys/absent"));
    put(&format!("{url}/v2/keys/brief?value=1&ttl=1"), b"");
    wait_until("the read counts", || sum("etcd_debugging_store_reads_total", "action=\"get\"") > 0);
    wait_until("the write counts", || {
        sum("etcd_debugging_store_writes_total", "action=\"set\"") > 0
    });
    wait_until("the expiry counts", || sum("etcd_debugging_store_expires_total", "") == 1);
}

#[test]
fn the_peer_port_lists_the_members_as_etcd_does() {
    let site = Site::new();
    let (member, peer) = (site.start(1, ""), format!("http://{}:11380", site.host));
    wait_until_ready(&member);
    let added = site.call(1, "cluster/member/add", &learner(&site));
    let number = |id: &Value| id.as_str().unwrap().parse::<u64>().unwrap();
    let [own, new] = [&added["header"]["member_id"], &added["member"]["ID"]].map(number);
    let mut expected = [
        json!({ "id": own, "peerURLs": [peer], "name": "m1", "clientURLs": [site.url(1)] }),
        json!({ "id": new, "peerURLs": added["member"]["peerURLs"], "isLearner": true }),
    ];
    expected.sort_by_key(|it| it["id"].as_u64());
    let url = format!("{peer}/members");
    wait_until("both are listed", || get(&url).json() == json!(expected));
    assert!(get(&url).header("x-etcd-cluster-id").is_some());
    assert_eq!(request("POST", &url, None).unwrap().status, 405);
    assert_eq!(get(&format!("{}/members", site.url(1))).status, 404);

    // Members of all releases recognize etcd by these paths.
    assert_eq!(get(&format!("{peer}/version")).status, 404);
    assert_eq!(get(&format!("{url}/hashkv")).status, 404);
    assert_eq!(get(&format!("{peer}/peer/v1/members")).json()[own.to_string()], peer);
}
