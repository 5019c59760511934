//! What launchers, monitoring and configuration management rely on.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram, UnixListener};

use serde_json::{Value, json};

use super::{Site, wait_until_ready};
use crate::support::{
    TIMEOUT, get, program, put, request, require, start, uninterrupted, wait_for_end, wait_for_log,
    wait_for_metric, wait_until,
};

#[test]
fn a_launcher_gets_any_port_a_unix_socket_and_both_signs_of_readiness() {
    let site = Site::new();
    let name = format!("gryadka-{}", site.host);
    let systemd = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    // A killed member leaves this behind.
    drop(UnixListener::bind(site.dir.path().join("localhost:1")).unwrap());
    let urls = "http://HOST:0,unix://localhost:1";
    let flags = format!(
        "--listen-client-urls={urls} --advertise-client-urls={urls} \
         --listen-peer-urls=http://HOST:0 --max-concurrent-streams=7"
    );
    let mut command = site.command(&program("gryadka-etcd"), 1, &flags);
    command.env("NOTIFY_SOCKET", format!("@{name}"));
    let mut member = site.launch(1, command);
    let mut message = [0; 8];
    systemd.set_read_timeout(Some(TIMEOUT)).unwrap();
    while &message != b"READY=1\n" {
        uninterrupted(|| systemd.recv(&mut message)).unwrap();
    }
    wait_until_ready(&member);

    let log = member.log();
    let lines = Vec::from_iter(log.lines().map(|it| serde_json::from_str::<Value>(it).unwrap()));
    assert!(lines.iter().all(|line| line["caller"].as_str().unwrap().contains(':')), "{log}");
    let mut messages = lines.iter().map(|line| line["msg"].as_str().unwrap());
    let (_, address) = messages.find_map(|it| it.split_once("client listener at http://")).unwrap();
    let etcdctl = "etcdctl --dial-timeout 100s --command-timeout 100s --endpoints";
    site.shell(&format!("{etcdctl} unix://localhost:1 put color green")).unwrap();
    assert!(site.shell(&format!("{etcdctl} {address} get color")).unwrap().contains("green"));
    let listed = site.shell(&format!("{etcdctl} {address} member list")).unwrap();
    assert!(listed.contains("unix://localhost:1"), "{listed}");
    let health = site.shell("curl -s --unix-socket localhost:1 http://localhost/health").unwrap();
    assert!(health.contains("true"), "{health}");

    let mut client = TcpStream::connect(address).unwrap();
    client.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
    let mut header = [0; 9];
    client.read_exact(&mut header).unwrap();
    let mut settings = vec![0; header[2].into()];
    client.read_exact(&mut settings).unwrap();
    assert!(settings.chunks(6).any(|it| it == [0, 3, 0, 0, 0, 7]), "{settings:?}");

    let mut second = site.start(2, "--listen-client-urls=unix://localhost:1");
    assert_eq!(wait_for_end(&mut second).code(), Some(1), "it must not take the socket over");
    assert!(site.dir.path().join("localhost:1").exists());
    member.signal("TERM");
    assert!(wait_for_end(&mut member).success());
}

#[test]
fn indices_leases_and_metrics_read_as_in_etcd() {
    let site = Site::new();
    let (member, url) = (site.start(1, "--enable-v2"), site.url(1));
    wait_until_ready(&member);
    let read = get(&format!("{url}/v2/keys/job"));
    let index: u64 = read.header("x-etcd-index").unwrap().parse().unwrap();
    assert!(index > 0, "clients take 0 to mean now");
    assert_eq!(put(&format!("{url}/v2/keys/job?value=1"), b"").status, 201);
    let event = get(&format!("{url}/v2/keys/job?wait=true&waitIndex={}", index + 1)).json();
    assert_eq!(event["node"]["value"], "1");

    for (id, ttl) in [(2, 9000), (4, 6000), (3, 6000), (1, 3000)] {
        site.call(1, "lease/grant", &json!({ "ID": id, "TTL": ttl }));
    }
    let listed = site.call(1, "lease/leases", &json!({}))["leases"].clone();
    assert_eq!(listed, json!([{ "ID": "1" }, { "ID": "4" }, { "ID": "3" }, { "ID": "2" }]));

    site.call(1, "lease/revoke", &json!({ "ID": 4 }));
    site.call(1, "kv/range", &json!({ "key": "aw==" }));
    let header = site.call(1, "kv/put", &json!({ "key": "aw==" }))["header"].clone();
    let id: u64 = header["member_id"].as_str().unwrap().parse().unwrap();
    let version = get(&format!("{url}/version")).json();
    for line in [
        format!("etcd_server_version{{server_version={}}} 1", version["etcdserver"]),
        format!("etcd_server_id{{server_id=\"{id:x}\"}} 1"),
        "etcd_debugging_mvcc_keys_total 1".into(),
        "etcd_debugging_mvcc_watcher_total 0".into(),
        "etcd_mvcc_range_total 1".into(),
        "etcd_debugging_lease_granted_total 4".into(),
        "etcd_debugging_lease_revoked_total 1".into(),
    ] {
        wait_for_metric(&url, &line);
    }
    let log = member.log();
    assert!(log.contains(&format!("member {id:x}")) && !log.contains(&id.to_string()), "{log}");
}

#[test]
fn members_are_listed_before_a_login_and_only_a_new_password_ends_a_watch() {
    let site = Site::new();
    let member = site.start(1, "--bcrypt-cost=4");
    wait_until_ready(&member);
    let etcdctl = "etcdctl --dial-timeout 100s --command-timeout 100s --endpoints HOST:11379";
    let root = format!("{etcdctl} --user root:secret");
    for words in ["user add root:secret", "user grant-role root root", "auth enable"] {
        site.shell(&format!("{etcdctl} {words}")).unwrap();
    }
    assert_eq!(site.try_call(1, "cluster/member/list", &json!({}))["members"][0]["name"], "m1");
    assert!(site.try_call(1, "kv/range", &json!({ "key": "aw==" }))["header"].is_null());

    let mut command = load::cluster::ends_with_stdin(require("etcdctl"));
    command
        .args(root.replace("HOST", &site.host).split(' ').skip(1))
        .args(["watch", "--rev=1", "k"]);
    let mut watch = start(command, &site.dir.path().join("watch.log"));
    for value in ["before", "after"] {
        site.shell(&format!("{root} put k {value}")).unwrap();
        wait_for_log(&watch, value);
        site.shell(&format!("echo secret | {root} user passwd root --interactive=false")).unwrap();
    }
    site.shell(&format!("echo other | {root} user passwd root --interactive=false")).unwrap();
    wait_for_end(&mut watch);
}

#[test]
fn one_port_serves_clients_with_and_without_tls() {
    let site = Site::new();
    let flags = "--auto-tls --host-whitelist=HOST --listen-client-urls=http://HOST:11379,https://HOST:11379";
    let member = site.start(1, flags);
    wait_until_ready(&member);
    let etcdctl = "etcdctl --dial-timeout 100s --command-timeout 100s --endpoints";
    let any = "--insecure-transport=false --insecure-skip-tls-verify";
    site.shell(&format!("{etcdctl} https://HOST:11379 {any} put k v")).unwrap();
    assert_eq!(site.shell(&format!("{etcdctl} http://HOST:11379 get k")).unwrap(), "k\nv\n");
    for scheme in ["http", "https"] {
        let health = site.shell(&format!("curl -sk {scheme}://HOST:11379/health")).unwrap();
        assert!(health.contains("true"), "{health}");
        let other = format!("curl -skf -H Host:other {scheme}://HOST:11379/health");
        assert_eq!(site.shell(&other).is_ok(), scheme == "https");
    }
}

#[test]
fn gateway_calls_beyond_the_limit_on_streams_wait() {
    let site = Site::new();
    let member = site.start(1, "--max-concurrent-streams=1");
    wait_until_ready(&member);
    let mut watch = TcpStream::connect((&*site.host, 11379)).unwrap();
    let body = r#"{"create_request":{"key":"aw=="}}"#;
    let head = format!("POST /v3/watch HTTP/1.1\r\nhost: h\r\ncontent-length: {}", body.len());
    write!(watch, "{head}\r\n\r\n{body}").unwrap();
    let mut status = [0; 12];
    watch.read_exact(&mut status).unwrap();
    assert_eq!(&status, b"HTTP/1.1 200");
    let range = r#"curl -sS --max-time 1 -d '{"key":"aw=="}' http://HOST:11379/v3/kv/range"#;
    assert!(site.shell(range).unwrap_err().contains("timed out"));
    drop(watch);
    site.call(1, "kv/range", &json!({ "key": "aw==" }));
}

#[test]
fn a_member_that_awaits_a_restore_serves_nobody_before_it() {
    let site = Site::new();
    let _member = site.start(1, "--await-restore");
    let status = format!("{}/v2/admin/restore", site.url(1));
    wait_until("it awaits the restore", || {
        request("GET", &status, None).is_ok_and(|it| it.status == 200 && it.json()["mark"] != 0)
    });
    let key = json!({ "key": "aw==" });
    assert!(site.try_call(1, "kv/put", &key)["header"].is_null());
    assert!(site.try_call(1, "kv/range", &key)["header"].is_null());

    let source = site.start(2, "");
    wait_until_ready(&source);
    site.call(2, "kv/put", &json!({ "key": "aw==", "value": "dg==" }));
    for words in ["backup --endpoints HOST:12379", "restore --endpoints HOST:11379"] {
        site.shell(&format!("{} {words} saved", program("gryadkactl").display())).unwrap();
    }
    assert_eq!(site.call(1, "kv/range", &key)["kvs"][0]["value"], "dg==");
}

#[test]
fn a_password_goes_to_another_host_without_tls_only_on_request() {
    let site = Site::new();
    let member = site.start(1, "--bcrypt-cost=4");
    wait_until_ready(&member);
    site.call(1, "auth/user/add", &json!({ "name": "root", "password": "secret" }));
    site.call(1, "auth/user/grant", &json!({ "user": "root", "role": "root" }));
    site.call(1, "auth/enable", &json!({}));
    // The resolver takes this number for the address, but it does not look like loopback.
    let host = u32::from(site.host.parse::<std::net::Ipv4Addr>().unwrap());
    let ctl = program("gryadkactl");
    let backup = format!(
        "GRYADKA_TOKEN=root:secret {} backup --endpoints {host}:11379 saved",
        ctl.display()
    );
    assert!(site.shell(&backup).unwrap_err().contains("401"));
    site.shell(&format!("GRYADKA_PLAINTEXT_TOKEN=1 {backup}")).unwrap();
}

#[test]
fn a_stray_await_restore_does_not_hold_a_cluster_that_has_only_users_or_leases() {
    for (path, body) in
        [("auth/role/add", json!({ "name": "reader" })), ("lease/grant", json!({ "TTL": 3600 }))]
    {
        let site = Site::new();
        let member = site.start(1, "");
        site.call(1, path, &body);
        drop(member);
        let member = site.start(1, "--await-restore");
        wait_for_log(&member, "already in use");
        drop(member);
        let _member = site.start(1, "");
        site.call(1, "kv/put", &json!({ "key": "aw==" }));
    }
}

#[test]
fn a_member_whose_repairs_keep_failing_exits_with_69() {
    let site = Site::new();
    let member = site.start(1, "--self-repair");
    let path = site.dir.path().join("m1/member/gryadka/repair.json");
    wait_until("it has joined", || path.exists());
    drop(member);
    let mut record: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    record["attempts"] = json!(vec![std::time::UNIX_EPOCH.elapsed().unwrap().as_secs(); 6]);
    std::fs::write(&path, record.to_string()).unwrap();

    let unit = include_str!("../../../../configs/gryadka@.service");
    assert!(unit.contains("\nRestartPreventExitStatus=69 "));
    let command = site.command(&program("gryadka-etcd"), 1, "--self-repair");
    let mut member = site.launch(1, command);
    assert_eq!(wait_for_end(&mut member).code(), Some(69), "{}", member.log());
}

#[test]
fn a_log_file_may_be_a_url_and_only_the_first_yaml_document_counts() {
    let site = Site::new();
    let (client, peer, directory) = (site.url(1), site.peer(1), site.dir.path().display());
    let file = format!(
        "name: first\ndata-dir: first.etcd\nlog-outputs: [stderr, 'file://{directory}/a%20b.log']\n\
         listen-client-urls: {client}\nadvertise-client-urls: {client}\nlisten-peer-urls: {peer}\n\
         initial-advertise-peer-urls: {peer}\ninitial-cluster: first={peer}\n---\nname: second\n: ["
    );
    std::fs::write(site.path("etcd.yaml"), file).unwrap();
    wait_until_ready(&site.start(1, "--config-file=etcd.yaml"));
    let log = std::fs::read_to_string(site.path("a b.log")).unwrap();
    assert!(log.contains("first YAML document") && site.path("first.etcd").is_dir(), "{log}");
}
