//! The cryptography provider.

use std::sync::Arc;

use rustls::crypto::ring::kx_group::{SECP256R1, X25519};
use rustls::crypto::{CryptoProvider, ring};

/// That of ring: the other one that rustls has takes as long to build as half of the rest.
/// Without the group P-384: a handshake with that takes ten times as long, and all other
/// connections of a node wait.
#[expect(deprecated, reason = "it has no algorithms against quantum computers")]
pub(crate) fn provider() -> Arc<CryptoProvider> {
    let kx_groups = vec![X25519, SECP256R1];
    Arc::new(CryptoProvider { kx_groups, ..ring::default_provider() })
}
