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
use super::error::TlsError;
use super::go_compatibility::SubstituteCertificate;
use super::ipv6_alias::unalias;
use super::loaded::{Files, Loaded};
use super::node_names::Names;
use super::pem_file::Stamp;
use super::policy::Policy;
use super::trust::{Usage, to_rustls};
use super::validation::Purpose;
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
    /// The purpose and names that a reloaded certificate must have.
    pub required: RwLock<Option<(Purpose, Vec<String>)>>,
    /// Counts changes of `loaded` and `names`.
    pub generation: watch::Sender<u64>,
}

impl Shared {
    pub fn validate(
        &self,
        loaded: &Loaded,
        purpose: Purpose,
        names: &[String],
    ) -> Result<(), TlsError> {
        let (Some(chain), Some((path, _))) = (loaded.chain(), &self.files.own) else {
            return Ok(());
        };
        chain.validate(purpose, names, &self.names()).map_err(|why| TlsError::new(path, why))
    }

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
        let loaded = self.loaded();
        loaded.outgoing.clone().or_else(|| loaded.own.clone())
    }

    fn has_certs(&self) -> bool {
        self.loaded().own.is_some()
    }
}
