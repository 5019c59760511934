//! Decides how much memory catching up may take beside the data, on both of its sides.

/// What a row takes in all indexes and timers at most, apart from two copies of its key.
const ROW_BYTES: u64 = 200;
/// Roughly what the store's index takes for an entry of the Raft log, or for a change under a view.
const PLACE_BYTES: u64 = 128;

/// The limits that follow from a node's memory budget for requests.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Headroom {
    pub budget_bytes: u64,
}

impl Headroom {
    pub const UNLIMITED: Headroom = Headroom { budget_bytes: u64::MAX };

    /// Whether a state may stay in memory while the one that replaces it is loaded.
    pub fn fits_second_state(self, rows: u64, key_bytes: u64) -> bool {
        rows * ROW_BYTES + 2 * key_bytes <= self.budget_bytes / 8
    }

    /// How many entries the log may keep for a member that is behind.
    pub fn max_kept_entries(self) -> u64 {
        self.budget_bytes / 4 / PLACE_BYTES
    }

    /// How many keys may change while a snapshot of so many rows is sent.
    pub fn max_changed_keys(self, rows: u64) -> u64 {
        self.budget_bytes / 2 / PLACE_BYTES + rows / 16
    }
}
