//! A proposer's record of a key that it competes for with other proposers.

use kv::ByteSize;

use crate::proposer::event::Instant;

/// The memory limit for the records of contested keys.
pub const CONTESTS_BYTES: usize = 1 << 20;

/// A key on which this proposer has lost a round to a rival.
#[derive(Clone, Copy, Debug)]
pub struct Contention {
    /// When a rival last used the key. It is `None` after the first lost round, and the proposer
    /// then does not wait for the rival.
    pub heard_at: Option<Instant>,
    pub ends_at: Instant,
}

impl ByteSize for Contention {
    fn size_bytes(&self) -> usize {
        0
    }
}
