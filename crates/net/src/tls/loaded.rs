//! The parsed certificates, keys and CAs, in the form that new connections use.
//!
//! `Tls` holds one `Loaded`, which is immutable. A reload of the files replaces it as a whole.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{Error, ServerConfig};

use super::error::TlsError;
use super::go_compatibility::SubstituteCertificate;
use super::pem_file::{certificates, private_key};
use super::policy::{ClientCertificates, Policy};
use super::provider::provider;
use super::trust::Trust;
use super::verifiers::ClientVerifier;

const UNSUPPORTED_KEY: &str =
    "unsupported key; use RSA (2,048, 3,072 or 4,096 bits), P-256, P-384, P-521 or Ed25519";

/// The paths of a process's PEM files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// The certificates of the trusted CAs.
    pub authorities: PathBuf,
    /// The process's certificate, followed by any intermediate certificates, and its private key.
    pub own: Option<(PathBuf, PathBuf)>,
}

/// A process's own certificates, each with its private key.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    pub own: Option<Arc<CertifiedKey>>,
    /// Replaces `own` on outgoing connections.
    pub outgoing: Option<Arc<CertifiedKey>>,
}

impl Keys {
    pub fn read(files: &Files, policy: &Policy) -> Result<Keys, TlsError> {
        let [outgoing, own] = [&policy.outgoing, &files.own]
            .map(|pair| pair.as_ref().map(|(cert, key)| certified_key(cert, key)).transpose());
        Ok(Keys { outgoing: outgoing?, own: own? })
    }

    /// The chain of each certificate.
    pub fn chains(&self) -> impl Iterator<Item = &[CertificateDer<'static>]> {
        self.own.iter().chain(&self.outgoing).map(|key| &key.cert[..])
    }
}

pub(crate) fn read_trust(path: &Path) -> Result<Arc<Trust>, TlsError> {
    Trust::new(certificates(path)?).map(Arc::new).map_err(|why| TlsError::new(path, why))
}

#[derive(Debug)]
pub(crate) struct Loaded {
    pub keys: Keys,
    pub trust: Arc<Trust>,
    pub client_verifier: Arc<ClientVerifier>,
    /// The configurations for incoming connections. `None` if the process has no certificate.
    pub servers: Option<Servers>,
}

#[derive(Debug)]
pub(crate) struct Servers {
    /// Requires a client certificate.
    pub for_nodes: Arc<ServerConfig>,
    /// Treats client certificates as `Policy::client_certificates` says.
    pub for_all: Arc<ServerConfig>,
    /// Like `for_all`, but also offers HTTP/2.
    pub with_http2: Arc<ServerConfig>,
}

impl Loaded {
    pub fn leaf(&self) -> Option<&CertificateDer<'static>> {
        self.keys.own.as_ref()?.cert.first()
    }

    pub fn read(files: &Files, policy: &Policy) -> Result<Loaded, TlsError> {
        let (trust, revoked) = (read_trust(&files.authorities)?, policy.revoked()?);
        let loaded = Loaded::new(Keys::read(files, policy)?, trust, &revoked, policy);
        loaded.map_err(|error| TlsError::new(&files.authorities, error))
    }

    pub fn new(
        keys: Keys,
        trust: Arc<Trust>,
        revoked: &BTreeSet<Vec<u8>>,
        policy: &Policy,
    ) -> Result<Loaded, Error> {
        let builder = ServerConfig::builder_with_provider(policy.provider())
            .with_protocol_versions(&policy.versions())?;
        let clients = |is_mandatory| {
            let (trust, policy, revoked) = (trust.clone(), policy.clone(), revoked.clone());
            Arc::new(ClientVerifier { trust, policy, revoked, is_mandatory })
        };
        let client_verifier = clients(true);
        let servers = keys.own.as_ref().map(|own| {
            let server = |verifier| {
                let resolver = Arc::new(SingleCertAndKey::from(own.clone()));
                let builder = builder.clone().with_client_cert_verifier(verifier);
                let mut config = builder.with_cert_resolver(resolver);
                config.alpn_protocols = vec![b"http/1.1".to_vec()];
                // No resumption: it would skip verifying a certificate that may have expired.
                config.session_storage = Arc::new(NoServerSessionStorage {});
                config.send_tls13_tickets = 0;
                Arc::new(config)
            };
            let for_all = server(match policy.client_certificates {
                ClientCertificates::Optional => clients(false),
                ClientCertificates::Required => client_verifier.clone(),
                ClientCertificates::Ignored => WebPkiClientVerifier::no_client_auth(),
            });
            let mut with_http2 = for_all.clone();
            Arc::make_mut(&mut with_http2).alpn_protocols.insert(0, b"h2".to_vec());
            Servers { for_nodes: server(client_verifier.clone()), for_all, with_http2 }
        });
        Ok(Loaded { keys, trust, client_verifier, servers })
    }
}

fn certified_key(certificate: &Path, key: &Path) -> Result<Arc<CertifiedKey>, TlsError> {
    let chain = certificates(certificate)?;
    let signer = provider().key_provider.load_private_key(private_key(key)?);
    let signer = signer.map_err(|_| TlsError::new(key, UNSUPPORTED_KEY))?;
    // rustls cannot parse some certificates that etcd accepts, so match the key against an adjusted
    // copy. The original is what gets presented.
    let leaf = SubstituteCertificate::of_leaf(&chain[0]).der.into_owned();
    match CertifiedKey::new(vec![leaf], signer.clone()).keys_match() {
        Ok(()) => Ok(Arc::new(CertifiedKey::new(chain, signer))),
        Err(Error::InconsistentKeys(_)) => {
            Err(TlsError::new(key, format!("is not the key of {}", certificate.display())))
        }
        Err(error) => Err(TlsError::new(certificate, error)),
    }
}
