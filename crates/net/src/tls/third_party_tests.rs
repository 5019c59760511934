//! CAs and certificates that other tools made, usable or not.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::pin::pin;
use std::process::Command;
use std::task::{Context, Waker};
use std::time::SystemTime;

use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

use crate::tls::pem_file::certificates;
use crate::tls::tests::{DAY, connect, directory, load};
use crate::tls::{Authority, Callers, Holder, Purpose, Tls};

pub(super) type Edit = fn(&mut CertificateParams);

/// Writes a valid node certificate after `edit`, followed by its issuer. `ca` signs itself.
pub(super) fn issue(directory: &Path, name: &str, issuer: &str, edit: Edit) {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.extended_key_usages = vec![ServerAuth, ClientAuth];
    edit(&mut params);
    let read = |kind| fs::read_to_string(directory.join(format!("{issuer}.{kind}"))).unwrap();
    let key = KeyPair::generate().unwrap();
    let pem = if name == issuer {
        params.self_signed(&key).unwrap().pem()
    } else {
        let signer =
            Issuer::from_ca_cert_pem(&read("pem"), KeyPair::from_pem(&read("key")).unwrap());
        params.signed_by(&key, &signer.unwrap()).unwrap().pem() + &read("pem")
    };
    fs::write(directory.join(format!("{name}.pem")), pem).unwrap();
    fs::write(directory.join(format!("{name}.key")), key.serialize_pem()).unwrap();
}

pub(super) fn as_ca(params: &mut CertificateParams) {
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
}

fn as_expired_ca(params: &mut CertificateParams) {
    as_ca(params);
    params.not_after = date_time_ymd(2001, 1, 1);
}

fn with_host(params: &mut CertificateParams) {
    let host = CertificateParams::new(["192.0.2.1".to_owned()]).unwrap();
    params.subject_alt_names.extend(host.subject_alt_names);
}

/// Node p1, which knows node p2, the user ann and the removed user eve.
fn node(directory: &Path) -> Tls {
    let node = load(directory, Some("p1"));
    node.set_removed_users(vec!["eve".into()]);
    node.set_names(vec!["ann".into()], vec!["p1".into(), "p2".into()]);
    node.require(Purpose::Peer, vec!["p1".into()]).unwrap();
    node
}

#[test]
fn a_reload_rejects_unusable_certificates_and_keeps_the_working_one() {
    let directory = directory();
    let directory = directory.path();
    let (node, client) = (node(directory), load(directory, None));
    issue(directory, "other", "other", as_ca);
    issue(directory, "old", "ca", as_expired_ca);
    let rejects = |issuer, edit, expected| {
        issue(directory, "p1", issuer, edit);
        let why = node.reload().unwrap_err().why;
        assert!(why.contains(expected), "{why}");
        connect(&client, &node, Callers::All, "localhost").unwrap();
    };
    let cases: [(&str, Edit, &str); 9] = [
        ("ca", |it| it.extended_key_usages = vec![ServerAuth], "lacks clientAuth"),
        ("ca", |it| it.extended_key_usages = vec![ClientAuth], "not a node certificate"),
        ("ca", |it| it.subject_alt_names.clear(), "subjectAltName"),
        (
            "ca",
            |it| it.subject_alt_names[0] = rcgen::SanType::IpAddress([127, 0, 0, 1].into()),
            "lacks \"p1\"",
        ),
        ("ca", |it| it.not_after = date_time_ymd(2001, 1, 1), "\"CN=p1\" expired"),
        ("ca", |it| it.not_before = date_time_ymd(3001, 1, 1), "not valid before"),
        ("ann", |_| {}, "its issuer is not a CA certificate"),
        ("other", |_| {}, "not signed by a trusted CA"),
        ("old", |_| {}, "\"CN=old\" expired"),
    ];
    cases.into_iter().for_each(|(issuer, edit, expected)| rejects(issuer, edit, expected));
    issue(directory, "ca", "ca", as_expired_ca);
    rejects("ca", |_| {}, "\"CN=ca\" expired");
    assert!(load(directory, Some("p1")).expires().unwrap() < SystemTime::now());
}

#[test]
fn an_existing_ca_signs_whatever_its_key_format() {
    for generate in [
        "genrsa -traditional -out ca.key 2048",
        "ecparam -genkey -name secp384r1 -out ca.key",
        "genpkey -algorithm ed25519 -out ca.key",
    ] {
        let directory = directory();
        let at = |name| directory.path().join(name);
        let openssl = |words: &str| {
            let output =
                Command::new("openssl").args(words.split(' ')).current_dir(&directory).output();
            let output =
                output.unwrap_or_else(|_| panic!("cannot run here: openssl is not installed"));
            assert!(output.status.success(), "{words}: {output:?}");
        };
        openssl(generate);
        openssl("req -x509 -key ca.key -subj /C=DE/O=Example/CN=Root -days 5 -out new.pem");
        assert!(Authority::open(&at("ca.pem")).err().unwrap().why.contains("matches the CA key"));
        let bundle = ["ca.pem", "new.pem"].map(|name| fs::read_to_string(at(name)).unwrap());
        fs::write(at("ca.pem"), bundle.join("\u{feff}").replace('\n', "\r\n  ")).unwrap();
        let authority = Authority::open(&at("ca.pem")).unwrap();
        let issue = |name| {
            authority.issue(
                &Holder::Node { name, hosts: &[] },
                30 * DAY,
                (&at("p1.pem"), &at("p1.key")),
            )
        };
        issue("p1").unwrap();
        assert!(issue("p:1").unwrap_err().why.contains("not a valid DNS name"));
        openssl("verify -CAfile new.pem p1.pem");
        assert!(node(directory.path()).expires().unwrap() < SystemTime::now() + 6 * DAY);
    }
}

#[test]
fn an_unusable_ca_issues_nothing() {
    let directory = directory();
    for (edit, expected) in [(as_expired_ca as Edit, "expired"), (|_| {}, "not a CA certificate")] {
        issue(directory.path(), "ca", "ca", edit);
        let why = Authority::open(&directory.path().join("ca.pem")).err().unwrap().why;
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn a_wildcard_stands_for_exactly_the_first_label() {
    let directory = directory();
    issue(directory.path(), "p2", "ca", |it| {
        it.subject_alt_names = CertificateParams::new(["*.etcd", "*", "a*.b"].map(Into::into))
            .unwrap()
            .subject_alt_names;
    });
    let node = load(directory.path(), Some("p2"));
    let names = ["etcd-0.etcd", "A.ETCD.", "etcd", "a.b.etcd", ".etcd", "*.etcd", "aa.b"];
    assert_eq!(names.map(|it| node.has_name(it)), [true, true, false, false, false, false, false]);
}

#[test]
fn without_extended_key_usage_only_known_nodes_are_nodes() {
    let directory = directory();
    let directory = directory.path();
    let node = node(directory);
    for (name, is_node) in [("p2", true), ("ann", false), ("removed-user", false)] {
        issue(directory, name, "ca", |it| it.extended_key_usages.clear());
        let other = load(directory, Some(name));
        let caller = connect(&other, &node, Callers::Certified, "p1").unwrap().unwrap();
        assert_eq!((caller.is_any_node(), caller.is_node(name)), (is_node, is_node), "{name}");
        assert_eq!(connect(&node, &other, Callers::All, name).is_ok(), is_node, "{name}");
    }
    connect(&load(directory, None), &load(directory, Some("p2")), Callers::All, "p2").unwrap();
}

#[test]
fn an_unknown_node_needs_a_host_unless_the_nodes_are_named_after_theirs() {
    let directory = directory();
    let (directory, bare): (_, Edit) = (directory.path(), |_| {});
    for (own, name, edit, expected) in [
        (with_host as Edit, "p2", bare, true),
        (with_host, "p3", with_host, true),
        (with_host, "p3", bare, false),
        (with_host, "eve", with_host, false),
        (bare, "p3", bare, true),
        (bare, "eve", bare, false),
    ] {
        issue(directory, "p1", "ca", own);
        issue(directory, name, "ca", edit);
        let (caller, node) = (load(directory, Some(name)), node(directory));
        let caller = connect(&caller, &node, Callers::Certified, "p1").unwrap().unwrap();
        assert_eq!(caller.is_any_node(), expected, "{name}");
    }

    issue(directory, "p1", "ca", with_host);
    let (caller, node) = (load(directory, Some("p3")), node(directory));
    node.set_removed_users(Vec::new());
    node.set_names(Vec::new(), vec!["p1".into()]);
    let caller = connect(&caller, &node, Callers::Certified, "p1").unwrap().unwrap();
    assert!(caller.is_any_node(), "a cluster without users has none to exclude");
}

#[test]
fn a_common_name_identifies_a_user_but_never_a_node() {
    let directory = directory();
    let directory = directory.path();
    let users = BTreeMap::from([("ann".to_owned(), 1), ("bob".to_owned(), 2)]);
    let no_names: Edit = |it| it.subject_alt_names.clear();
    let as_ann: Edit = |it| it.distinguished_name.push(DnType::CommonName, "ann");
    for (name, edit, expected) in [
        ("ann", no_names, Some(1)),
        ("p2", no_names, None),
        ("laptop", as_ann, Some(1)),
        ("bob", as_ann, Some(2)),
    ] {
        issue(directory, name, "ca", edit);
        let caller = connect(&load(directory, Some(name)), &node(directory), Callers::All, "p1");
        let caller = caller.unwrap().unwrap();
        assert_eq!(caller.user(&users).map(|(_, id)| *id), expected, "{name}");
        assert!(!caller.is_any_node(), "{name}");
    }
}

#[test]
fn a_reload_distrusts_only_the_affected_connections() {
    let directory = directory();
    let directory = directory.path();
    let node = node(directory);
    issue(directory, "bob", "ca", with_host);
    let open = |file| node.distrusted(&certificates(&directory.join(file)).unwrap());
    let (mut ann, mut bob) = (pin!(open("ann.pem")), pin!(open("bob.pem")));
    let context = &mut Context::from_waker(Waker::noop());
    node.reload().unwrap();
    assert!(bob.as_mut().poll(context).is_pending());
    node.set_names(vec!["bob".into()], Vec::new());
    assert!(bob.poll(context).is_ready(), "it passed as a node until now");
    assert!(ann.as_mut().poll(context).is_pending());
    issue(directory, "ca", "ca", as_ca);
    issue(directory, "p1", "ca", |_| {});
    node.reload().unwrap();
    assert!(ann.poll(context).is_ready());
    assert!(pin!(open("ann.pem")).poll(context).is_ready(), "reloaded during its handshake");
    assert!(pin!(node.distrusted(&[])).poll(context).is_pending());
}
