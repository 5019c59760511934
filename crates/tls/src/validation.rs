//! Verifies a process's own certificate as the other end of a connection will.

use std::time::{Duration, SystemTime};

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::{EndEntityCert, Error, KeyUsage, anchor_from_trusted_cert};

use super::fields::{has_name, parse};
use super::nodes::Names;
use super::provider::provider;

/// What a certificate is used for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// Connecting to nodes as a user.
    Client,
    /// Serving clients only.
    Server,
    /// Calling and serving other nodes.
    Peer,
}

/// A certificate with its intermediates, and the CAs that it must lead to.
pub(crate) struct Chain<'a> {
    pub leaf: &'a CertificateDer<'a>,
    pub intermediates: &'a [CertificateDer<'a>],
    pub authorities: &'a [CertificateDer<'a>],
}

impl Chain<'_> {
    /// Checks signatures, validity periods, usages and that the leaf has all of `names`.
    pub fn validate(
        &self,
        purpose: Purpose,
        names: &[String],
        known: &Names,
    ) -> Result<(), String> {
        let now = UnixTime::now();
        if purpose == Purpose::Peer && !known.is_node(self.leaf) {
            return Err("not a node certificate; reissue it with gryadkactl certs, or with \
                 extendedKeyUsage=serverAuth,clientAuth and the node's name in subjectAltName"
                .into());
        }
        let server = (KeyUsage::server_auth(), "serverAuth");
        let client = (KeyUsage::client_auth(), "clientAuth");
        let usages = match purpose {
            Purpose::Client => &[client][..],
            Purpose::Server => &[server],
            Purpose::Peer => &[server, client],
        };
        for (usage, label) in usages {
            let path = self.path(*usage, now).map_err(|error| self.explain(&error, label, now))?;
            // webpki ignores the validity period of a CA; OpenSSL and Go clients do not.
            path.iter().try_for_each(|certificate| check_period(certificate, now))?;
        }
        match names.iter().find(|name| !has_name(self.leaf, name)) {
            None => Ok(()),
            Some(name) if ServerName::try_from(name.as_str()).is_err() => {
                Err(format!("{name:?} is not a valid DNS name, which TLS requires; rename it"))
            }
            Some(name) => Err(format!("subjectAltName lacks {name:?}; reissue the certificate")),
        }
    }

    /// The earliest expiry on the path to a CA, that CA included.
    pub fn expires(&self) -> Option<SystemTime> {
        let last_valid = UnixTime::now().as_secs().min(not_after(self.leaf)?);
        let time = UnixTime::since_unix_epoch(Duration::from_secs(last_valid));
        let usages = [KeyUsage::server_auth(), KeyUsage::client_auth()];
        let path = usages.into_iter().find_map(|usage| self.path(usage, time).ok())?;
        let earliest = path.iter().filter_map(|certificate| not_after(certificate)).min()?;
        Some(SystemTime::UNIX_EPOCH + Duration::from_secs(earliest))
    }

    /// The verified certificates from the leaf to its CA.
    fn path(&self, usage: KeyUsage, time: UnixTime) -> Result<Vec<Vec<u8>>, Error> {
        // A bundle may hold a renewed CA next to the expired one, and the first match is used.
        let mut authorities: Vec<_> = self.authorities.iter().collect();
        authorities.sort_by_key(|ca| (check_period(ca, time).is_ok(), not_after(ca)));
        authorities.reverse();
        let anchors = authorities.iter().map(|ca| anchor_from_trusted_cert(ca));
        let anchors = anchors.collect::<Result<Vec<_>, _>>()?;
        let algorithms = provider().signature_verification_algorithms.all;
        let leaf = EndEntityCert::try_from(self.leaf)?;
        let verified = leaf.verify_for_usage(
            algorithms,
            &anchors,
            self.intermediates,
            time,
            usage,
            None,
            None,
        )?;
        let root = anchors.iter().position(|anchor| anchor == verified.anchor());
        let mut path = vec![self.leaf.to_vec()];
        path.extend(verified.intermediate_certificates().map(|issuer| issuer.der().to_vec()));
        path.extend(root.map(|index| authorities[index].to_vec()));
        Ok(path)
    }

    fn explain(&self, error: &Error, usage: &str, now: UnixTime) -> String {
        match error {
            Error::CertExpired { .. } | Error::CertNotValidYet { .. } => {
                let mut chain = [self.leaf].into_iter().chain(self.intermediates);
                let why = chain.find_map(|certificate| check_period(certificate, now).err());
                why.unwrap_or_else(|| error.to_string())
            }
            Error::UnknownIssuer | Error::InvalidSignatureForPublicKey => {
                "not signed by a trusted CA; check the CA file, and append any intermediate \
                 certificates to this file"
                    .into()
            }
            Error::RequiredEkuNotFoundContext(_) => {
                format!("extendedKeyUsage lacks {usage}; reissue the certificate")
            }
            Error::CaUsedAsEndEntity => {
                "is a CA certificate; reissue it with basicConstraints=CA:FALSE".into()
            }
            error => format!("certificate verification failed: {error}"),
        }
    }
}

fn not_after(der: &[u8]) -> Option<u64> {
    parse(der)?.validity().not_after.timestamp().try_into().ok()
}

pub(crate) fn check_period(der: &[u8], now: UnixTime) -> Result<(), String> {
    let certificate = parse(der).ok_or("not an X.509 certificate")?;
    let (subject, validity) = (certificate.subject().to_string(), certificate.validity());
    let (start, end, now) = (validity.not_before, validity.not_after, now.as_secs().cast_signed());
    if now > end.timestamp() {
        Err(format!("certificate {subject:?} expired on {end}; renew it"))
    } else if now < start.timestamp() {
        Err(format!("certificate {subject:?} is not valid before {start}; check the clock"))
    } else {
        Ok(())
    }
}
