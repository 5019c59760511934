//! Explains failed handshakes, and lists the hosts that a certificate names.

use std::io;
use std::net::IpAddr;

use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error};
use x509_parser::extensions::GeneralName;

use super::fields::parse;

/// Why TLS rejected an incoming handshake. `None` if the connection merely ended or timed out,
/// as those of load balancers' probes do.
pub fn rejection(error: &io::Error) -> Option<String> {
    let error: &Error = error.get_ref()?.downcast_ref()?;
    let is_old_version = |other: &rustls::OtherError| {
        matches!(other.0.downcast_ref(), Some(webpki::Error::UnsupportedCertVersion))
    };
    Some(match error {
        Error::NoCertificatesPresented => "it presented no certificate".into(),
        Error::InvalidCertificate(
            CertificateError::UnknownIssuer | CertificateError::BadSignature,
        ) => "its certificate is not signed by a trusted CA".into(),
        Error::InvalidCertificate(CertificateError::Other(other)) if is_old_version(other) => {
            "its certificate is X.509 version 1; reissue it with extendedKeyUsage=clientAuth".into()
        }
        Error::AlertReceived(alert) => {
            format!("it sent the alert {alert:?}, and may not trust this node's certificate")
        }
        Error::General(why) => why.clone(),
        error => error.to_string(),
    })
}

/// The IP addresses and DNS names among a certificate's subject alternative names.
pub fn hosts(leaf: &CertificateDer<'_>) -> Vec<String> {
    let Some(leaf) = parse(leaf) else { return Vec::new() };
    let Ok(Some(names)) = leaf.subject_alternative_name() else { return Vec::new() };
    let host = |name: &GeneralName<'_>| match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
            let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
            address.ok().map(|address| address.to_string())
        }
        _ => None,
    };
    names.value.general_names.iter().filter_map(host).collect()
}
