//! Handshakes between certificates of an [`Authority`].

use std::fs;
use std::path::Path;
use std::time::Duration;

use rustls::pki_types::ServerName;
use rustls::{ClientConnection, ServerConnection};

use super::*;

pub(crate) const DAY: Duration = Duration::from_secs(86_400);

/// A directory with an authority, the node p1 and the client ann.
pub(crate) fn directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let at = |file: &str| directory.path().join(file);
    // What is there signs on another day too.
    let authority = || Authority::open(&at("ca.pem")).unwrap();
    let hosts = ["127.0.0.1".to_owned()];
    for (name, holder) in [
        ("p1", Holder::Node { name: "p1", hosts: &hosts }),
        ("ann", Holder::Client { name: "ann" }),
    ] {
        let (certificate, key) = (at(&format!("{name}.pem")), at(&format!("{name}.key")));
        authority().issue(&holder, 30 * DAY, (&certificate, &key)).unwrap();
    }
    directory
}

pub(crate) fn load(directory: &Path, name: Option<&str>) -> Tls {
    let own = name
        .map(|name| (directory.join(format!("{name}.pem")), directory.join(format!("{name}.key"))));
    Tls::load(Files { authorities: directory.join("ca.pem"), own }).unwrap()
}

/// Has one connect to the other under a name, and gives whom the server sees.
pub(crate) fn connect(
    client: &Tls,
    server: &Tls,
    callers: Callers,
    name: &'static str,
) -> Result<Option<Caller>, Error> {
    let name = ServerName::try_from(name).unwrap();
    let mut asking = ClientConnection::new(client.client(), name).unwrap();
    let mut answering = ServerConnection::new(server.server(callers).unwrap()).unwrap();
    for _ in 0..4 {
        let mut bytes = Vec::new();
        asking.write_tls(&mut bytes).unwrap();
        answering.read_tls(&mut &bytes[..]).unwrap();
        answering.process_new_packets()?;
        bytes.clear();
        answering.write_tls(&mut bytes).unwrap();
        asking.read_tls(&mut &bytes[..]).unwrap();
        asking.process_new_packets()?;
    }
    assert!(!asking.is_handshaking() && !answering.is_handshaking());
    Ok(answering.peer_certificates().and_then(|shown| server.caller(shown)))
}

#[test]
fn nodes_and_clients_are_told_apart_by_their_certificates() {
    let directory = directory();
    let directory = directory.path();
    let [node, client, nobody] = [Some("p1"), Some("ann"), None].map(|n| load(directory, n));
    let caller = connect(&node, &node, Callers::Certified, "p1").unwrap().unwrap();
    assert!(caller.is_node("p1") && caller.is_node("p1") && caller.has_name("p1"));
    assert!(caller.is_any_node());
    assert!(!caller.is_node("p2") && !caller.is_node("") && !caller.has_name("ann"));
    let caller = connect(&client, &node, Callers::All, "127.0.0.1").unwrap().unwrap();
    assert!(caller.has_name("ann") && !caller.is_node("ann") && !caller.is_node("p1"));
    assert!(!caller.is_any_node());
    assert!(connect(&nobody, &node, Callers::All, "localhost").unwrap().is_none());
    assert!(connect(&nobody, &node, Callers::Certified, "p1").is_err());
    assert!(connect(&node, &node, Callers::All, "p2").is_err());
    assert!(client.server(Callers::All).is_some() && nobody.server(Callers::All).is_none());
    assert!(connect(&node, &client, Callers::All, "ann").is_err(), "a client cannot serve");
}

#[test]
fn certificates_are_replaced_and_those_of_another_authority_are_refused() {
    let (ours, others) = (directory(), directory());
    let node = load(ours.path(), Some("p1"));
    let foreign = load(others.path(), Some("p1"));
    assert!(connect(&foreign, &node, Callers::Certified, "p1").is_err());
    assert!(connect(&node, &foreign, Callers::All, "p1").is_err());
    for file in ["ca.pem", "p1.pem", "p1.key"] {
        assert_eq!(node.reload().is_err(), file == "p1.key");
        fs::copy(others.path().join(file), ours.path().join(file)).unwrap();
    }
    assert!(connect(&node, &foreign, Callers::All, "p1").is_err(), "it goes on as before");
    node.reload().unwrap();
    let caller = connect(&node, &foreign, Callers::Certified, "p1").unwrap().unwrap();
    assert!(caller.is_node("p1"));
}

#[test]
fn a_certificate_says_until_when_it_is_good() {
    let directory = directory();
    let left = |tls: &Tls| {
        let left = tls.expires().unwrap().duration_since(SystemTime::now()).unwrap();
        left.as_secs().div_ceil(86_400)
    };
    assert_eq!(left(&load(directory.path(), Some("p1"))), 30);
    assert_eq!(left(&load(directory.path(), Some("ann"))), 30);
    assert_eq!(load(directory.path(), None).expires(), None);
}

#[test]
fn what_is_wrong_names_the_file() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    fs::write(at("empty.pem"), "").unwrap();
    let failure = |authorities: &str, certificate: &str, key: &str| {
        let own = Some((at(certificate), at(key)));
        let error = Tls::load(Files { authorities: at(authorities), own }).unwrap_err();
        error.to_string().replace(&format!("{}/", directory.path().display()), "")
    };
    for (files, expected) in [
        (["no.pem", "p1.pem", "p1.key"], "no.pem: not found; create certificates"),
        (["empty.pem", "p1.pem", "p1.key"], "empty.pem: lacks the expected PEM certificate or key"),
        (["ca.pem", "p1.key", "p1.key"], "p1.key: lacks the expected PEM certificate or key"),
        (["ca.pem", "p1.pem", "p1.pem"], "p1.pem: lacks the expected PEM certificate or key"),
        (["ca.pem", "p1.pem", "ann.key"], "ann.key: is not the key of p1.pem"),
    ] {
        let found = failure(files[0], files[1], files[2]);
        assert!(found.starts_with(expected), "{found}");
    }
}
