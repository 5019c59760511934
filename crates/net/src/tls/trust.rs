//! Verifies a certificate chain as Go's `crypto/x509` does, and therefore etcd.
//!
//! webpki builds the path, and checks signatures and name constraints. Of a trusted certificate it
//! uses only the name, key and name constraints, whereas Go also checks its validity period, usages
//! and CA flag. So [`check`] checks those for each certificate on the path.

use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, TrustAnchor, UnixTime};
use rustls::{CertificateError, DistinguishedName, OtherError};
use webpki::{
    EndEntityCert, Error, ExtendedKeyUsageValidator, KeyPurposeIdIter, KeyUsage,
    RequiredEkuNotFoundContext, VerifiedPath, anchor_from_trusted_cert,
};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension, X509Extension};
use x509_parser::time::ASN1Time;
use x509_parser::x509::X509Version;

use super::algorithms::ALGORITHMS;
use super::certificate_fields::parse;
use super::go_compatibility::{OnOriginals, SubstituteCertificate};

/// The end of a connection that presents a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Usage {
    Server,
    Client,
}

/// The trusted certificates of a CA file. A non-CA certificate there is trusted only as a leaf.
#[derive(Debug)]
pub(crate) struct Trust {
    pub certificates: Vec<CertificateDer<'static>>,
    /// The CAs' subjects, from which clients choose the certificate to present.
    pub subjects: Vec<DistinguishedName>,
    /// The trust anchors, in the order of `certificates`.
    anchors: Vec<TrustAnchor<'static>>,
}

impl Trust {
    pub fn new(mut certificates: Vec<CertificateDer<'static>>) -> Result<Trust, String> {
        // Sort by latest expiry: a bundle may hold a CA and its renewal, and the first match wins.
        certificates.sort_by_cached_key(|it| parse(it).map(|it| it.validity().not_after));
        certificates.reverse();
        let anchors = certificates.iter().map(|it| Ok(anchor_from_trusted_cert(it)?.to_owned()));
        let anchors: Vec<TrustAnchor<'static>> = anchors
            .collect::<Result<_, Error>>()
            .map_err(|error| format!("holds a malformed certificate: {error}"))?;
        let subjects = anchors.iter().map(|it| DistinguishedName::in_sequence(&it.subject));
        Ok(Trust { subjects: subjects.collect(), certificates, anchors })
    }

    /// Returns the verified certificates from the leaf to a trusted one.
    pub fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        usage: Usage,
        now: UnixTime,
    ) -> Result<Vec<Vec<u8>>, Error> {
        let check_all = |path: Vec<Vec<u8>>| {
            path.iter().enumerate().try_for_each(|(depth, der)| check(der, depth, usage, now))?;
            Ok(path)
        };
        if self.certificates.iter().any(|trusted| **trusted == **leaf) {
            return check_all(vec![leaf.to_vec()]);
        }
        // webpki rejects some certificates that Go accepts, so it gets adjusted copies
        // (`SubstituteCertificate`). `OnOriginals` makes it verify the signatures of the originals.
        let mut chain = vec![SubstituteCertificate::of_leaf(leaf)];
        chain.extend(intermediates.iter().map(|it| SubstituteCertificate::of_issuer(it)));
        let issuers = Vec::from_iter(chain[1..].iter().map(|it| it.der.clone()));
        let algorithms = Vec::from_iter(ALGORITHMS.all.iter().map(|it| OnOriginals(*it, &chain)));
        let algorithms: Vec<&dyn SignatureVerificationAlgorithm> =
            algorithms.iter().map(|it| it as _).collect();
        let certificates = |path: &VerifiedPath<'_>| {
            let root = self.anchors.iter().position(|it| std::ptr::eq(it, path.anchor()));
            let mut all = vec![leaf.to_vec()];
            all.extend(path.intermediate_certificates().map(|it| it.der().to_vec()));
            all.push(self.certificates[root.expect("it is one of the anchors")].to_vec());
            all
        };
        let accept = |path: &VerifiedPath<'_>| check_all(certificates(path)).map(drop);
        EndEntityCert::try_from(&chain[0].der)?
            .verify_for_usage(
                &algorithms,
                &self.anchors,
                &issuers,
                now,
                DeferredUsageCheck,
                None,
                Some(&accept),
            )
            .map(|path| certificates(&path))
    }
}

/// Leaves extendedKeyUsage to [`check`], because webpki does not know anyExtendedKeyUsage.
struct DeferredUsageCheck;

impl ExtendedKeyUsageValidator for DeferredUsageCheck {
    fn validate(&self, _: KeyPurposeIdIter<'_, '_>) -> Result<(), Error> {
        Ok(())
    }
}

/// Checks one certificate of a path, in which the leaf has `depth` 0.
pub(crate) fn check(der: &[u8], depth: usize, usage: Usage, now: UnixTime) -> Result<(), Error> {
    let certificate = parse(der).ok_or(Error::BadDer)?;
    let unix = |time: ASN1Time| {
        UnixTime::since_unix_epoch(Duration::from_secs(time.timestamp().max(0).cast_unsigned()))
    };
    let validity = certificate.validity();
    let (not_before, not_after) = (unix(validity.not_before), unix(validity.not_after));
    if now < not_before {
        return Err(Error::CertNotValidYet { time: now, not_before });
    } else if now > not_after {
        return Err(Error::CertExpired { time: now, not_after });
    } else if certificate.extensions_map().is_err() || !has_valid_names(&certificate) {
        return Err(Error::ExtensionValueInvalid);
    } else if certificate.extensions().iter().any(|it| it.critical && !is_understood(it)) {
        return Err(Error::UnsupportedCriticalExtension);
    }
    if let Some(listed) = certificate.extended_key_usage().map_err(|_| Error::BadDer)? {
        let (is_listed, required) = match usage {
            Usage::Server => (listed.value.server_auth, KeyUsage::server_auth()),
            Usage::Client => (listed.value.client_auth, KeyUsage::client_auth()),
        };
        if !is_listed && !listed.value.any {
            let context = RequiredEkuNotFoundContext { required, present: Vec::new() };
            return Err(Error::RequiredEkuNotFoundContext(context));
        }
    }
    let constraints = certificate.basic_constraints().map_err(|_| Error::BadDer)?;
    match constraints.and_then(|it| it.value.path_len_constraint) {
        _ if depth > 0 && !may_sign(&certificate) => Err(Error::EndEntityUsedAsCa),
        // The constraint counts the intermediates below this certificate, which are `depth - 1`.
        Some(most) if depth > most as usize + 1 => Err(Error::PathLenConstraintViolated),
        _ => Ok(()),
    }
}

/// Whether a certificate may issue others. A version 1 root may, although it has no extensions.
pub(crate) fn may_sign(certificate: &X509Certificate<'_>) -> bool {
    (certificate.is_ca() || certificate.version == X509Version::V1)
        && certificate.key_usage().is_ok_and(|it| it.is_none_or(|it| it.value.key_cert_sign()))
}

fn has_valid_names(certificate: &X509Certificate<'_>) -> bool {
    use GeneralName::{DNSName, IPAddress, Invalid, RFC822Name, URI};
    let is_valid = |name: &GeneralName<'_>| match name {
        DNSName(text) | RFC822Name(text) | URI(text) => text.is_ascii(),
        IPAddress(bytes) => [4, 16].contains(&bytes.len()),
        other => !matches!(other, Invalid(..)),
    };
    let names = certificate.subject_alternative_name();
    names.is_ok_and(|it| it.iter().flat_map(|it| &it.value.general_names).all(is_valid))
}

/// Whether an extension may be marked critical. Any other critical extension fails the check.
fn is_understood(extension: &X509Extension<'_>) -> bool {
    use GeneralName::{DNSName, IPAddress, RFC822Name, URI};
    let is_known =
        |name: &GeneralName<'_>| matches!(name, DNSName(_) | IPAddress(_) | RFC822Name(_) | URI(_));
    match extension.parsed_extension() {
        ParsedExtension::SubjectAlternativeName(names) => names.general_names.iter().any(is_known),
        ParsedExtension::NameConstraints(it) => {
            let subtrees = it.permitted_subtrees.iter().chain(&it.excluded_subtrees).flatten();
            subtrees.map(|subtree| &subtree.base).all(is_known)
        }
        ParsedExtension::BasicConstraints(_)
        | ParsedExtension::CertificatePolicies(_)
        | ParsedExtension::CRLDistributionPoints(_)
        | ParsedExtension::ExtendedKeyUsage(_)
        | ParsedExtension::KeyUsage(_) => true,
        _ => false,
    }
}

/// Converts a webpki error. The variant matters, because rustls chooses the alert by it.
pub(crate) fn to_rustls(error: Error) -> rustls::Error {
    rustls::Error::InvalidCertificate(match error {
        Error::CertExpired { time, not_after } => {
            CertificateError::ExpiredContext { time, not_after }
        }
        Error::CertNotValidYet { time, not_before } => {
            CertificateError::NotValidYetContext { time, not_before }
        }
        Error::UnknownIssuer | Error::EndEntityUsedAsCa => CertificateError::UnknownIssuer,
        Error::InvalidSignatureForPublicKey => CertificateError::BadSignature,
        Error::RequiredEkuNotFoundContext(_) => CertificateError::InvalidPurpose,
        error => CertificateError::Other(OtherError(Arc::new(error))),
    })
}
