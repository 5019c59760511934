//! The limits on a replica's watchers, buffered events and response sizes.

/// The limits that all of a replica's watch hubs share. Tests lower them to reach rare paths.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The number of watchers on all streams.
    pub watchers: usize,
    /// The memory for recent events.
    pub recent_bytes: usize,
    /// A batch of events ends with the revision that takes it to this size. Must be positive.
    pub delivery_bytes: usize,
    /// The size of events above which a response is split, if the watcher accepts fragments.
    pub fragment_bytes: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Limits {
            watchers: 100_000,
            recent_bytes: 32 << 20,
            delivery_bytes: 128 << 10,
            fragment_bytes: 1 << 20,
        }
    }
}
