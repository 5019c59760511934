//! Replacing certificates and the CA of a running cluster.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

use net::tls::{Files, Tls};
use tokio_rustls::rustls::{ClientConnection, StreamOwned};

use super::{curl, failure, issue, operate, with_certificates, write_secure};
use crate::support::{Cluster, Protocol, TIMEOUT, wait_until};

on_both_protocols! {
    a_third_party_ca_is_replaced_without_a_restart
}

fn reload(cluster: &mut Cluster) {
    for node in 0..cluster.size() {
        let reloads = |cluster: &Cluster| cluster.log(node).matches(": the certificate ").count();
        let before = reloads(cluster);
        cluster.node(node).signal("HUP");
        wait_until("it reloads", || reloads(cluster) > before);
    }
}

/// Opens a connection as ann. The result tells whether it still serves a request.
fn connection(cluster: &Cluster) -> impl FnMut() -> bool + use<> {
    let at = |name| cluster.dir.path().join("certs").join(name);
    let files = Files { authorities: at("ca.pem"), own: Some((at("ann.pem"), at("ann.key"))) };
    let tls = ClientConnection::new(Tls::load(files).unwrap().client(), "p1".try_into().unwrap());
    let tcp = TcpStream::connect(cluster.url(0).replace("https://", "")).unwrap();
    tcp.set_read_timeout(Some(TIMEOUT)).unwrap();
    let mut stream = StreamOwned::new(tls.unwrap(), tcp);
    move || {
        stream.write_all(b"HEAD /livez HTTP/1.1\r\nHost: p1\r\n\r\n").is_ok()
            && BufReader::new(&mut stream).lines().map_while(Result::ok).any(|line| line.is_empty())
    }
}

fn a_third_party_ca_is_replaced_without_a_restart(protocol: Protocol) {
    let mut cluster = with_certificates(protocol, 2);
    let directory = &cluster.dir.path().to_owned();
    // Without extendedKeyUsage, as f643916 accepted them.
    for (node, name) in ["p1", "p2"].into_iter().enumerate() {
        issue(directory, name, "ca", &format!("subjectAltName=DNS:{name},IP:{}", cluster.address));
        cluster.launch(node);
    }
    operate(directory, "certs cluster.json --client ann", &[]);
    cluster.urls().iter().for_each(|url| write_secure(directory, url, "old"));
    // Its Raft deployment files did not name the other nodes.
    let path = directory.join("deployment/p1.json");
    let mut file: serde_json::Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    file.as_object_mut().unwrap().remove("clients");
    fs::write(path, file.to_string()).unwrap();
    let members = format!("{}/v2/members", cluster.url(0));
    wait_until("it knows p2", || {
        curl(directory, "--cacert certs/ca.pem", &members).1.contains("p2")
    });
    write_secure(directory, &cluster.url(0), "synced");
    cluster.kill(0);
    cluster.launch(0);
    operate(
        directory,
        "status --cluster cluster.json --wait 2m",
        &[("GRYADKA_CACERT", "certs/ca.pem")],
    );
    let mut is_served = connection(&cluster);
    assert!(is_served());

    let authorities = directory.join("certs/ca.pem");
    let old = fs::read_to_string(&authorities).unwrap();
    fs::remove_file(&authorities).unwrap();
    fs::remove_file(authorities.with_extension("key")).unwrap();
    operate(directory, "certs cluster.json", &[]);
    assert!(failure(directory, "gryadkactl check cluster.json").contains("not signed by"));
    let new = fs::read_to_string(&authorities).unwrap();
    fs::write(&authorities, old + &new).unwrap();
    reload(&mut cluster);
    operate(directory, "certs cluster.json p1 p2", &[]);
    reload(&mut cluster);
    assert!(is_served(), "both CAs are trusted");
    fs::write(&authorities, new).unwrap();
    reload(&mut cluster);
    write_secure(directory, &cluster.url(0), "new");
    assert!(!is_served(), "its CA was withdrawn");

    issue(directory, "p1", "ca", "subjectAltName=DNS:p1");
    let lacks_host = format!("subjectAltName lacks {:?}", cluster.address);
    cluster.node(0).signal("HUP");
    cluster.wait_for_log(0, &lacks_host);
    write_secure(directory, &cluster.url(0), "kept");
    cluster.kill(0);
    for command in ["gryadkactl check", "gryadkactl recover --yes-i-lose", "gryadka"] {
        let why = failure(directory, &format!("{command} deployment/p1.json"));
        assert!(why.contains(&lacks_host), "{command}: {why}");
    }
}
