//! `gryadka-etcd`, operated with etcd's own tools.

use std::fs;
use std::process::Command;
use std::time::Duration;

use load::cluster::ends_with_stdin;
use net::tls::{Authority, Holder};

use crate::support::site::Site;
use crate::support::{
    own_address, request, require, start, use_programs, wait_for_end, wait_until,
};

/// Runs the unit's command as systemd would.
const SYSTEM: &str = include_str!("command/system.sh");

#[test]
fn the_documented_commands_replace_etcd_and_bring_it_back() {
    let (dir, host) = (crate::support::directory(), own_address());
    let root = dir.path().display();
    let (client, peer) = (format!("http://{host}:12379"), format!("http://{host}:12380"));
    let settings = format!(
        "ETCD_NAME=one\nETCD_DATA_DIR={root}/data\nETCD_INITIAL_CLUSTER=one={peer}\n\
         ETCD_LISTEN_CLIENT_URLS={client}\nETCD_ADVERTISE_CLIENT_URLS={client}\n\
         ETCD_LISTEN_PEER_URLS={peer}\nETCD_INITIAL_ADVERTISE_PEER_URLS={peer}\n"
    );
    fs::create_dir(dir.path().join("default")).unwrap();
    fs::write(dir.path().join("default/etcd"), settings).unwrap();
    for name in ["bin", "logrotate.d", "var/etcd", "host"] {
        fs::create_dir_all(dir.path().join(name)).unwrap();
    }
    let rotation = include_str!("../../../configs/gryadka-etcd.logrotate");
    fs::write(dir.path().join("logrotate.d/gryadka-etcd"), rotation).unwrap();
    let there = commands_of(include_str!("../../../docs/etcd/from-etcd.md"));
    let back = commands_of(include_str!("../../../docs/etcd/back-to-etcd.md"));
    // The verification of the way back must fail while gryadka serves, although the data is equal.
    let verify = back.lines().last().unwrap();
    let early = format!("cp before.db leader.db\nif {verify}; then exit 1; fi");
    let script = format!("{SYSTEM}{there}{early}\nwrite b\n{back}write c\nsystemctl stop etcd")
        .replace("/etc/", &format!("{root}/"))
        .replace("/usr/local/", &format!("{root}/"))
        .replace("/var/log/", &format!("{root}/var/"))
        .replace("/usr/bin/gryadka-etcd", "gryadka-etcd")
        .replace("10.0.0.1 10.0.0.2 10.0.0.3", &host);
    for name in ["etcd", "etcdctl", "curl"] {
        require(name);
    }
    let mut shell = ends_with_stdin("bash");
    shell.args(["-ec", &script]).current_dir(dir.path());
    use_programs(&mut shell);
    shell.env("ETCDCTL_ENDPOINTS", client).env("ETCDCTL_COMMAND_TIMEOUT", "60s");
    let mut shell = start(shell, &dir.path().join("log"));
    assert!(wait_for_end(&mut shell).success(), "{}", shell.log());
    let log = shell.log();
    let seen: Vec<_> = log.lines().filter_map(|line| Some(line.split_once("seen: ")?.1)).collect();
    let expected = [
        r#"etcd "Revision":2"Key":"a""#,
        r#"gryadka "Revision":3"Key":"a""Key":"b""#,
        r#"etcd "Revision":4"Key":"a""Key":"b""Key":"c""#,
    ];
    assert_eq!(seen, expected, "{log}");
    assert_eq!(log.matches("No differences in").count(), 2, "{log}");
    let audit = fs::read_to_string(dir.path().join("var/etcd/audit.log")).unwrap();
    assert!(audit.contains("\"b\""), "{audit}");
}

/// The commands of a guide, up to its table of failures.
fn commands_of(page: &str) -> String {
    let blocks = page.split("\n## Failures").next().unwrap().split("```");
    let typed = |block: &str| match block.split_once('\n') {
        Some(("sh", commands)) => commands.to_owned(),
        Some(("console", text)) => {
            text.split_inclusive('\n').flat_map(|it| it.strip_prefix("$ ")).collect()
        }
        _ => String::new(),
    };
    blocks.map(typed).collect()
}

/// Clients and peers have different CAs, and no certificate names a member.
const TLS_FLAGS: &str = "--name=m/# --data-dir=# --heartbeat-interval=500 --election-timeout=5000 \
    --listen-client-urls=https://HOST:1#379,https://HOST:1#378 \
    --advertise-client-urls=https://HOST:1#379 \
    --listen-peer-urls=https://HOST:1#380 \
    --initial-advertise-peer-urls=https://HOST:1#380 \
    --listen-metrics-urls=http://HOST:1#381 \
    --cert-file=server.pem --key-file=server.key --trusted-ca-file=ca.pem \
    --peer-cert-file=peer.pem --peer-key-file=peer.key --peer-trusted-ca-file=peer-ca.pem";

impl Site {
    fn issue(&self, ca: &str, file: &str) {
        let at = |name: String| self.path(&name);
        let holder = Holder::Node { name: "host", hosts: std::slice::from_ref(&self.host) };
        let files = (&*at(format!("{file}.pem")), &*at(format!("{file}.key")));
        let authority = Authority::open(&at(format!("{ca}.pem"))).unwrap();
        authority.issue(&holder, Duration::from_hours(2400), files).unwrap();
    }

    /// The output of a tool, once it succeeds.
    fn run(&self, line: &str) -> String {
        let mut output = None;
        wait_until(line, || {
            output = self.try_run(line);
            output.is_some()
        });
        output.unwrap()
    }

    fn try_run(&self, line: &str) -> Option<String> {
        let (tool, rest) = line.split_once(' ').unwrap();
        let mut command = Command::new(require(tool));
        command.args(rest.split_whitespace()).current_dir(&self.dir).env("NO_PROXY", "*");
        let output = command.env("no_proxy", "*").output().unwrap();
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    }

    fn tls_ctl(&self, port: u16, rest: &str) -> String {
        let tls = "--cacert ca.pem --cert server.pem --key server.key --command-timeout 60s";
        self.run(&format!("etcdctl --endpoints https://{}:{port} {tls} {rest}", self.host))
    }

    /// The status of a GET at member 1; `None` if the handshake fails.
    fn tls_status(&self, certificate: Option<&str>, path: &str) -> Option<String> {
        let own = certificate.map(|it| format!("--cert {it}.pem --key {it}.key"));
        let (own, url) = (own.unwrap_or_default(), format!("https://{}:11378{path}", self.host));
        self.try_run(&format!("curl -s -o /dev/null -w %{{http_code}} --cacert ca.pem {own} {url}"))
    }
}

#[test]
fn a_member_with_etcds_tls_rules_is_joined_reset_moved_renewed_and_forced_to_go_on_alone() {
    let site = Site::with_flags(own_address(), TLS_FLAGS);
    let host = &site.host;
    site.issue("ca", "server");
    site.issue("peer-ca", "peer");
    let mut first = site.start(1, "");
    site.tls_ctl(11379, "put color green");

    for (path, status) in
        [("/version", "200"), ("/v2/members", "200"), ("/v2/keys/", "404"), ("/color", "404")]
    {
        assert_eq!(site.tls_status(Some("server"), path).as_deref(), Some(status), "{path}");
    }
    for (method, path, status) in
        [("GET", "/metrics", 200), ("GET", "/v2/admin/backup", 404), ("POST", "/v3/kv/range", 404)]
    {
        let response = request(method, &format!("http://{host}:11381{path}"), None).unwrap();
        assert_eq!(response.status, status, "{path}");
    }
    for (certificate, cause) in [(None, "no certificate"), (Some("peer"), "its certificate")] {
        wait_until(cause, || {
            assert_eq!(site.tls_status(certificate, "/version"), None);
            first
                .log()
                .lines()
                .any(|line| line.contains("rejected connection") && line.contains(cause))
        });
    }

    let cluster = format!("m/1=https://{host}:11380,m/2=https://{host}:12380");
    site.tls_ctl(11379, &format!("member add m/2 --learner --peer-urls https://{host}:12380"));
    let joining = format!("--initial-cluster={cluster} --initial-cluster-state=existing");
    let mut second = site.start(2, &joining);
    let read = "get color --print-value-only --consistency s";
    wait_until("the new member has the key", || site.tls_ctl(12379, read) == "green\n");
    wait_until("it is listed by name", || site.tls_ctl(11379, "member list").contains(", m/2, "));

    // After a reset it is rejected. Once it is added again, no second reset is needed.
    let id_of_second = || {
        let list = site.tls_ctl(11379, "member list");
        let line = list.lines().find(|line| line.contains(", m/2, ")).unwrap();
        line.split_once(',').unwrap().0.to_owned()
    };
    second.kill();
    fs::remove_dir_all(site.path("2/member")).unwrap();
    let mut second = site.start(2, &format!("{joining} --self-repair=false"));
    assert_eq!(wait_for_end(&mut second).code(), Some(1), "{}", second.log());
    let remove = format!("member remove {}", id_of_second());
    assert!(second.log().contains("its data is gone"));
    assert!(second.log().contains(&format!(
        "restore its newest data, start it with self-repair on, or replace it: `etcdctl {remove}`"
    )));
    site.tls_ctl(11379, &remove);
    site.tls_ctl(11379, &format!("member add m/2 --learner --peer-urls https://{host}:12380"));
    let mut second = site.start(2, &joining);
    wait_until("it has joined again", || site.tls_ctl(11379, "member list").contains(", m/2, "));
    site.tls_ctl(12379, "put color blue");

    // It moves while it is down, and starts without `initial-*` settings for its new address.
    second.kill();
    let moved = format!("https://{host}:12382");
    site.tls_ctl(11379, &format!("member update {} --peer-urls {moved}", id_of_second()));
    for color in ["red", "green"] {
        site.tls_ctl(11379, &format!("put color {color}"));
        second.kill();
        second = site.start(2, &format!("{joining} --listen-peer-urls={moved}"));
        wait_until("it has caught up", || site.tls_ctl(12379, read).trim() == color);
    }

    // The new CA's clients are admitted, and trust the server, without a signal.
    ["ca.pem", "ca.key"].iter().for_each(|file| fs::remove_file(site.path(file)).unwrap());
    site.issue("ca", "server");
    wait_until("the reload", || site.tls_status(Some("server"), "/version").is_some());

    first.kill();
    second.kill();
    let _first = site.start(1, "--force-new-cluster --initial-cluster=ignored");
    site.tls_ctl(11379, "put other value");
    assert_eq!(site.tls_ctl(11379, read), "green\n");
    assert_eq!(site.tls_ctl(11379, "member list").lines().count(), 1);
}
