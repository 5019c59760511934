//! The verifier that rustls calls for a client's certificate.

use std::collections::BTreeSet;
use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::algorithms::ALGORITHMS;
use super::certificate_fields::parse;
use super::go_compatibility::SubstituteCertificate;
use super::policy::Policy;
use super::trust::{Trust, Usage, to_rustls};

/// Implements the handshake signature methods that the client and server verifier traits share.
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
            rustls::crypto::$name(
                message,
                &SubstituteCertificate::of_leaf(leaf).der,
                signature,
                &ALGORITHMS,
            )
        }
    };
}
pub(crate) use verify_handshakes;

#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub trust: Arc<Trust>,
    pub policy: Policy,
    /// The serial numbers of revoked certificates.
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
