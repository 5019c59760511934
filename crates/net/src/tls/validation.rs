//! Verifies a process's own certificate as the other end of a connection will.
//!
//! The checks run when a certificate is issued or reloaded, and when a starting node calls
//! `Tls::require`, so that the operator gets a clear error and not failing handshakes. `Purpose` is
//! what the process does with the certificate, and `Usage` is its side in one handshake. One CA
//! signs both node and user certificates, and `Names`, the known nodes and users, distinguishes
//! them.

use std::time::{Duration, SystemTime};

use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use webpki::Error;
use x509_parser::certificate::X509Certificate;

use super::certificate_fields::{AltNames, parse};
use super::node_names::Names;
use super::policy::Policy;
use super::trust::{self, Trust, Usage};

const NOT_A_NODE: &str = "not a node certificate; reissue it with gryadkactl certs, or with \
                          extendedKeyUsage=serverAuth,clientAuth and the node's name in \
                          subjectAltName";
const NOT_ALLOWED: &str = "has none of the allowed common names or hosts; reissue the certificate";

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

/// What the other end of a connection expects of a process's certificates.
#[derive(Clone, Debug)]
pub(crate) struct Expectation {
    pub purpose: Purpose,
    /// The names and addresses at which the process is called.
    pub names: Vec<String>,
    /// Whether the other end also looks for one of `names` in a caller's certificate.
    pub checks_callers: bool,
    /// Which checks the certificate files passed when this was set. A reload reports if one of
    /// these fails later.
    pub passed: Vec<bool>,
}

/// A certificate with its intermediates, and the CAs that it must lead to.
pub(crate) struct Chain<'a> {
    leaf: &'a CertificateDer<'a>,
    intermediates: &'a [CertificateDer<'a>],
    trust: &'a Trust,
}

impl<'a> Chain<'a> {
    pub fn new(certificates: &'a [CertificateDer<'a>], trust: &'a Trust) -> Chain<'a> {
        let (leaf, intermediates) = certificates.split_first().expect("a chain has a leaf");
        Chain { leaf, intermediates, trust }
    }

    /// Checks the kind of certificate, its usage, its path to a CA, and its names. A check that
    /// does not apply yields `Ok`, because a reload compares old and new results by position.
    pub fn checks(
        &self,
        usage: Usage,
        expected: &Expectation,
        policy: &Policy,
        known: &Names,
    ) -> Vec<Result<(), String>> {
        let (now, hosts) = (UnixTime::now(), AltNames::of(self.leaf));
        // A peer needs a node's certificate, not a user's. `may_serve` distinguishes the two by
        // their usages and names, and is skipped while no nodes or users are known.
        let is_node =
            expected.purpose != Purpose::Peer || known.is_empty() || known.may_serve(self.leaf);
        let explain = |error| self.explain(&error, usage, now);
        let mut checks = vec![
            is_node.then_some(()).ok_or_else(|| NOT_A_NODE.into()),
            // Depth 0 is the leaf.
            trust::check(self.leaf, 0, usage, now).map_err(explain),
            self.path(usage, now).map(drop).map_err(explain),
            policy.check_names(self.leaf).map_err(|_| NOT_ALLOWED.into()),
        ];
        let names = expected.names.iter().map(|name| match hosts.has(name) {
            true => Ok(()),
            false if ServerName::try_from(name.as_str()).is_err() => {
                Err(format!("{name:?} is not a valid DNS name, which TLS requires; rename it"))
            }
            false => Err(format!("subjectAltName lacks {name:?}; reissue the certificate")),
        });
        match usage {
            Usage::Client if expected.purpose == Purpose::Peer => {
                // If peers check their callers, one of the expected names is enough, and as in etcd
                // a certificate without any hosts passes. In all other roles, every name is needed.
                let any = names.reduce(Result::or).filter(|_| hosts.count() > 0);
                checks.push(any.filter(|_| expected.checks_callers).unwrap_or(Ok(())));
            }
            Usage::Server | Usage::Client => checks.extend(names),
        }
        checks
    }

    /// The earliest `time` among the certificates on the path to a CA, that CA included. Without
    /// such a path, as when only the other end trusts the issuer, it is the leaf's.
    pub fn earliest(&self, time: fn(&X509Certificate<'_>) -> SystemTime) -> Option<SystemTime> {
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
        path.iter().filter_map(|der| Some(time(&parse(der)?))).min()
    }

    fn path(&self, usage: Usage, time: UnixTime) -> Result<Vec<Vec<u8>>, Error> {
        self.trust.verify(self.leaf, self.intermediates, usage, time)
    }

    fn explain(&self, error: &Error, usage: Usage, now: UnixTime) -> String {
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
                let usage = if usage == Usage::Server { "serverAuth" } else { "clientAuth" };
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
