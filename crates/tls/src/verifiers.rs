//! What rustls asks about the other end of a handshake.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::client::ResolvesClientCert;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::Shared;
use super::algorithms::ALGORITHMS;
use super::diagnosis::hosts;
use super::fields::{AltNames, parse};
use super::policy::Policy;
use super::stand_in::StandIn;
use super::trust::{Trust, Usage, to_rustls};

/// The methods that both of rustls's verifiers have.
macro_rules! verify_handshakes {
    () => {
        verify_handshakes!(verify_tls12_signature);
        verify_handshakes!(verify_tls13_signature);

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            ALGORITHMS.supported_schemes()
        }
    };
    ($name:ident) => {
        fn $name(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            rustls::crypto::$name(message, &StandIn::of_leaf(leaf).der, signature, &ALGORITHMS)
        }
    };
}

#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub trust: Arc<Trust>,
    pub policy: Policy,
    /// Serial numbers.
    pub revoked: BTreeSet<Vec<u8>>,
    pub is_mandatory: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.trust.verify(leaf, intermediates, Usage::Client, now).map_err(to_rustls)?;
        let is_revoked = |der: &[u8]| {
            parse(der).is_none_or(|it| self.revoked.contains(&it.serial.to_bytes_be()))
        };
        if !self.revoked.is_empty()
            && (is_revoked(leaf) || intermediates.iter().any(|der| is_revoked(der)))
        {
            return Err(CertificateError::Revoked.into());
        }
        self.policy.check_names(leaf).map(|()| ClientCertVerified::assertion())
    }

    verify_handshakes!();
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
        if !AltNames::of(leaf).has(&name.to_str()) {
            let (expected, presented) = (name.to_owned(), hosts(leaf));
            return Err(CertificateError::NotValidForNameContext { expected, presented }.into());
        }
        self.policy.check_names(leaf)?;
        let names = self.names();
        match names.is_empty() || names.is_node(leaf) {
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
