//! Reads fields of a certificate. Nothing here verifies it.

use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use x509_parser::certificate::X509Certificate;

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

/// Whether a subject alternative name of the certificate matches.
pub(crate) fn has_name(leaf: &CertificateDer<'_>, name: &str) -> bool {
    match (ParsedCertificate::try_from(leaf), ServerName::try_from(name)) {
        (Ok(leaf), Ok(name)) => verify_server_name(&leaf, &name).is_ok(),
        _ => false,
    }
}

/// The subject's common name (CN), if it has exactly one.
pub(crate) fn common_name(leaf: &CertificateDer<'_>) -> Option<String> {
    let leaf = parse(leaf)?;
    let names: Vec<_> = leaf.subject().iter_common_name().collect();
    let [name] = names[..] else { return None };
    name.as_str().ok().map(str::to_owned)
}
