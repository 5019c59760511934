//! Distinguishes node certificates from user certificates, which the same CA signs.

use std::cell::Cell;

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error};
use webpki::{EndEntityCert, ExtendedKeyUsageValidator, KeyPurposeIdIter, KeyUsage};

/// Names that [`Authority`](crate::Authority) puts in every node certificate.
pub(crate) const LOOPBACK_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// id-kp-serverAuth, 1.3.6.1.5.5.7.3.1, in DER.
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];

/// The users and nodes that a process knows. Other nodes may join later.
#[derive(Debug, Default)]
pub(crate) struct Names {
    pub users: Vec<String>,
    pub nodes: Vec<String>,
}

impl Names {
    /// Rejects a user certificate. The caller verifies the chain and the name.
    pub fn require_node(&self, leaf: &CertificateDer<'_>, now: UnixTime) -> Result<(), Error> {
        match lists_server_auth(leaf, now) == Some(true) && !self.identify_user(leaf) {
            true => Ok(()),
            false => Err(CertificateError::InvalidPurpose.into()),
        }
    }

    /// Some CAs give every certificate `serverAuth`, so the names count too. A user who
    /// shares a name with a node or its host must not lock that node out.
    fn identify_user(&self, leaf: &CertificateDer<'_>) -> bool {
        let has_any = |names: &[String]| names.iter().any(|name| has_name(leaf, name));
        !LOOPBACK_NAMES.iter().all(|name| has_name(leaf, name))
            && !has_any(&self.nodes)
            && has_any(&self.users)
    }
}

/// Whether a subject alternative name of the certificate matches.
pub(crate) fn has_name(leaf: &CertificateDer<'_>, name: &str) -> bool {
    match (ParsedCertificate::try_from(leaf), ServerName::try_from(name)) {
        (Ok(leaf), Ok(name)) => verify_server_name(&leaf, &name).is_ok(),
        _ => false,
    }
}

/// Whether extendedKeyUsage explicitly lists `serverAuth`; `None` if the certificate is
/// malformed or not valid at this time.
///
/// Ordinary verification permits every usage when the extension is absent (RFC 5280
/// §4.2.1.12). That must remain so for intermediate CAs, so only the leaf is inspected.
pub(crate) fn lists_server_auth(leaf: &CertificateDer<'_>, now: UnixTime) -> Option<bool> {
    struct Probe(Cell<Option<bool>>);

    impl ExtendedKeyUsageValidator for Probe {
        fn validate(&self, usages: KeyPurposeIdIter<'_, '_>) -> Result<(), webpki::Error> {
            let result = KeyUsage::required(SERVER_AUTH).validate(usages);
            self.0.set(Some(result.is_ok()));
            result
        }
    }

    let (leaf, probe) = (EndEntityCert::try_from(leaf).ok()?, Probe(Cell::new(None)));
    // webpki exposes the extension only to a validator. With no issuers, the leaf is all
    // that it sees, and the verification itself always fails.
    let _ = leaf.verify_for_usage(&[], &[], &[], now, &probe, None, None);
    probe.0.get()
}
