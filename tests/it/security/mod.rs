//! Certificates and users, with real nodes, curl, and the tools of an operator.

mod credentials;
mod files_and_text;
mod host_names;
mod ipv6;
mod lone_member;
mod node_certificates;
mod recovery;
mod renewals;
mod rotation;

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::path::Path;
use std::process::{Command, Output};

use net::tls::{Files, Tls};
use peer::{BATCH_CONTENT_TYPE, BATCH_PATH};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use serde_json::json;
use tokio_rustls::rustls::ClientConnection;

use crate::support::campaign::{is_campaign, judge, rounds};
use crate::support::redis_server::RedisServer;
use crate::support::{
    Cluster, Protocol, file_at, move_to_redis, own_address, program, require, wait_for_end,
    wait_until, write,
};

on_both_protocols! {
    nodes_and_users_are_known_by_certificates_and_tokens
}

#[test]
fn an_acceptor_in_redis_has_a_password() {
    let address = own_address();
    let redis = RedisServer::at(&address, 6381, &[]);
    redis.command("CONFIG SET requirepass secret");
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    move_to_redis(&mut file, &address, 6381);
    let start = |password: Option<&str>| {
        let mut cluster = Cluster::with_command(Protocol::Caspaxos, &file, address.clone(), || {
            let mut node = Command::new(program("gryadka"));
            node.envs(password.map(|password| ("GRYADKA_REDIS_PASSWORD", password)));
            node
        });
        cluster.launch(0);
        cluster
    };
    for wrong in [None, Some("guessed")] {
        let cluster = start(wrong);
        cluster.wait_for_log(0, "set GRYADKA_REDIS_PASSWORD");
    }
    let cluster = start(Some("secret"));
    cluster.wait_ready(0);
    write(&format!("{}/k", cluster.url(0)), b"v");
}

#[test]
fn an_acceptor_in_redis_is_reached_over_tls() {
    const PORT: u16 = 6382;
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    move_to_redis(&mut file, &address, PORT);
    let certificates = tempfile::tempdir().unwrap();
    let directory = certificates.path();
    let mut secure = file.clone();
    secure["tls"] = json!({ "directory": "." });
    std::fs::write(directory.join("cluster.json"), secure.to_string()).unwrap();
    operate(directory, "certs cluster.json", &[]);
    let path = |name: &str| directory.join(name).to_str().expect("a plain path").to_owned();
    let [authority, certificate, key] = ["ca.pem", "p1.pem", "p1.key"].map(path);
    let port = PORT.to_string();
    let tls = ["--tls-port", &port, "--tls-ca-cert-file", &authority];
    let tls = [&tls[..], &["--tls-cert-file", &certificate, "--tls-key-file", &key]].concat();
    let _redis = RedisServer::at(&address, PORT + 1, &tls);
    let mut cluster = Cluster::with_command(Protocol::Caspaxos, &file, address, || {
        let mut node = Command::new(program("gryadka"));
        node.env("GRYADKA_REDIS_CACERT", &authority);
        node.env("GRYADKA_REDIS_CERT", &certificate).env("GRYADKA_REDIS_KEY", &key);
        node
    });
    cluster.launch(0);
    cluster.wait_ready(0);
    write(&format!("{}/k", cluster.url(0)), b"v");
}

/// Runs a tool among the files of a cluster.
fn run(directory: &Path, command: &mut Command) -> Output {
    command.current_dir(directory).output().expect("it runs")
}

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// What gryadkactl prints, which has to succeed.
fn operate(directory: &Path, arguments: &str, environment: &[(&str, &str)]) -> String {
    let mut command = Command::new(program("gryadkactl"));
    command.args(arguments.split(' ')).envs(environment.iter().copied());
    let output = run(directory, &mut command);
    assert!(output.status.success(), "{arguments}: {output:?}");
    text(&output)
}

/// The error message of a command line that must fail.
fn failure(directory: &Path, line: &str) -> String {
    let (name, arguments) = line.split_once(' ').unwrap();
    let output = run(directory, Command::new(program(name)).args(arguments.split_whitespace()));
    assert_matches!(output.status.code(), Some(1 | 2), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Nodes with certificates, not yet started.
fn with_certificates(protocol: Protocol, count: usize) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, protocol, count);
    file["tls"] = json!({ "directory": "certs" });
    let cluster = Cluster::prepare(protocol, &file, address);
    operate(cluster.dir.path(), "certs cluster.json", &[]);
    cluster
}

/// Waits until a write of `value` to the key `k` succeeds over TLS.
fn write_secure(directory: &Path, url: &str, value: &str) {
    let put = format!("--cacert certs/ca.pem --request PUT --data {value}");
    wait_until("the key is written", || curl(directory, &put, &format!("{url}/k")).0 == "204");
}

/// The status that curl gets, 000 for none, and the body.
fn curl(directory: &Path, arguments: &str, url: &str) -> (String, String) {
    let mut command = Command::new(require("curl"));
    command.args(["--silent", "--max-time", "20", "--write-out", "\n%{http_code}"]);
    command.args(arguments.split_whitespace()).arg(url);
    let output = text(&run(directory, &mut command));
    let (body, status) = output.rsplit_once('\n').unwrap_or(("", &output));
    (status.to_owned(), body.trim_end().to_owned())
}

fn nodes_and_users_are_known_by_certificates_and_tokens(protocol: Protocol) {
    let address = own_address();
    let mut file = file_at(&address, protocol, 3);
    file["tls"] = json!({ "directory": "certs" });
    file["users"] = "users.json".into();
    let mut cluster = Cluster::prepare(protocol, &file, address);
    let directory = cluster.dir.path().to_owned();
    let directory = directory.as_path();
    std::fs::create_dir(directory.join("certs")).unwrap();
    // Who makes the first certificates may have said already where they will be.
    let trust = ("GRYADKA_CACERT", "certs/ca.pem");
    assert_eq!(operate(directory, "certs cluster.json", &[trust]).lines().count(), 3);
    assert_eq!(operate(directory, "certs cluster.json", &[]), "", "all are there");
    operate(directory, "certs cluster.json --client batch", &[]);
    operate(directory, "certs cluster.json --client ann", &[]);
    let ann = operate(directory, "user ann users.json --role admin", &[]);
    let eve = operate(directory, "user eve users.json --role read", &[]);
    operate(directory, "user batch users.json --role write --keys jobs", &[]);
    operate(directory, "check cluster.json", &[]);
    (0..3).for_each(|index| cluster.launch(index));

    const TRUST: &str = "--cacert certs/ca.pem";
    for index in 0..3 {
        let health = format!("{}/health", cluster.url(index));
        wait_until("it serves", || curl(directory, TRUST, &health).0 == "200");
    }
    let ask = |who: &str, index: usize, path: &str| {
        curl(directory, &format!("{TRUST} {who}"), &format!("{}{path}", cluster.url(index)))
    };
    let (ann_asks, eve_asks) = (format!("--oauth2-bearer {ann}"), format!("--user eve:{eve}"));
    let node_asks = "--cert certs/p1.pem --key certs/p1.key";
    let batch_asks = "--cert certs/batch.pem --key certs/batch.key";
    wait_until("a value is written", || {
        ask(&format!("{ann_asks} --upload-file cluster.json"), 0, "/k").0 == "204"
    });
    let put = "--request PUT --data value=v";
    for (who, more, path, expected) in [
        ("", "", "/k", "401"),
        ("--oauth2-bearer x", "", "/k", "401"),
        (&eve_asks, "", "/k", "200"),
        (&eve_asks, put, "/v2/keys/k", "403"),
        (&ann_asks, put, "/v2/keys/k", "201"),
        (&ann_asks, put, "/v2/keys/%00configuration", "400"),
        (batch_asks, put, "/v2/keys/jobs/1", "201"),
        (batch_asks, "", "/k", "403"),
        (batch_asks, "", "/v2/admin/clients", "403"),
        ("", "", "/v2/admin/clients", "401"),
        (node_asks, &format!("--oauth2-bearer {eve}"), "/v2/admin/clients", "403"),
        (node_asks, "--json {}", "/v2/admin/clients/disconnect", "401"),
        ("", "", "/version", "200"),
    ] {
        // It exists after the first time, and its former value is 200.
        let (status, body) = ask(&format!("{who} {more}"), 1, path);
        let is_expected = status == expected || expected == "201" && status == "200";
        assert!(is_expected, "{who} {more} {path}: {status} {body}");
    }

    wait_until("an admin's certificate gets the clients of all nodes", || {
        let who = format!("{TRUST} --cert certs/ann.pem --key certs/ann.key");
        let url = format!("{}/clients", cluster.admin_url(0));
        curl(directory, &who, &url).1.contains(r#""failures":[]"#)
    });

    // Some of etcd's clients take an answer without an error code for success.
    let (status, body) = ask("", 1, "/v2/keys/k");
    assert!(status == "401" && body.contains("\"errorCode\":110"), "{status} {body}");

    // Who does not speak TLS, does not trust the node, or speaks an old version.
    let url = format!("{}/version", cluster.url(2));
    let plain = curl(directory, "", &url.replace("https", "http"));
    assert_eq!(plain, ("400".into(), "This listener speaks TLS: ask it by https.".into()));
    assert_eq!(curl(directory, "", &url).0, "000");
    assert_eq!(curl(directory, &format!("{TRUST} --tls-max 1.1"), &url).0, "000");
    assert_eq!(curl(directory, &format!("{TRUST} --tls-max 1.2"), &url).0, "200");
    // The tools of an operator.
    let as_ann = [trust, ("GRYADKA_TOKEN", ann.as_str())];
    assert_eq!(operate(directory, "get --cluster cluster.json k", &as_ann), "v");
    operate(directory, "status --cluster cluster.json --wait 2m", &as_ann);
    if protocol == Protocol::Caspaxos {
        for step in ["shrink", "wipe", "grow"] {
            operate(directory, &format!("acceptors {step} a3 --cluster cluster.json"), &as_ann);
        }
    } else {
        // Nothing is said to it in the clear, whatever was typed.
        let added = ask(&format!("{ann_asks} --data http://localhost:1"), 0, "/4");
        assert_eq!(added.0, "202", "{added:?}");
        wait_until("it is listed", || {
            ask(&ann_asks, 0, "/v2/members").1.contains("https://localhost:1")
        });
        assert_eq!(ask(&format!("{ann_asks} --request DELETE"), 0, "/4").0, "204");
    }
    let mut stranger = Command::new(program("gryadkactl"));
    stranger.args(["get", "--timeout", "5s", "--cluster", "cluster.json", "k"]);
    let refused = run(directory, &mut stranger);
    let why = String::from_utf8_lossy(&refused.stderr);
    assert!(why.contains("set GRYADKA_CACERT"), "{why}");

    // Certificates and users are replaced while the node runs.
    operate(directory, "certs cluster.json p1 --days 10", &[]);
    operate(directory, "user eve users.json --remove", &[]);
    assert_eq!(ask(&eve_asks, 0, "/k").0, "200");
    cluster.node(0).signal("HUP");
    cluster.wait_for_log(0, "2 users in users.json");
    cluster.wait_for_log(0, "the certificate expires soon");
    let ask = |who: &str, index: usize, path: &str| {
        curl(directory, &format!("{TRUST} {who}"), &format!("{}{path}", cluster.url(index)))
    };
    assert_eq!(ask(&eve_asks, 0, "/k").0, "401");
    assert_eq!(ask(&ann_asks, 0, "/k").0, "200");

    malformed_handshakes_are_closed(&mut cluster, 2);

    // A node with the certificate of another authority gets no answer from the others.
    cluster.stop(2);
    // It gets files of its own, because the running nodes would load new ones.
    let (foreign, settings) = (directory.join("foreign"), directory.join("deployment/p3.json"));
    std::fs::create_dir(&foreign).unwrap();
    std::fs::copy(directory.join("cluster.json"), foreign.join("cluster.json")).unwrap();
    operate(&foreign, "certs cluster.json", &[]);
    let moved = std::fs::read_to_string(&settings).unwrap().replace("certs/", "foreign/certs/");
    std::fs::write(settings, moved).unwrap();
    cluster.launch(2);
    cluster.wait_for_log(2, "invalid peer certificate");
    let health = format!("{}/health", cluster.url(2));
    assert_eq!(curl(&foreign, TRUST, &health).0, "503");
    let written = curl(
        directory,
        &format!("{TRUST} {ann_asks} {put}"),
        &format!("{}/v2/keys/k", cluster.url(0)),
    );
    assert_eq!(written.0, "200", "{written:?}");
}

/// The node closes each connection whose TLS handshake is corrupt or truncated.
fn malformed_handshakes_are_closed(cluster: &mut Cluster, index: usize) {
    let authorities = cluster.dir.path().join("certs/ca.pem");
    let client = Tls::load(Files { authorities, own: None }).unwrap().client();
    let mut hello = Vec::new();
    let mut connection = ClientConnection::new(client, "localhost".try_into().unwrap()).unwrap();
    connection.write_tls(&mut hello).unwrap();

    let host = cluster.url(index).replace("https://", "");
    let mut random = SmallRng::seed_from_u64(7);
    let count = rounds(50, 10_000);
    let mut before_bytes = 0;
    for number in 0..count {
        if number == count / 5 {
            before_bytes = cluster.node(index).memory_bytes();
        }
        let mut bytes = hello.clone();
        let place = random.random_range(0..bytes.len());
        if number % 3 == 0 {
            bytes.truncate(place);
        } else {
            bytes[place] ^= random.random_range(1..=255_u8);
        }
        if number % 3 == 2 {
            bytes.extend((0..500).map(|_| random.random::<u8>()));
        }
        let mut stream = TcpStream::connect(&host).unwrap();
        // The node may hang up before it has read all.
        let _ = stream.write_all(&bytes);
        let _ = stream.shutdown(Shutdown::Write);
        stream.set_read_timeout(Some(crate::support::TIMEOUT)).unwrap();
        let error = stream.read_to_end(&mut Vec::new()).err().map(|error| error.kind());
        assert_ne!(error, Some(std::io::ErrorKind::WouldBlock), "{number} is still open");
    }
    if is_campaign() {
        let grown_bytes = cluster.node(index).memory_bytes().saturating_sub(before_bytes);
        judge(&format!("MiB more after {count} malformed handshakes"), grown_bytes >> 20, 8);
    }
    assert!(!cluster.log(index).contains("panicked"), "{}", cluster.log(index));
}

/// Has openssl issue `certs/FILE.pem` with these extensions, as a third-party CA would.
fn issue(directory: &Path, file: &str, issuer: &str, extensions: &str) {
    let arguments = format!(
        "req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
         -subj /CN={file} -keyout {file}.key -out {file}.pem -CA {issuer}.pem -CAkey {issuer}.key"
    );
    let mut openssl = Command::new(require("openssl"));
    openssl.args(arguments.split(' '));
    openssl.args(extensions.split_whitespace().flat_map(|extension| ["-addext", extension]));
    let directory = directory.join("certs");
    let output = run(&directory, &mut openssl);
    assert!(output.status.success(), "{output:?}");
    let paths = [file, issuer].map(|name| directory.join(format!("{name}.pem")));
    let chain = paths.each_ref().map(|path| std::fs::read(path).unwrap()).concat();
    std::fs::write(&paths[0], chain).unwrap();
}

/// One node with certificates and the user ann, not yet started.
fn secure_node(edit: impl FnOnce(&mut serde_json::Value)) -> Cluster {
    let address = own_address();
    let mut file = file_at(&address, Protocol::Caspaxos, 1);
    file["tls"] = json!({ "directory": "certs" });
    file["users"] = "users.json".into();
    edit(&mut file);
    let cluster = Cluster::prepare(Protocol::Caspaxos, &file, address);
    std::fs::create_dir(cluster.dir.path().join("certs")).unwrap();
    operate(cluster.dir.path(), "certs cluster.json", &[]);
    operate(cluster.dir.path(), "user ann users.json --role read --keys ann", &[]);
    cluster
}

#[test]
fn a_user_certificate_is_not_a_node_on_any_listener() {
    let mut cluster = secure_node(|_| {});
    let directory = &cluster.dir.path().to_owned();
    // The generated CA allows no intermediates, so the node trusts a second one.
    issue(directory, "root", "ca", "basicConstraints=CA:TRUE");
    let [ca, root] = ["ca", "root"].map(|name| directory.join(format!("certs/{name}.pem")));
    let trusted = [&ca, &root].map(|path| std::fs::read(path).unwrap());
    std::fs::write(ca, trusted.concat()).unwrap();
    cluster.launch(0);
    cluster.wait_for_log(0, "clients at");
    for user in ["bob", "p1", "localhost"] {
        operate(directory, &format!("user {user} users.json --role read"), &[]);
    }
    cluster.node(0).signal("HUP");
    cluster.wait_for_log(0, "4 users in");
    issue(directory, "intermediate", "root", "basicConstraints=CA:TRUE");
    issue(directory, "too-deep", "ca", "basicConstraints=CA:TRUE");
    let peer = format!("https://{}:8101{BATCH_PATH}", cluster.address);
    let both = "extendedKeyUsage=serverAuth,clientAuth";
    // A node gets 400 from the peer listener, which has read its malformed batch.
    for (names, usages, issuer, batch, metrics) in [
        ("ann", "", "ca", "403", "403"),
        ("ann", both, "ca", "403", "403"),
        ("bob", "", "ca", "403", "200"),
        ("bob", both, "ca", "403", "200"),
        ("p2", "", "ca", "403", "401"),
        ("p2", "", "intermediate", "403", "401"),
        ("p2", "extendedKeyUsage=clientAuth,anyExtendedKeyUsage", "ca", "403", "401"),
        ("p2", both, "intermediate", "403", "401"),
        ("p2,IP:192.0.2.2", both, "intermediate", "400", "200"),
        ("p2", both, "too-deep", "000", "000"),
        // Nodes that share a name with a user.
        ("p1", both, "ca", "400", "200"),
        ("p2,DNS:localhost,IP:127.0.0.1,IP:::1", both, "ca", "400", "200"),
    ] {
        issue(directory, "caller", issuer, &format!("subjectAltName=DNS:{names} {usages}"));
        let caller = "--cacert certs/ca.pem --cert certs/caller.pem --key certs/caller.key";
        let post = format!("{caller} --header Content-Type:{BATCH_CONTENT_TYPE} --data x");
        assert_eq!(curl(directory, &post, &peer).0, batch, "{names} {usages}");
        for url in [cluster.url(0), cluster.admin_url(0)] {
            let (status, _) = curl(directory, caller, &format!("{url}/metrics"));
            assert_eq!(status, metrics, "{url} {names} {usages}");
        }
    }

    issue(directory, "p1", "ca", "subjectAltName=DNS:p1");
    cluster.node(0).signal("HUP");
    cluster.wait_for_log(0, "p1.pem: not a node certificate");
    let live = format!("{}/livez", cluster.url(0));
    assert_eq!(curl(directory, "--cacert certs/ca.pem", &live).0, "200");
    cluster.kill(0);
    cluster.launch(0);
    assert!(!wait_for_end(cluster.node(0)).success());
    let log = cluster.log(0);
    assert!(log.lines().last().unwrap().contains("not a node certificate"), "{log}");
}

#[test]
fn a_server_with_a_user_certificate_is_not_a_node() {
    let mut cluster = secure_node(|file| {
        file["nodes"]["p1"]["listen"].as_object_mut().unwrap().remove("peer");
    });
    let directory = &cluster.dir.path().to_owned();
    let tls = Tls::load(Files { authorities: directory.join("certs/ca.pem"), own: None }).unwrap();
    tls.set_names(vec!["ann".into()], Vec::new());
    let host = cluster.url(0).replace("https://", "");
    let server = "extendedKeyUsage=serverAuth";
    for (name, usages, is_node) in [("p1", "", false), ("ann", server, false), ("p1", server, true)]
    {
        issue(directory, "p1", "ca", &format!("subjectAltName=DNS:{name} {usages}"));
        cluster.launch(0);
        let live = format!("https://{name}/livez");
        let options = format!("--cacert certs/ca.pem --noproxy * --connect-to ::{host}");
        wait_until("curl accepts it", || curl(directory, &options, &live).0 == "200");
        let mut client = ClientConnection::new(tls.client(), name.try_into().unwrap()).unwrap();
        let handshake = client.complete_io(&mut TcpStream::connect(&host).unwrap());
        assert_eq!(handshake.is_ok(), is_node, "{name} {usages}: {handshake:?}");
        cluster.kill(0);
    }
}
