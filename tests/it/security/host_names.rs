//! The check of `Host`, which keeps web pages from reading a member on their visitor's machine.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::Command;

use config::Token;
use serde_json::json;

use crate::support::hosts::run_on_own_host;
use crate::support::site::Site;
use crate::support::{
    Cluster, Protocol, file_at, own_address, program, request_with, start, wait_until,
};

const PAGE: &str = "page.example:80";
const LOCAL_NAMES: [&str; 5] = ["localhost:1", "10.1.2.3", "[::1]:1", "m1", "own.example:1"];
const PROBES: [&str; 3] = ["/health", "/readyz", "/livez"];
const ETCD: &str = "--listen-metrics-urls=http://HOST:11381 --listen-dashboard-urls=http://HOST:11382 \
    --advertise-client-urls=http://own.example:11379";

/// The status of a GET under the name `host`, or 0. A 421 must name the remedy.
fn status_with(url: &str, host: &str, login: Option<&str>) -> u16 {
    let headers = [("host", host)].into_iter().chain(login.map(|it| ("authorization", it)));
    let Ok(response) = request_with("GET", url, &Vec::from_iter(headers), None) else { return 0 };
    assert!(response.status != 421 || response.text().contains("--host-whitelist"), "{response:?}");
    response.status
}

fn status(url: &str, host: &str) -> u16 {
    status_with(url, host, None)
}

fn wait_until_served(url: &str, host: &str) {
    wait_until(&format!("{url} is served as {host}"), || status(url, host) == 200);
}

/// One URL of each listener: client, peer, metrics and dashboard.
fn etcd_urls(site: &Site) -> [String; 4] {
    ["11379/v2/admin/backup", "11380/members", "11381/metrics", "11382/nodes"]
        .map(|rest| format!("http://{}:{rest}", site.host))
}

/// Starts a reverse proxy for one request, which passes the client's `Host` on. Returns its URL.
fn proxy(site: &Site) -> String {
    let listener = TcpListener::bind((&*site.host, 0)).unwrap();
    let url = format!("http://{}/v2/members", listener.local_addr().unwrap());
    let mut member = TcpStream::connect((&*site.host, 11379)).unwrap();
    std::thread::spawn(move || {
        let (mut client, mut response) = (listener.accept().unwrap().0, Vec::new());
        let lines = BufReader::new(&client).lines().map(Result::unwrap);
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\r\n");
        write!(member, "{head}\r\nconnection: close\r\n\r\n").unwrap();
        member.read_to_end(&mut response).unwrap();
        client.write_all(&response).unwrap();
    });
    url
}

#[test]
fn every_listener_of_gryadka_etcd_rejects_only_foreign_names() {
    let site = Site::new();
    let _member = site.start(1, ETCD);
    for url in etcd_urls(&site) {
        LOCAL_NAMES.iter().for_each(|host| wait_until_served(&url, host));
        assert_eq!(status(&url, PAGE), 421, "{url}");
        assert_eq!(status_with(&url, PAGE, Some("root:made-up")), 421, "{url}");
    }
    for path in PROBES.iter().chain(&["/readyz/linearizable_read"]) {
        wait_until_served(&format!("{}{path}", site.url(1)), PAGE);
        wait_until_served(&format!("http://{}:11381{path}", site.host), PAGE);
    }
    assert_eq!(status(&format!("{}/version", site.url(1)), PAGE), 200);
    assert_eq!(status(&proxy(&site), "proxy.example"), 421);

    let curl = format!("curl -s -o /dev/null -w %{{http_code}} -H Host:{PAGE}");
    let grpc = "--http2-prior-knowledge -H content-type:application/grpc --data-binary @empty";
    std::fs::write(site.path("empty"), [0; 5]).unwrap();
    for (rest, expected) in [
        ("-d {} HOST:11379/v3/maintenance/status".to_owned(), "421"),
        ("-X OPTIONS HOST:11379/".to_owned(), "200"),
        (format!("{grpc} HOST:11379/etcdserverpb.Maintenance/Status"), "200"),
        // Another member may know this one by any name. Its batch is read, and found malformed.
        ("-H content-type:application/x-gryadka-batch -d x HOST:11380/peer/v1/batch".into(), "400"),
    ] {
        assert_eq!(site.shell(&format!("{curl} {rest}")).unwrap(), expected, "{rest}");
    }
}

#[test]
fn a_whitelist_wins_and_admits_the_name_that_a_local_proxy_passes() {
    // The statuses of the four listeners under the page's name, and under localhost.
    for (whitelist, foreign, local) in [
        ("*", [200; 4], [200; 4]),
        ("local,proxy.example", [421; 4], [200; 4]),
        ("proxy.example", [421; 4], [421, 200, 200, 421]),
    ] {
        let site = Site::new();
        let _member = site.start(1, &format!("{ETCD} --host-whitelist={whitelist}"));
        let urls = etcd_urls(&site);
        urls.iter().for_each(|url| wait_until_served(url, "proxy.example"));
        assert_eq!(status(&proxy(&site), "proxy.example"), 200, "{whitelist}");
        assert_eq!(urls.each_ref().map(|url| status(url, PAGE)), foreign, "{whitelist}");
        assert_eq!(urls.each_ref().map(|url| status(url, "localhost")), local, "{whitelist}");
    }
}

#[test]
fn a_unix_socket_takes_any_name() {
    let site = Site::new();
    let _member = site.start(1, "--listen-client-urls=unix://member.sock");
    let curl = "curl -sf --unix-socket member.sock http://member.sock/v2/members";
    wait_until("it serves", || site.shell(curl).is_ok());
}

#[test]
fn a_valid_login_of_etcd_passes_under_any_name() {
    let site = Site::new();
    std::fs::write(site.path("password"), "tulip").unwrap();
    let _member = site.start(1, &format!("{ETCD} --root-password-file=password --bcrypt-cost=4"));
    let login = site.call(1, "auth/authenticate", &json!({ "name": "root", "password": "tulip" }));
    let [client, _, metrics, dashboard] = etcd_urls(&site);
    for url in [client, metrics, dashboard] {
        let logins = [None, Some("root:rose"), Some("root:tulip"), login["token"].as_str()];
        assert_eq!(logins.map(|it| status_with(&url, PAGE, it)), [421, 401, 200, 200], "{url}");
    }
    let curl = format!("curl -sf -H Host:{PAGE} HOST:11379/v3");
    let login = r#"'{"name": "root", "password": "tulip"}'"#;
    site.shell(&format!("{curl}/auth/authenticate -d {login}")).unwrap();
    let range = format!(r#"{curl}/kv/range -d '{{"key": "aw=="}}'"#);
    site.shell(&format!("{range} -H Authorization:root:tulip")).unwrap();
    site.shell(&range).unwrap_err();
}

#[test]
fn a_valid_login_of_the_users_file_passes_under_any_name() {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    file["users"] = "users.json".into();
    let mut cluster = Cluster::prepare(Protocol::Caspaxos, &file, address);
    let users = json!({ "ann": { "role": "read", "token": Token::of("tulip") } });
    std::fs::write(cluster.dir.path().join("users.json"), users.to_string()).unwrap();
    cluster.launch(0);
    for base in [cluster.url(0), cluster.admin_url(0)] {
        PROBES.iter().for_each(|path| wait_until_served(&format!("{base}{path}"), PAGE));
        let (url, logins) =
            (format!("{base}/metrics"), [None, Some("Bearer x"), Some("Bearer tulip")]);
        assert_eq!(logins.map(|it| status_with(&url, PAGE, it)), [421, 401, 200], "{url}");
    }
    // On the client listener this path is a key, and not a health check.
    assert_eq!(status(&format!("{}/readyz/k", cluster.url(0)), PAGE), 421);
}

#[test]
fn raftkvd_knows_its_own_name_and_takes_a_whitelist() {
    for (whitelist, through_proxy) in [("", 421), ("local, proxy.example", 200)] {
        let (directory, host) = (crate::support::directory(), own_address());
        let line = format!("--name own.example --host {host} --cluster http://{host}:9021");
        let mut command = Command::new(program("raftkvd"));
        command.args(line.split(' ')).current_dir(&directory);
        command.env("GRYADKA_HOST_WHITELIST", whitelist);
        let _member = start(command, &directory.path().join("log"));
        let url = format!("http://{host}:9121/v2/members");
        LOCAL_NAMES.iter().for_each(|host| wait_until_served(&url, host));
        assert_eq!([PAGE, "proxy.example"].map(|it| status(&url, it)), [421, through_proxy]);
    }
}

/// The containers listen on all addresses, although their ports are published only on loopback.
#[test]
fn the_variables_of_compose_protect_listeners_on_all_addresses() {
    const SCRIPT: &str =
        include_str!("host_names/the_variables_of_compose_protect_listeners_on_all_addresses.sh");
    run_on_own_host(SCRIPT);
}

/// `kubectl port-forward` and sidecars connect to a pod's wildcard listener on loopback.
#[test]
fn a_wildcard_listener_checks_the_connections_that_arrive_on_loopback() {
    run_on_own_host(include_str!("host_names/wildcard_listeners.sh"));
}
