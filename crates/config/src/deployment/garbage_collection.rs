//! Settings for the garbage collection of deleted keys.

use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

/// How a CASPaxos proposer removes deleted keys from the acceptors. Each proposer may have its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    deny_unknown_fields,
    default,
    expecting = "an object with interval_ms, retain_ms and pause_ms"
)]
pub struct CollectionSettings {
    /// The interval between scans for deleted keys, in milliseconds (default: 1,000).
    pub interval_ms: NonZeroU64,
    /// How long a deleted key is kept, in milliseconds (default: 60,000). The outcome of a request
    /// with an `Idempotency-Key` is remembered for at least this long.
    pub retain_ms: u64,
    /// The pause between two pages of tombstones, in milliseconds (default: 50). A collector that
    /// is behind schedule does not pause.
    pub pause_ms: u64,
}

impl Default for CollectionSettings {
    fn default() -> Self {
        let interval_ms = NonZeroU64::new(1000).expect("not zero");
        CollectionSettings { interval_ms, retain_ms: 60_000, pause_ms: 50 }
    }
}
