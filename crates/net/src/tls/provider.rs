//! The cryptography provider for rustls: ring, plus the algorithms and keys of `algorithms.rs`.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

use super::algorithms::{ALGORITHMS, Keys, ring_provider};

pub(crate) fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        signature_verification_algorithms: *ALGORITHMS,
        key_provider: &Keys,
        ..ring_provider()
    })
}
