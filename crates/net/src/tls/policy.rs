//! Optional TLS settings, such as allowed names and cipher suites, which etcd's flags can set.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, Error, SupportedCipherSuite, SupportedProtocolVersion};

use super::certificate_fields::{AltNames, common_name};
use super::diagnosis::hosts;
use super::error::TlsError;
use super::pem_file::revocation_lists;
use super::provider::provider;

/// The rules of a [`Tls`](crate::tls::Tls). [`Tls::load`](crate::tls::Tls::load) uses the default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Policy {
    /// Whether a listener for [`Callers::All`](crate::tls::Callers::All) asks for a client
    /// certificate.
    pub client_certificates: ClientCertificates,
    /// Outgoing connections are encrypted, but accept any certificate.
    pub trusts_any_server: bool,
    /// The certificate and key for outgoing connections, if they differ from the server's.
    pub outgoing: Option<(PathBuf, PathBuf)>,
    /// A certificate revocation list, in PEM or DER.
    pub revocations: Option<PathBuf>,
    /// Unless empty, the other end's common name must be one of these.
    pub common_names: Vec<String>,
    /// Unless empty, the other end's certificate must be valid for one of these hosts.
    pub hosts: Vec<String>,
    /// The protocol versions.
    pub versions: Versions,
    /// Unless empty, the only cipher suites of TLS 1.2, by their IANA names.
    pub cipher_suites: Vec<String>,
}

/// Whether a listener asks clients for a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientCertificates {
    /// The server verifies a client certificate if one is presented.
    #[default]
    Optional,
    /// The server rejects clients without a certificate.
    Required,
    /// The server requests no client certificate.
    Ignored,
}

/// The permitted versions of TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Versions {
    /// TLS 1.2 and 1.3.
    #[default]
    Both,
    /// TLS 1.2.
    Only12,
    /// TLS 1.3.
    Only13,
}

impl Policy {
    /// Whether this build implements a cipher suite of TLS 1.2.
    pub fn has_cipher_suite(name: &str) -> bool {
        provider().cipher_suites.iter().any(|suite| is_called(suite, name))
    }

    pub(crate) fn provider(&self) -> Arc<CryptoProvider> {
        let mut provider = provider();
        Arc::make_mut(&mut provider).cipher_suites.retain(|suite| {
            self.cipher_suites.is_empty()
                || suite.tls13().is_some()
                || self.cipher_suites.iter().any(|name| is_called(suite, name))
        });
        provider
    }

    pub(crate) fn versions(&self) -> Vec<&'static SupportedProtocolVersion> {
        match self.versions {
            Versions::Both => vec![&TLS13, &TLS12],
            Versions::Only12 => vec![&TLS12],
            Versions::Only13 => vec![&TLS13],
        }
    }

    /// Checks the names of the other end, whose chain has been verified.
    pub(crate) fn check_names(&self, leaf: &CertificateDer<'_>) -> Result<(), Error> {
        // Use these error variants, because they make rustls send the same TLS alert as Go.
        let reject = |allowed: &[String], presented| {
            Err(Error::InvalidCertificate(match ServerName::try_from(allowed[0].clone()) {
                Ok(expected) => CertificateError::NotValidForNameContext { expected, presented },
                Err(_) => CertificateError::NotValidForName,
            }))
        };
        if !self.common_names.is_empty() {
            let name = common_name(leaf).unwrap_or_default();
            if !self.common_names.contains(&name) {
                return reject(&self.common_names, vec![format!("the CN {name:?}")]);
            }
        }
        match self.hosts.is_empty() || self.hosts.iter().any(|host| AltNames::of(leaf).has(host)) {
            true => Ok(()),
            false => reject(&self.hosts, hosts(leaf)),
        }
    }

    /// The serial numbers in the revocation list. As in etcd, its signature is not checked: the
    /// operator vouches for the file.
    pub(crate) fn revoked(&self) -> Result<BTreeSet<Vec<u8>>, TlsError> {
        let mut serials = BTreeSet::new();
        let Some(path) = &self.revocations else { return Ok(serials) };
        for der in revocation_lists(path)? {
            let (_, list) = x509_parser::parse_x509_crl(&der)
                .map_err(|_| TlsError::new(path, "is not a certificate revocation list"))?;
            serials.extend(list.iter_revoked_certificates().map(|it| it.serial().to_bytes_be()));
        }
        Ok(serials)
    }
}

/// Whether a TLS 1.2 suite has this name. Go also accepts ChaCha20 names without `_SHA256`.
fn is_called(suite: &SupportedCipherSuite, name: &str) -> bool {
    let own = suite.suite().as_str().unwrap_or_default();
    let is_short = name.ends_with("POLY1305") && own.strip_suffix("_SHA256") == Some(name);
    suite.tls13().is_none() && (own == name || is_short)
}
