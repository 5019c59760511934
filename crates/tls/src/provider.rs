//! The cryptography provider.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};

use super::algorithms::{ALGORITHMS, Keys, ring_provider};

pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        signature_verification_algorithms: *ALGORITHMS,
        key_provider: &Keys,
        // The library prefers P-384, with which a handshake takes several times as long.
        kx_groups: vec![X25519, SECP256R1, SECP384R1],
        ..ring_provider()
    })
}
