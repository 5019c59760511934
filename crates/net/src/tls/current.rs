//! The current certificates of a process, which outgoing connections consult at each handshake.

use std::sync::{Arc, Mutex, RwLock};

use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use tokio::sync::watch;

use super::algorithms::ALGORITHMS;
use super::certificate_fields::AltNames;
use super::diagnosis::hosts;
use super::go_compatibility::SubstituteCertificate;
use super::ipv6_alias::unalias;
use super::loaded::{Files, Loaded};
use super::node_names::Names;
use super::pem_file::Stamp;
use super::policy::Policy;
use super::trust::{Usage, to_rustls};
use super::validation::Expectation;
use super::verifiers::verify_handshakes;

pub(crate) const UNPOISONED: &str = "nothing panics while it is held";

#[derive(Debug)]
pub(crate) struct Shared {
    pub files: Files,
    pub policy: Policy,
    /// The files' fingerprints from just before they were last read.
    pub stamps: Mutex<Vec<Option<Stamp>>>,
    pub loaded: RwLock<Arc<Loaded>>,
    pub names: RwLock<Arc<Names>>,
    /// What peers expect of the certificates, if the process has peers.
    pub expected: RwLock<Option<Expectation>>,
    /// Why the last reload could not use all files.
    pub problem: Mutex<Option<String>>,
    /// Counts changes of `loaded` and `names`.
    pub generation: watch::Sender<u64>,
}

impl Shared {
    pub fn names(&self) -> Arc<Names> {
        self.names.read().expect(UNPOISONED).clone()
    }

    pub fn loaded(&self) -> Arc<Loaded> {
        self.loaded.read().expect(UNPOISONED).clone()
    }
}

impl ServerCertVerifier for Shared {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.policy.trusts_any_server {
            return Ok(ServerCertVerified::assertion());
        }
        self.loaded().trust.verify(leaf, intermediates, Usage::Server, now).map_err(to_rustls)?;
        let expected = unalias(name);
        if !AltNames::of(leaf).has(&expected.to_str()) {
            let presented = hosts(leaf);
            return Err(CertificateError::NotValidForNameContext { expected, presented }.into());
        }
        self.policy.check_names(leaf)?;
        let names = self.names();
        match names.is_empty() || names.may_serve(leaf) {
            true => Ok(ServerCertVerified::assertion()),
            false => Err(Error::General(
                "not a node certificate: it needs serverAuth and must not name a user".into(),
            )),
        }
    }

    verify_handshakes!();
}

impl ResolvesClientCert for Shared {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let keys = &self.loaded().keys;
        keys.outgoing.clone().or_else(|| keys.own.clone())
    }

    fn has_certs(&self) -> bool {
        self.loaded().keys.own.is_some()
    }
}
