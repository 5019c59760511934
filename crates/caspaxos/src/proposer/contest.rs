//! What a proposer remembers of a key that it takes turns on.

use super::super::Instant;
use kv::Weighed;

/// The memory for contested keys.
pub const CONTESTS_BYTES: usize = 1 << 20;

/// A key on which this proposer has lost a round to a rival.
#[derive(Clone, Copy, Debug)]
pub struct Contest {
    /// When a rival was last at work on it. One lost round alone makes nobody wait.
    pub heard_at: Option<Instant>,
    pub ends_at: Instant,
}

impl Weighed for Contest {
    fn size_bytes(&self) -> usize {
        0
    }
}
