//! How a replica reports the v2 changes that it applies.

use kv::v2::Event;

/// Receives the changes that a replica applies. It runs on the storage thread and must not wait.
pub trait Observer: Send + Sync {
    /// Reports v2 changes, in index order, once they have become readable.
    fn changed(&mut self, events: Vec<Event>);

    /// The changes up to `index` will not be reported: a snapshot or a raised index skipped them.
    fn skipped_to(&mut self, index: u64);

    /// The v2 index has jumped to `index`, as after a recovery. No change has the skipped indices.
    fn raised_to(&mut self, index: u64) {
        self.skipped_to(index);
    }

    /// Whether the next events must include the node's old state, even if that costs a disk read.
    fn needs_previous(&mut self) -> bool;
}
