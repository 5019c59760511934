//! The current certificates of a process, which outgoing connections consult at each handshake.
//!
//! `Shared` is the state behind `Tls`. rustls calls it to verify servers and to choose the client
//! certificate, so a reload of the files takes effect without a new `ClientConfig`.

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
use super::loaded::{Files, Keys, Loaded};
use super::node_names::Names;
use super::pem_file::Stamp;
use super::policy::{ClientCertificates, Policy};
use super::trust::{Trust, Usage, to_rustls};
use super::validation::{Chain, Expectation, Purpose, check_period};
use super::verifiers::verify_handshakes;

pub(crate) const UNPOISONED: &str = "nothing panics while it is held";

#[derive(Debug)]
pub(crate) struct Shared {
    pub files: Files,
    pub policy: Policy,
    /// The files' fingerprints from just before they were last read.
    pub stamps: Mutex<Vec<Option<Stamp>>>,
    /// The parsed certificates, keys and trusted CAs.
    pub loaded: RwLock<Arc<Loaded>>,
    /// The known users and nodes, by which node certificates are distinguished from users'.
    pub names: RwLock<Arc<Names>>,
    /// What peers expect of the certificates, if the process has peers.
    pub expected: RwLock<Option<Expectation>>,
    /// Why the last reload could not use all files.
    pub problem: Mutex<Option<String>>,
    /// Counts changes of `loaded` and `names`.
    pub generation: watch::Sender<u64>,
}

impl Shared {
    /// Checks this process's own certificates as the other end of a connection will. The results
    /// are separate, because a check that always fails, as when only the other end trusts the
    /// issuer, must not hide the others. Their order is the same for any `keys` and `trust`, so a
    /// reload can compare the results of old and new files.
    pub fn checks(
        &self,
        expected: Option<&Expectation>,
        (keys, trust): (&Keys, &Trust),
    ) -> Vec<Result<(), TlsError>> {
        let (policy, known, now) = (&self.policy, self.names(), UnixTime::now());
        let serving = keys.own.as_ref().zip(self.files.own.as_ref());
        let calling = keys.outgoing.as_ref().zip(policy.outgoing.as_ref()).or(serving);
        let mut checks = Vec::new();
        for (usage, pair) in [(Usage::Server, serving), (Usage::Client, calling)] {
            let Some((key, (path, _))) = pair else { continue };
            let chain = Chain::new(&key.cert, trust);
            // Whether the other end verifies the certificate in this role at all.
            let is_verified = |it: &&Expectation| match usage {
                Usage::Server => it.purpose != Purpose::Client && !policy.trusts_any_server,
                Usage::Client => {
                    it.purpose != Purpose::Server
                        && policy.client_certificates != ClientCertificates::Ignored
                }
            };
            let more =
                expected.filter(is_verified).map(|it| chain.checks(usage, it, policy, &known));
            let all = [check_period(&key.cert[0], now)].into_iter().chain(more.unwrap_or_default());
            checks.extend(all.map(|it| it.map_err(|why| TlsError::new(path, why))));
        }
        checks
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
        // The HTTP client passes an IPv6 address as an alias host name.
        let expected = unalias(name);
        if !AltNames::of(leaf).has(&expected.to_str()) {
            let presented = hosts(leaf);
            return Err(CertificateError::NotValidForNameContext { expected, presented }.into());
        }
        self.policy.check_names(leaf)?;
        // The same CA signs users' certificates, so a user could pose as a server. `may_serve`
        // excludes them by their usages and names. A process that knows no nodes or users, such as
        // a command-line tool, skips this check.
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
