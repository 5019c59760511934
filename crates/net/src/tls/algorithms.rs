//! Adds the algorithms that Go, and so etcd, has and ring lacks: ECDSA with SHA-512, and P-521.

use std::sync::{Arc, LazyLock};

use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier;
use p521::pkcs8::DecodePrivateKey;
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::crypto::ring::sign::any_supported_type;
use rustls::crypto::{CryptoProvider, KeyProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, SignatureVerificationAlgorithm,
    SubjectPublicKeyInfoDer, alg_id,
};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

type Algorithms = &'static [&'static dyn SignatureVerificationAlgorithm];
/// Verifies a signature. Its arguments are the key, the digest and the signature.
type Verify = fn(&[u8], &[u8], &[u8]) -> Option<()>;

/// Returns rustls's ring provider. Its aws-lc-rs provider would add about half to the build time.
#[expect(deprecated, reason = "it has no post-quantum algorithms")]
pub(crate) fn ring_provider() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

/// The algorithms that signatures in certificates and handshakes may use.
pub(crate) static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(|| {
    let usual = ring_provider().signature_verification_algorithms;
    // Append P-521 to the existing schemes. TLS 1.3 uses only a scheme's first algorithm, but TLS
    // 1.2 allows the scheme's hash with any curve.
    let mut mapping = usual.mapping.to_vec();
    for (scheme, algorithms) in &mut mapping {
        match scheme {
            SignatureScheme::ECDSA_NISTP256_SHA256 => *algorithms = join(algorithms, &ADDED[..1]),
            SignatureScheme::ECDSA_NISTP384_SHA384 => *algorithms = join(algorithms, &ADDED[1..2]),
            _ => {}
        }
    }
    mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, &ADDED[2..]));
    WebPkiSupportedAlgorithms { all: join(usual.all, ADDED), mapping: mapping.leak() }
});

fn join(first: Algorithms, second: Algorithms) -> Algorithms {
    [first, second].concat().leak()
}

macro_rules! ecdsa {
    ($curve:ident, $curve_id:ident, $hash:ident, $signature_id:ident) => {
        &Ecdsa {
            curve: alg_id::$curve_id,
            signature: alg_id::$signature_id,
            hash: &$hash,
            verify: |key, digest, signature| {
                let key = $curve::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
                let signature = $curve::ecdsa::Signature::from_der(signature).ok()?;
                key.verify_prehash(digest, &signature).ok()
            },
        }
    };
}

/// The added pairs of curve and hash. `ALGORITHMS` slices this list by index, so the order matters.
static ADDED: Algorithms = &[
    ecdsa!(p521, ECDSA_P521, SHA256, ECDSA_SHA256),
    ecdsa!(p521, ECDSA_P521, SHA384, ECDSA_SHA384),
    ecdsa!(p521, ECDSA_P521, SHA512, ECDSA_SHA512),
    ecdsa!(p384, ECDSA_P384, SHA512, ECDSA_SHA512),
    ecdsa!(p256, ECDSA_P256, SHA512, ECDSA_SHA512),
];

#[derive(Debug)]
struct Ecdsa {
    curve: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    hash: &'static digest::Algorithm,
    verify: Verify,
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // The library may reject a digest below half of the curve's size, so pad it with zeros.
        let (digest, mut padded) = (digest::digest(self.hash, message), [0; 64]);
        padded[64 - digest.as_ref().len()..].copy_from_slice(digest.as_ref());
        // Accept only uncompressed points, which start with the byte 4, as Go does.
        let key = Some(key).filter(|key| key.first() == Some(&4)).ok_or(InvalidSignature)?;
        (self.verify)(key, &padded, signature).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

/// Loads the private keys that ring supports, and also P-521 keys.
#[derive(Debug)]
pub(crate) struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        any_supported_type(&der).or_else(|error| {
            let key = match &der {
                PrivateKeyDer::Sec1(_) => p521::SecretKey::from_sec1_der(der.secret_der()).ok(),
                _ => p521::SecretKey::from_pkcs8_der(der.secret_der()).ok(),
            };
            Ok(Arc::new(P521Key(key.ok_or(error)?.into())) as _)
        })
    }
}

#[derive(Clone, Debug)]
struct P521Key(p521::ecdsa::SigningKey);

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        // `false` selects the uncompressed form of the point.
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.0.verifying_key().to_sec1_point(false)))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: p521::ecdsa::Signature =
            self.0.try_sign(message).map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}
