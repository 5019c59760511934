//! Backpressure on deletes: which clients' deletes must wait.
//!
//! A delete takes memory until a compaction or a garbage collection frees it. Deleting a key with a
//! lease or a TTL frees more than it takes, and never waits.
//!
//! - On Raft, each live v3 key sets room aside for its tombstone, and a follower whose memory runs
//!   out falls behind instead of applying more deletes.
//! - On CASPaxos, a deleted key takes twice as much as a live one, which is too much to set aside.
//!   An acceptor cannot fall behind either, because a garbage collection needs all of them. So it
//!   asks all nodes to hold the heaviest clients' deletes back until the next collection.
//!
//! A full acceptor stores no promise for a key that it lacks. So if a delete's first round fails on
//! a full majority, its proposer reads the key, and that read answers the delete of an absent one.
//! A delete with a request ID still fails, because its result would have to be stored.

/// The level of backpressure on deletes until history is freed. Members exchange it as a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backpressure {
    /// No deletes are rejected.
    #[default]
    None,
    /// Deletes are rejected for the clients that add or delete the most data.
    Heavy,
    /// All deletes are rejected, except for the release of a lock.
    All,
}

impl Backpressure {
    /// Returns the variant at this position, or the last variant if the number is too high.
    pub fn from_number(number: u8) -> Self {
        [Self::None, Self::Heavy].get(usize::from(number)).copied().unwrap_or(Self::All)
    }
}
