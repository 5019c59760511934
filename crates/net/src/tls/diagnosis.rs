//! Explains why handshakes fail, or are going to fail.

use std::io;
use std::path::Path;

use rustls::pki_types::CertificateDer;
use rustls::{AlertDescription, CertificateError, Error, OtherError};
use x509_parser::public_key::PublicKey;

use super::certificate_fields::{AltNames, parse};
use super::error::TlsError;
use super::pem_file::certificates;

const UNTRUSTED: &str = "its certificate is not signed by a trusted CA";

/// Why TLS rejected an incoming handshake. `None` if the connection merely ended or timed out,
/// as those of load balancers' probes do.
pub fn rejection(error: &io::Error) -> Option<String> {
    let error: &Error = error.get_ref()?.downcast_ref()?;
    Some(match error {
        Error::NoCertificatesPresented => "it presented no certificate".into(),
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => UNTRUSTED.into(),
        // The verifier does not distinguish a short key from a wrong signature.
        Error::InvalidCertificate(CertificateError::BadSignature) => {
            format!("{UNTRUSTED}, or its chain has an RSA key below 2,048 bits")
        }
        Error::InvalidCertificate(CertificateError::Other(OtherError(why))) => {
            format!("its certificate {}", describe_flaw(why.as_ref()))
        }
        // These two messages use etcd's wording, because operators search for it.
        Error::InvalidCertificate(
            why @ (CertificateError::NotValidForName
            | CertificateError::NotValidForNameContext { .. }),
        ) => format!("client certificate authentication failed: {why}"),
        Error::AlertReceived(AlertDescription::BadCertificate) => {
            "remote error: tls: bad certificate; it does not accept this node's certificate".into()
        }
        Error::AlertReceived(alert) => {
            format!("it sent the alert {alert:?}, and may not trust this node's certificate")
        }
        Error::General(why) => why.clone(),
        error => error.to_string(),
    })
}

/// Describes a verifier's error for which rustls has no variant.
fn describe_flaw(why: &(dyn std::error::Error + 'static)) -> String {
    match why.downcast_ref() {
        Some(
            webpki::Error::UnsupportedSignatureAlgorithmContext(_)
            | webpki::Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_),
        ) => "is signed with an unsupported algorithm or key, such as SHA-1 or P-224".into(),
        Some(webpki::Error::MalformedDnsIdentifier) => {
            "has an invalid DNS name, or a wildcard that a name constraint does not allow".into()
        }
        _ => format!("is invalid: {why}"),
    }
}

/// The IP addresses and DNS names among a certificate's subject alternative names.
pub fn hosts(leaf: &CertificateDer<'_>) -> Vec<String> {
    let AltNames { names, addresses } = AltNames::of(leaf);
    names.into_iter().chain(addresses.iter().map(ToString::to_string)).collect()
}

/// How many certificates of a CA file have a key whose signatures cannot be verified, and how many
/// it has in all.
pub fn unusable_authorities(file: &Path) -> Result<(usize, usize), TlsError> {
    let is_unusable = |der: &&CertificateDer<'_>| {
        parse(der).is_none_or(|it| match it.public_key().parsed() {
            Ok(PublicKey::RSA(key)) => !(2048..=8192).contains(&key.key_size()),
            // These are the sizes of an uncompressed point on P-256, P-384 and P-521.
            Ok(PublicKey::EC(point)) => ![65, 97, 133].contains(&point.data().len()),
            _ => false,
        })
    };
    let all = certificates(file)?;
    Ok((all.iter().filter(is_unusable).count(), all.len()))
}
