//! Reads fields of an X.509 certificate. Nothing here verifies it. Names are interpreted as by Go's
//! `crypto/x509`, so that certificates which work with etcd work here too.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use rustls::pki_types::{CertificateDer, ServerName};
use x509_parser::asn1_rs::Tag;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};

pub(crate) fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    x509_parser::parse_x509_certificate(der).ok().map(|(_, certificate)| certificate)
}

pub(crate) fn expiry(certificate: &X509Certificate<'_>) -> SystemTime {
    // Clamp to the last second of the year 9999, the latest time that RFC 3339 can express. A
    // certificate's time zone offset could put its expiry beyond that.
    let end = certificate.validity().not_after.timestamp().clamp(0, 253_402_300_799);
    SystemTime::UNIX_EPOCH + Duration::from_secs(end.cast_unsigned())
}

/// When a certificate should have been renewed: two weeks before its expiry, or with a quarter of
/// its lifetime left if that is later. Tools renew short-lived certificates before then.
pub(crate) fn renewal_deadline(certificate: &X509Certificate<'_>) -> SystemTime {
    let validity = certificate.validity();
    let lifetime = validity.not_after.timestamp() - validity.not_before.timestamp();
    expiry(certificate) - Duration::from_secs((lifetime / 4).clamp(0, 14 * 86_400).cast_unsigned())
}

/// Who issued a certificate to whom, and until when.
pub struct Issuance {
    /// The distinguished name of the holder.
    pub subject: String,
    /// The distinguished name of the CA.
    pub issuer: String,
    /// The authority key identifier, as OpenSSL prints it.
    pub issuer_key: Option<String>,
    /// The expiry of the certificate, or of an intermediate that it depends on if that is earlier.
    pub expires: SystemTime,
    /// When the certificate, or such an intermediate, should have been renewed.
    pub renewal_deadline: SystemTime,
}

impl Issuance {
    /// Describes the first certificate of a chain that a client has presented.
    pub fn of(chain: &[CertificateDer<'_>]) -> Option<Issuance> {
        let (leaf, others) = chain.split_first()?;
        let (leaf, others) = (parse(leaf)?, Vec::from_iter(others.iter().flat_map(|it| parse(it))));
        // A client may also send certificates that it does not need, such as a renewed CA's old one.
        let path = std::iter::successors(Some(&leaf), |child| {
            let parents = others.iter().filter(|it| it.subject() == child.issuer());
            parents.max_by_key(|it| it.validity().not_after)
        });
        // A self-signed certificate is its own parent, so the walk needs a bound.
        let path = Vec::from_iter(path.take(chain.len()));
        let key = leaf.extensions().iter().find_map(|it| match it.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(it) => it.key_identifier.as_ref(),
            _ => None,
        });
        Some(Issuance {
            subject: leaf.subject().to_string(),
            issuer: leaf.issuer().to_string(),
            issuer_key: key.map(|key| format!("{key:x}").to_uppercase()),
            expires: path.iter().map(|it| expiry(it)).min()?,
            renewal_deadline: path.iter().map(|it| renewal_deadline(it)).min()?,
        })
    }
}

/// The hosts among a certificate's subject alternative names.
#[derive(Default)]
pub(crate) struct AltNames {
    pub names: Vec<String>,
    pub addresses: Vec<IpAddr>,
}

impl AltNames {
    pub fn of(leaf: &CertificateDer<'_>) -> AltNames {
        let mut found = AltNames::default();
        let Some(leaf) = parse(leaf) else { return found };
        let extension = leaf.subject_alternative_name().ok().flatten();
        for name in extension.iter().flat_map(|it| &it.value.general_names) {
            match name {
                GeneralName::DNSName(name) => found.names.push((*name).to_owned()),
                GeneralName::IPAddress(bytes) => {
                    let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
                    found.addresses.extend(v4.or(<[u8; 16]>::try_from(*bytes).map(IpAddr::from)));
                }
                _ => {}
            }
        }
        found
    }

    pub fn count(&self) -> usize {
        self.names.len() + self.addresses.len()
    }

    /// Whether these names cover a host. As in Go, `*` matches the first label, even in `*.etcd`.
    pub fn has(&self, host: &str) -> bool {
        if let Ok(address) = host.parse::<IpAddr>() {
            return self.addresses.iter().any(|it| it.to_canonical() == address.to_canonical());
        }
        let is_valid = ServerName::try_from(host).is_ok();
        let host = host.strip_suffix('.').unwrap_or(host);
        let covers = |name: &String| match (name.strip_prefix("*."), host.split_once('.')) {
            (Some(domain), Some((_, rest))) => domain.eq_ignore_ascii_case(rest),
            _ => name.eq_ignore_ascii_case(host),
        };
        is_valid && self.names.iter().any(covers)
    }
}

/// The subject's common name (CN). As in Go, the last one counts.
pub(crate) fn common_name(leaf: &CertificateDer<'_>) -> Option<String> {
    let leaf = parse(leaf)?;
    let name = leaf.subject().iter_common_name().last()?;
    let bytes = name.attr_value().data;
    match name.attr_value().tag() {
        Tag::BmpString => {
            let (pairs, []) = bytes.as_chunks() else { return None };
            let units = Vec::from_iter(pairs.iter().copied().map(u16::from_be_bytes));
            String::from_utf16(units.strip_suffix(&[0]).unwrap_or(&units)).ok()
        }
        // Try UTF-8, which Go assumed before release 1.25, and then Latin-1, which it assumes now.
        Tag::T61String => {
            let latin1 = |_| bytes.iter().copied().map(char::from).collect();
            Some(str::from_utf8(bytes).map_or_else(latin1, str::to_owned))
        }
        _ => name.as_str().ok().map(str::to_owned),
    }
}
