//! The limits on a replica's watchers, buffered events and response sizes.

/// The bounds of a replica's hubs. Tests shrink them to reach the rare paths.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Limits {
    /// The number of watchers on all streams.
    pub watchers: usize,
    /// The memory for recent events.
    pub recent_bytes: usize,
    /// A delivery or page ends with the revision that reaches this size. Must be positive.
    pub delivery_bytes: usize,
    /// The size of the events in a fragment.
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
