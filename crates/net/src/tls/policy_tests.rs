//! Handshakes under each rule of a [`Policy`].

use std::fs;
use std::path::Path;

use rcgen::{
    CertificateRevocationListParams, Issuer, KeyIdMethod, KeyPair, RevokedCertParams, SerialNumber,
    date_time_ymd,
};

use super::pem_file::certificates;
use super::tests::{DAY, connect, directory, load};
use super::*;

pub(super) fn with(directory: &Path, name: &str, change: impl FnOnce(&mut Policy)) -> Tls {
    let mut policy = Policy::default();
    change(&mut policy);
    let own = (directory.join(format!("{name}.pem")), directory.join(format!("{name}.key")));
    Tls::load_with(Files { authorities: directory.join("ca.pem"), own: Some(own) }, policy).unwrap()
}

fn caller(client: &Tls, server: &Tls) -> Result<Option<String>, Error> {
    let caller = connect(client, server, Callers::All, "p1")?;
    Ok(caller.and_then(|caller| caller.common_name().map(str::to_owned)))
}

#[test]
fn a_listener_admits_exactly_the_clients_of_its_policy() {
    let directory = directory();
    let at = directory.path();
    let clients = [Some("ann"), Some("p1"), None].map(|name| load(at, name));
    let admitted = |change: &dyn Fn(&mut Policy)| {
        let server = with(at, "p1", |policy| {
            policy.client_certificates = ClientCertificates::Required;
            change(policy);
        });
        clients.each_ref().map(|client| caller(client, &server).is_ok())
    };
    assert_eq!(admitted(&|_| {}), [true, true, false]);
    assert_eq!(admitted(&|it| it.common_names = vec!["ann".into()]), [true, false, false]);
    assert_eq!(admitted(&|it| it.hosts = vec!["127.0.0.1".into()]), [false, true, false]);
    let open = with(at, "p1", |it| it.client_certificates = ClientCertificates::Ignored);
    assert_eq!(caller(&clients[0], &open), Ok(None));
    let as_ann = with(at, "p1", |it| it.outgoing = Some((at.join("ann.pem"), at.join("ann.key"))));
    assert_eq!(caller(&as_ann, &clients[1]), Ok(Some("ann".into())));
    let wary = with(at, "ann", |it| it.common_names = vec!["p2".into()]);
    assert!(caller(&wary, &clients[1]).is_err());
}

#[test]
fn both_ends_need_a_common_version_and_cipher_suite() {
    let directory = directory();
    let end = |versions, suite: &str| {
        with(directory.path(), "p1", |policy| {
            policy.versions = versions;
            policy.cipher_suites = vec![format!("TLS_ECDHE_ECDSA_WITH_{suite}")];
        })
    };
    let (aes, chacha) = ("AES_128_GCM_SHA256", "CHACHA20_POLY1305");
    assert!(caller(&end(Versions::Only12, chacha), &end(Versions::Both, chacha)).is_ok());
    assert!(caller(&end(Versions::Only12, aes), &end(Versions::Both, chacha)).is_err());
    assert!(caller(&end(Versions::Both, aes), &end(Versions::Both, chacha)).is_ok());
    assert!(caller(&end(Versions::Only12, aes), &end(Versions::Only13, aes)).is_err());
    assert!(!Policy::has_cipher_suite("TLS_RSA_WITH_AES_128_CBC_SHA"));
}

#[test]
fn a_changed_revocation_list_takes_effect() {
    let directory = directory();
    let at = |file: &str| directory.path().join(file);
    let key = KeyPair::from_pem(&fs::read_to_string(at("ca.key")).unwrap()).unwrap();
    let issuer = Issuer::from_ca_cert_pem(&fs::read_to_string(at("ca.pem")).unwrap(), key).unwrap();
    let list = |serial: &[u8]| {
        let (this_update, next_update) = (date_time_ymd(2020, 1, 1), date_time_ymd(2021, 1, 1));
        let revoked = RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: this_update,
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update,
            next_update,
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![revoked],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&issuer).unwrap()
    };
    fs::write(at("crl"), list(&[1]).der()).unwrap();
    let server = with(directory.path(), "p1", |policy| policy.revocations = Some(at("crl")));
    let ann = load(directory.path(), Some("ann"));
    assert!(caller(&ann, &server).is_ok() && server.reload_if_changed().is_none());

    fs::write(at("crl"), "half written").unwrap();
    assert!(server.reload_if_changed().unwrap().is_err());
    assert!(caller(&ann, &server).is_ok() && server.reload_if_changed().is_none());

    let leaf = certificates(&at("ann.pem")).unwrap();
    let serial = certificate_fields::parse(&leaf[0]).unwrap().serial.to_bytes_be();
    fs::write(at("crl"), list(&serial).pem().unwrap()).unwrap();
    server.reload_if_changed().unwrap().unwrap();
    assert_eq!(caller(&ann, &server), Err(CertificateError::Revoked.into()));
}

#[test]
fn a_self_signed_certificate_is_kept_and_trusted_only_on_request() {
    let directory = directory();
    let at = directory.path();
    let (certificate, key) = (at.join("own.pem"), at.join("own.key"));
    let sign = |host: &str| {
        self_sign(&[host.into()], DAY, (&certificate, &key)).unwrap();
        fs::read(&certificate).unwrap()
    };
    assert_eq!(sign("p1"), sign("p1"));
    assert_ne!(sign("p2"), sign("p1"));
    let server = with(at, "own", |_| {});
    assert!(caller(&load(at, Some("ann")), &server).is_err());
    assert!(caller(&with(at, "ann", |it| it.trusts_any_server = true), &server).is_ok());
}
