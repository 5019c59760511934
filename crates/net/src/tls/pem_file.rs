//! Reads certificates and keys from PEM files.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};

use super::error::TlsError;

/// The size limit of a file. It is far above the size of a bundle of all public CAs.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// A file's fingerprint. It changes when the file, or a link's target, is rewritten or replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    inode: u64,
    bytes: u64,
    changed: (i64, i64),
}

impl Stamp {
    pub fn of(path: &Path) -> Option<Stamp> {
        let it = path.metadata().ok()?;
        Some(Stamp { inode: it.ino(), bytes: it.len(), changed: (it.ctime(), it.ctime_nsec()) })
    }
}

/// The revocation lists in a PEM file. A file without any is treated as one list in DER.
pub(crate) fn revocation_lists(
    path: &Path,
) -> Result<Vec<CertificateRevocationListDer<'static>>, TlsError> {
    let bytes = read_bytes(path)?;
    let found: Result<Vec<_>, _> = CertificateRevocationListDer::pem_slice_iter(&bytes).collect();
    match found {
        Ok(found) if found.is_empty() => Ok(vec![bytes.into()]),
        found => found.map_err(|error| unreadable(path, error)),
    }
}

/// The certificates in a file; at least one.
pub(crate) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(read(path)?.as_bytes()).collect();
    match found {
        Ok(found) if found.is_empty() => Err(unreadable(path, pem::Error::NoItemsFound)),
        found => found.map_err(|error| unreadable(path, error)),
    }
}

pub(crate) fn private_key(path: &Path) -> Result<PrivateKeyDer<'static>, TlsError> {
    let text = read(path)?;
    PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        match text.contains("ENCRYPTED") {
            true => TlsError::new(path, "is encrypted; decrypt it with openssl pkey"),
            false => unreadable(path, error),
        }
    })
}

/// Reads a file without its indentation and byte order marks, which would hide a certificate.
fn read(path: &Path) -> Result<String, TlsError> {
    let bytes = read_bytes(path)?;
    // Text between the blocks may have any encoding, and a bundle is made of several files.
    let text = os::text::decode_lossy(&bytes);
    Ok(text.lines().flat_map(|line| [os::text::without_mark(line.trim()).trim(), "\n"]).collect())
}

fn read_bytes(path: &Path) -> Result<Vec<u8>, TlsError> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes))
        .map_err(|error| unreadable(path, pem::Error::Io(error)))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(TlsError::new(path, "is larger than the limit of 16 MiB"));
    }
    Ok(bytes)
}

fn unreadable(path: &Path, error: pem::Error) -> TlsError {
    match error {
        pem::Error::Io(error) if error.kind() == io::ErrorKind::NotFound => {
            TlsError::new(path, "not found; create certificates with gryadkactl certs")
        }
        pem::Error::Io(error) => TlsError::new(path, format!("cannot be read: {error}")),
        pem::Error::NoItemsFound => {
            TlsError::new(path, "lacks the expected PEM certificate or key")
        }
        error => TlsError::new(path, format!("is not PEM: {error}")),
    }
}
