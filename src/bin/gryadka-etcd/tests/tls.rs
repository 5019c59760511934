//! The TLS settings of clients and peers.

use config::etcd::certificates::Authorities;
use net::tls::{ClientCertificates, Versions};

use super::{HTTPS, error, given, notes, plan};
use crate::plan::Plan;

const PEER_HTTPS: &str =
    "--listen-peer-urls https://10.0.0.1:2 --initial-advertise-peer-urls https://10.0.0.1:2";

#[test]
fn required_certificates_need_a_named_ca_and_chosen_urls() {
    let sides = [
        ("", "client", "advertise-client-urls", HTTPS),
        ("peer-", "peer", "initial-advertise-peer-urls", PEER_HTTPS),
    ];
    for (prefix, side, advertise, https) in sides {
        let line = |rest: &str| format!("--@cert-file c --@key-file k {rest}").replace('@', prefix);
        let found = error(&line(&format!("{https} --@client-cert-auth")), "");
        assert!(found.starts_with(&format!("--{prefix}trusted-ca-file: is required")), "{found}");
        for flag in
            ["--@client-cert-auth", "--@trusted-ca-file=ca", &format!("--{side}-crl-file=r")]
        {
            for urls in [String::new(), format!("--{advertise}=https://h:1")] {
                let found = error(&line(&format!("{flag} {urls}")), "");
                assert!(
                    found.starts_with(&format!("--listen-{side}-urls: is required")),
                    "{found}"
                );
            }
            let plain = format!("--listen-{side}-urls=http://[::1]:1 --{advertise}=http://h:1");
            let plan = plan(&line(&format!("{flag} {plain}")));
            assert!(notes(&plan).concat().contains("http://[::1]:1 is plain HTTP"), "{flag}");
        }
        let both = format!("--listen-{side}-urls=http://[::1]:1,https://[::1]:2");
        plan(&line(&format!("{https} {both} --@client-cert-auth --@trusted-ca-file=ca")));
    }
}

#[test]
fn bad_tls_flags_name_the_setting_and_the_reason() {
    let https = |rest| format!("{HTTPS} {rest}");
    let peers = |rest| format!("{PEER_HTTPS} {rest}");
    for (line, expected) in [
        ("--cert-file c".into(), "--key-file: is required"),
        ("--tls-min-version TLS1.3 --tls-max-version TLS1.2".into(), "is below"),
        ("--cipher-suites TLS_RSA_WITH_RC4_128_SHA".into(), "no supported suite"),
        (https(""), "--cert-file: is required for https"),
        (https("--auto-tls --client-crl-file r"), "--trusted-ca-file: is required"),
        (peers("--peer-auto-tls --peer-client-cert-auth"), "cannot verify generated"),
    ] {
        let found = error(&line, "");
        assert!(found.contains(expected), "{line}: {found}");
    }
}

#[test]
fn each_side_has_etcds_tls_rules() {
    use ClientCertificates::{Ignored, Required};
    let file = || Authorities::File("ca".into());
    for (rest, clients, authorities, peer_authorities) in [
        ("", Ignored, Authorities::Unused, Authorities::System),
        ("--@trusted-ca-file ca", Required, file(), file()),
    ] {
        let side = |prefix| format!("--@cert-file c --@key-file k {rest}").replace('@', prefix);
        let plan = plan(&format!("{HTTPS} {PEER_HTTPS} {} {}", side(""), side("peer-")));
        let (client, peer) = (plan.client_tls.unwrap(), plan.peer_tls.unwrap());
        assert_eq!((client.policy.client_certificates, client.authorities), (clients, authorities));
        assert_eq!(
            (peer.policy.client_certificates, peer.authorities),
            (clients, peer_authorities)
        );
        assert!(!peer.policy.trusts_any_server);
    }
    let restarted = plan("--listen-peer-urls https://10.0.0.1:2 --peer-auto-tls");
    let moving = plan("--peer-auto-tls");
    assert!(restarted.peers_need_tls() && !moving.peers_need_tls() && moving.peer_tls.is_some());
    let generated = plan(&format!("{PEER_HTTPS} --peer-auto-tls --tls-min-version TLS1.3"));
    let policy = generated.peer_tls.unwrap().policy;
    assert!(policy.trusts_any_server && policy.versions == Versions::Only13);

    let file = "listen-peer-urls: https://127.0.0.1:2\nclient-transport-security: &tls\n  \
                cert-file: c\n  key-file: k\n  trusted-ca-file: ca\n  allowed-cn: [a, b]\n\
                listen-client-urls: https://127.0.0.1:1\npeer-transport-security: *tls";
    let peer = Plan::new(&given("--config-file f", file).unwrap()).unwrap().peer_tls.unwrap();
    assert_eq!(peer.policy.common_names, ["a", "b"]);
    assert_eq!((peer.own, peer.policy.client_certificates), (("c".into(), "k".into()), Required));
}

#[test]
fn a_top_level_tls_key_is_a_hazard_unless_its_section_agrees() {
    for (file, expected) in [
        ("peer-skip-client-san-verification: true", true),
        ("experimental-peer-skip-client-san-verification: yes", true),
        ("client-cert-auth: true", true),
        ("trusted-ca-file: a\nclient-transport-security: {trusted-ca-file: b}", true),
        ("peer-trusted-ca-file: ''\npeer-transport-security: {trusted-ca-file: a}", true),
        ("peer-cert-allowed-cn: a\npeer-transport-security: {allowed-cn: [a]}", false),
        ("peer-skip-client-san-verification: false", false),
        ("trusted-ca-file:", false),
    ] {
        let (hazards, key) =
            (given("--config-file f", file).unwrap().hazards, file.split(':').next());
        assert_eq!(hazards.iter().any(|it| it.contains(key.unwrap())), expected, "{file}");
    }
    let hazardous = given("--config-file f", "peer-skip-client-san-verification: true").unwrap();
    let (report, is_ready) = crate::check::check(hazardous, false);
    assert!(!is_ready && report.contains("problem: the top-level key \"peer-skip-"), "{report}");
}

#[test]
fn no_other_key_weakens_a_security_section() {
    let section = "peer-transport-security: {cert-file: c, key-file: k, trusted-ca-file: ca}\n";
    let others = "listen-peer-urls: https://127.0.0.1:2\npeer-trusted-ca-file: ''\n\
                  experimental-peer-skip-client-san-verification: true\n\
                  client-transport-security: {peer-trusted-ca-file: ''}\n";
    for file in [[section, others].concat(), [others, section].concat()] {
        let plan = Plan::new(&given("--config-file f", &file).unwrap()).unwrap();
        assert_eq!(plan.peer_tls.unwrap().authorities, Authorities::File("ca".into()));
        assert!(plan.node.listeners.checks_peer_hosts);
    }
}
