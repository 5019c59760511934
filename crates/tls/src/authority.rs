//! An authority to begin with, which signs the certificates of one cluster.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SignatureAlgorithm, date_time_ymd,
};

use super::TlsError;
use super::nodes::LOOPBACK_NAMES;

/// What it is called. Its key can sign on another day, since nothing else was drawn.
const NAME: &str = "gryadka";
/// Of the curve P-256: with P-384, which is larger, a node takes 9 ms for each new
/// connection, and all others wait.
const ALGORITHM: &SignatureAlgorithm = &PKCS_ECDSA_P256_SHA256;
/// How long its certificate is good.
const AUTHORITY_LIFE: Duration = Duration::from_secs(10 * 365 * 86_400);

/// Signs certificates.
pub struct Authority(Issuer<'static, KeyPair>);

/// Whose certificate it is.
pub enum Holder<'a> {
    /// A node can serve, and ask.
    Node {
        /// Its name.
        name: &'a str,
        /// The names and addresses of its host.
        hosts: &'a [String],
    },
    /// A client can ask.
    Client {
        /// Its name.
        name: &'a str,
    },
}

impl Authority {
    /// The authority whose certificate is there, with its key beside it (`ca.key` with
    /// `ca.pem`); a new one if nothing is.
    pub fn open(certificate: &Path) -> Result<Authority, TlsError> {
        let key = certificate.with_extension("key");
        let failed = |error: rcgen::Error| TlsError::new(&key, error);
        let (is_certified, has_key) = (certificate.exists(), key.exists());
        let pair = match (is_certified, has_key) {
            (true, true) => {
                let text = fs::read_to_string(&key).map_err(|error| TlsError::new(&key, error))?;
                KeyPair::from_pem(&text).map_err(failed)?
            }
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
                let made = authority(AUTHORITY_LIFE).self_signed(&pair).map_err(failed)?;
                write(&key, &pair.serialize_pem(), true)?;
                write(certificate, &made.pem(), false)?;
                pair
            }
        };
        Ok(Authority(Issuer::new(authority(AUTHORITY_LIFE), pair)))
    }

    /// Makes a certificate that is good from now on for so long, and its key. They replace
    /// what is in their files.
    pub fn issue(
        &self,
        holder: &Holder<'_>,
        life: Duration,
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
        let mut params = CertificateParams::new(names).map_err(failed)?;
        params.distinguished_name = called(name);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = usages;
        params.use_authority_key_identifier_extension = true;
        set_life(&mut params, life);
        let pair = KeyPair::generate_for(ALGORITHM).map_err(failed)?;
        let signed = params.signed_by(&pair, &self.0).map_err(failed)?;
        write(key, &pair.serialize_pem(), true)?;
        write(certificate, &signed.pem(), false)
    }
}

fn authority(life: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = called(NAME);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_life(&mut params, life);
    params
}

fn called(name: &str) -> DistinguishedName {
    let mut called = DistinguishedName::new();
    called.push(DnType::CommonName, name);
    called
}

/// From a minute ago, since clocks differ.
fn set_life(params: &mut CertificateParams, life: Duration) {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let epoch = date_time_ymd(1970, 1, 1);
    params.not_before = epoch + now.saturating_sub(Duration::from_secs(60));
    params.not_after = epoch + now + life;
}

/// Writes a file, whole or not at all; a key only its owner can read.
fn write(path: &Path, text: &str, is_secret: bool) -> Result<(), TlsError> {
    let written = || -> io::Result<()> {
        fs::create_dir_all(path.parent().unwrap_or(Path::new("")))?;
        let new = path.with_extension("new");
        let _ = fs::remove_file(&new);
        let mode = if is_secret { 0o600 } else { 0o644 };
        let mut file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&new, path)
    };
    written().map_err(|error| TlsError::new(path, format!("cannot be written: {error}")))
}
