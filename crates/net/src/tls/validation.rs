//! Verifies a process's own certificate as the other end of a connection will.

use std::time::{Duration, SystemTime};

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::Error;

use super::certificate_fields::{AltNames, parse};
use super::node_names::Names;
use super::trust::{Trust, Usage};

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
    pub trust: &'a Trust,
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
        if purpose == Purpose::Peer && !known.may_serve(self.leaf) {
            return Err("not a node certificate; reissue it with gryadkactl certs, or with \
                 extendedKeyUsage=serverAuth,clientAuth and the node's name in subjectAltName"
                .into());
        }
        let server = (Usage::Server, "serverAuth");
        let client = (Usage::Client, "clientAuth");
        let usages = match purpose {
            Purpose::Client => &[client][..],
            Purpose::Server => &[server],
            Purpose::Peer => &[server, client],
        };
        for (usage, label) in usages {
            self.path(*usage, now).map_err(|error| self.explain(&error, label, now))?;
        }
        match names.iter().find(|name| !AltNames::of(self.leaf).has(name)) {
            None => Ok(()),
            Some(name) if ServerName::try_from(name.as_str()).is_err() => {
                Err(format!("{name:?} is not a valid DNS name, which TLS requires; rename it"))
            }
            Some(name) => Err(format!("subjectAltName lacks {name:?}; reissue the certificate")),
        }
    }

    /// The earliest expiry on the path to a CA, that CA included. Without such a path, as when only
    /// the other end trusts the issuer, it is the leaf's expiry.
    pub fn expires(&self) -> Option<SystemTime> {
        // Look for a path that is valid now. Failing that, try each past expiry time, because an
        // expired path was last valid when one of its certificates expired.
        let all = [self.leaf].into_iter().chain(self.intermediates).chain(&self.trust.certificates);
        let now = UnixTime::now().as_secs();
        let ends = all.filter_map(|certificate| not_after(certificate)).filter(|end| *end < now);
        let path = [now].into_iter().chain(ends).find_map(|time| {
            let time = UnixTime::since_unix_epoch(Duration::from_secs(time));
            self.path(Usage::Server, time).or_else(|_| self.path(Usage::Client, time)).ok()
        });
        let path = path.unwrap_or_else(|| vec![self.leaf.to_vec()]);
        let earliest = path.iter().filter_map(|certificate| not_after(certificate)).min()?;
        Some(SystemTime::UNIX_EPOCH + Duration::from_secs(earliest))
    }

    fn path(&self, usage: Usage, time: UnixTime) -> Result<Vec<Vec<u8>>, Error> {
        self.trust.verify(self.leaf, self.intermediates, usage, time)
    }

    fn explain(&self, error: &Error, usage: &str, now: UnixTime) -> String {
        match error {
            Error::CertExpired { .. } | Error::CertNotValidYet { .. } => {
                let own = [self.leaf].into_iter().chain(self.intermediates);
                let mut chain = own.chain(&self.trust.certificates);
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
            Error::EndEntityUsedAsCa => {
                "its issuer is not a CA certificate, which needs CA:TRUE and keyCertSign".into()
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
