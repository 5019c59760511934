//! Issues certificates with an existing CA, or with one created on first use.
//!
//! `gryadkactl certs` uses `Authority` for a cluster's node and client certificates.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};

use os::files::Replacement;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, SignatureAlgorithm,
    date_time_ymd,
};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};

use super::certificate_fields::{AltNames, parse};
use super::error::TlsError;
use super::node_names::{LOOPBACK_NAMES, Names};
use super::pem_file::certificates;
use super::policy::Policy;
use super::signer::Signer;
use super::trust::{Trust, Usage, may_sign};
use super::validation::{Chain, Expectation, Purpose, check_period};

/// The common name of a new CA.
const NAME: &str = "gryadka";
/// Keys use the curve P-256. With the larger P-384, each new connection takes a node 9 ms, during
/// which all other connections wait.
const ALGORITHM: &SignatureAlgorithm = &PKCS_ECDSA_P256_SHA256;
/// The validity period of a new CA's certificate.
const CA_VALIDITY: Duration = Duration::from_secs(10 * 365 * 86_400);

/// A certificate authority (CA).
pub struct Authority {
    issuer: Issuer<'static, Signer>,
    certificate: CertificateDer<'static>,
}

/// The subject of a certificate.
pub enum Holder<'a> {
    /// A node, which can both accept and open connections.
    Node {
        /// The node's name, which becomes the common name and a subject alternative name.
        name: &'a str,
        /// The names and addresses of its host.
        hosts: &'a [String],
    },
    /// A client, which can only open connections.
    Client {
        /// The user's name, which becomes the certificate's common name.
        name: &'a str,
    },
}

impl Authority {
    /// Opens the CA with this certificate, whose key is next to it (`ca.key` for `ca.pem`). Creates
    /// a new CA if neither file exists.
    pub fn open(certificate: &Path) -> Result<Authority, TlsError> {
        let key = certificate.with_extension("key");
        let failed = |error: rcgen::Error| TlsError::new(&key, error);
        let _lock = lock(certificate)?;
        match (certificate.exists(), key.exists()) {
            (true, true) => {}
            (true, false) => {
                let why =
                    "not found; issue certificates where the CA key is, or use another directory";
                return Err(TlsError::new(&key, why));
            }
            (false, true) => {
                let why =
                    "the CA certificate for this key is missing; restore it or remove the key";
                return Err(TlsError::new(&key, why));
            }
            (false, false) => {
                let pair = KeyPair::generate_for(ALGORITHM).map_err(failed)?;
                let made = authority(CA_VALIDITY).self_signed(&pair).map_err(failed)?;
                write_pair((certificate, &key), &made.pem(), &pair)?;
            }
        }
        let signer = Signer::read(&key)?;
        let own = find_authority(certificates(certificate)?, &signer)
            .map_err(|why| TlsError::new(certificate, why))?;
        let issuer = Issuer::from_ca_cert_der(&own, signer)
            .map_err(|error| TlsError::new(certificate, error))?;
        Ok(Authority { issuer, certificate: own })
    }

    /// Issues a certificate that is valid for `validity` from now, and its key. They replace the
    /// contents of their files, unless the certificate fails verification.
    pub fn issue(
        &self,
        holder: &Holder<'_>,
        validity: Duration,
        (certificate, key): (&Path, &Path),
    ) -> Result<(), TlsError> {
        use ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
        let (name, hosts, usages) = match holder {
            Holder::Node { name, hosts } => (name, *hosts, vec![ServerAuth, ClientAuth]),
            Holder::Client { name } => (name, &[][..], vec![ClientAuth]),
        };
        let failed = |error: rcgen::Error| TlsError::new(certificate, error);
        let mut names = vec![name.to_string()];
        if let Holder::Node { .. } = holder {
            names.extend(LOOPBACK_NAMES.map(str::to_owned));
        }
        names
            .extend(hosts.iter().filter(|host| !names.contains(host)).cloned().collect::<Vec<_>>());
        let purpose = match holder {
            Holder::Node { .. } => Purpose::Peer,
            Holder::Client { .. } => {
                // A name like system:apiserver is not a valid DNS name, so only the CN carries it.
                names.retain(|name| ServerName::try_from(name.as_str()).is_ok());
                Purpose::Client
            }
        };
        let mut params = CertificateParams::new(names.clone()).map_err(failed)?;
        params.distinguished_name = called(name);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        params.use_authority_key_identifier_extension = true;
        set_validity(&mut params, validity);
        let pair = KeyPair::generate_for(ALGORITHM).map_err(failed)?;
        let signed = params.signed_by(&pair, &self.issuer).map_err(failed)?;
        self.verify(signed.der(), purpose, &names)
            .map_err(|why| TlsError::new(certificate, format!("not issued: {why}")))?;
        let _lock = lock(certificate)?;
        write_pair((certificate, key), &signed.pem(), &pair)
    }

    /// Checks a new certificate as the other end of a connection will, with only this CA trusted.
    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        purpose: Purpose,
        names: &[String],
    ) -> Result<(), String> {
        // rcgen keeps one value per attribute, so it cannot reproduce every subject as the issuer.
        if let Some((leaf, ca)) = parse(leaf).zip(parse(&self.certificate))
            && leaf.issuer().as_raw() != ca.subject().as_raw()
        {
            return Err("the CA's subject repeats an attribute; use the CA's own tool".into());
        }
        let trust = &Trust::new(vec![self.certificate.clone()])?;
        let expected = Expectation {
            purpose,
            names: names.to_vec(),
            checks_callers: false,
            passed: Vec::new(),
        };
        let usage = if purpose == Purpose::Client { Usage::Client } else { Usage::Server };
        let chain = Chain::new(std::slice::from_ref(leaf), trust);
        chain.checks(usage, &expected, &Policy::default(), &Names::default()).into_iter().collect()
    }
}

/// Writes a self-signed certificate for `hosts` and its key, unless the files hold one for these
/// hosts that is still valid.
pub fn self_sign(
    hosts: &[String],
    validity: Duration,
    (certificate, key): (&Path, &Path),
) -> Result<(), TlsError> {
    let is_current = |leaf: &CertificateDer<'_>| {
        check_period(leaf, UnixTime::now()).is_ok()
            && hosts.iter().all(|host| AltNames::of(leaf).has(host))
            && parse(leaf).zip(Signer::read(key).ok()).is_some_and(|(leaf, key)| {
                *leaf.public_key().subject_public_key.data == *key.der_bytes()
            })
    };
    if certificates(certificate).is_ok_and(|chain| is_current(&chain[0])) {
        return Ok(());
    }
    let failed = |error: rcgen::Error| TlsError::new(certificate, error);
    let mut params = CertificateParams::new(hosts).map_err(failed)?;
    params.distinguished_name = called(NAME);
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    set_validity(&mut params, validity);
    let pair = KeyPair::generate_for(ALGORITHM).map_err(failed)?;
    let signed = params.self_signed(&pair).map_err(failed)?;
    write_pair((certificate, key), &signed.pem(), &pair)
}

/// Finds a valid CA certificate for `key` in `bundle`, which holds several CAs during a rotation.
fn find_authority(
    bundle: Vec<CertificateDer<'static>>,
    key: &Signer,
) -> Result<CertificateDer<'static>, String> {
    let mut why = "no certificate in it matches the CA key".to_owned();
    for der in &bundle {
        let Some(ca) = parse(der) else { continue };
        if *ca.public_key().subject_public_key.data != *key.der_bytes() {
            continue;
        }
        why = match check_period(der, UnixTime::now()) {
            Ok(()) if may_sign(&ca) => return Ok(der.clone()),
            Ok(()) => "not a CA certificate: it needs CA:TRUE and keyCertSign".into(),
            Err(why) => why,
        };
    }
    Err(why)
}

fn authority(validity: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = called(NAME);
    // A path length of 0 forbids intermediate CAs.
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, validity);
    params
}

fn called(name: &str) -> DistinguishedName {
    let mut called = DistinguishedName::new();
    called.push(DnType::CommonName, name);
    called
}

/// Sets the validity period. It starts a minute ago, to allow for clock skew.
fn set_validity(params: &mut CertificateParams, validity: Duration) {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + now.saturating_sub(Duration::from_secs(60));
    params.not_after = epoch + now + validity;
}

fn lock(path: &Path) -> Result<File, TlsError> {
    os::files::lock(path).map_err(unwritable(path))
}

/// Stages both files before replacing either, so that a failed write leaves a matching pair.
fn write_pair(
    (certificate, key): (&Path, &Path),
    pem: &str,
    pair: &KeyPair,
) -> Result<(), TlsError> {
    let stage = |path: &Path, text: &str, mode| {
        path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
        let mut staged = Replacement::begin(path, mode)?;
        staged.write_all(text.as_bytes()).map(|()| staged)
    };
    let new_key = stage(key, &pair.serialize_pem(), 0o600).map_err(unwritable(key))?;
    let new_certificate = stage(certificate, pem, 0o644).map_err(unwritable(certificate))?;
    new_key.commit().map_err(unwritable(key))?;
    new_certificate.commit().map_err(unwritable(certificate))
}

fn unwritable(path: &Path) -> impl Fn(io::Error) -> TlsError {
    move |error| TlsError::new(path, format!("cannot be written: {error}"))
}
