//! Signs certificates with a CA's key.
//!
//! rcgen reads only PKCS #8. rustls also reads the PKCS #1 and SEC 1 keys of kubeadm and cfssl.

use std::path::Path;

use rcgen::{PublicKeyData, SignatureAlgorithm, SigningKey};
use rustls::SignatureScheme;
use x509_parser::prelude::{FromDer, SubjectPublicKeyInfo};

use super::error::TlsError;
use super::pem_file::private_key;
use super::provider::provider;

pub(crate) struct Signer {
    signer: Box<dyn rustls::sign::Signer>,
    algorithm: &'static SignatureAlgorithm,
    public_key: Vec<u8>,
}

impl Signer {
    pub fn read(path: &Path) -> Result<Signer, TlsError> {
        let key = provider().key_provider.load_private_key(private_key(path)?);
        let why = "unsupported key; use RSA (2048 to 4096 bits), P-256, P-384 or Ed25519";
        key.ok().and_then(|key| Signer::new(&*key)).ok_or_else(|| TlsError::new(path, why))
    }

    fn new(key: &dyn rustls::sign::SigningKey) -> Option<Signer> {
        let (signer, algorithm) = [
            (SignatureScheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
            (SignatureScheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
            (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
            (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
        ]
        .into_iter()
        .find_map(|(scheme, algorithm)| Some((key.choose_scheme(&[scheme])?, algorithm)))?;
        let der = key.public_key()?;
        let (_, info) = SubjectPublicKeyInfo::from_der(&der).ok()?;
        Some(Signer { signer, algorithm, public_key: info.subject_public_key.data.to_vec() })
    }
}

impl PublicKeyData for Signer {
    fn der_bytes(&self) -> &[u8] {
        &self.public_key
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for Signer {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}
