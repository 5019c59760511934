//! Limits the extra memory that catching up may use, on both the leader and the follower.

/// Roughly the bytes that a Raft log entry, or a row of the v3 history, takes in the store's index.
const PLACE_BYTES: u64 = 16;

/// The limits that follow from a node's memory budget for requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct CatchUpLimits {
    pub budget_bytes: u64,
}

impl CatchUpLimits {
    pub const UNLIMITED: CatchUpLimits = CatchUpLimits { budget_bytes: u64::MAX };

    /// How many entries the log may keep for a member that is behind. A state with more rows takes
    /// longer to send, and the entries appended meanwhile must be kept.
    pub fn max_kept_entries(self, rows: u64) -> u64 {
        self.budget_bytes / 4 / PLACE_BYTES + rows / 2
    }

    /// The memory that an outgoing snapshot's view of the disk may use to track later changes. A v3
    /// compaction cannot exceed it: tracking a removed row takes no more than storing it did.
    pub fn max_noted_bytes(self, rows: u64) -> u64 {
        self.budget_bytes / 2 + rows * PLACE_BYTES
    }
}
