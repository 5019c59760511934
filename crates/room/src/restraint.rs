//! Backpressure on deletes: which clients' deletes must wait.

/// Whose deletes are rejected until the history is freed. Members send it to each other by number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Restraint {
    /// Nobody's.
    #[default]
    None,
    /// Those of the clients that add or delete the most.
    Heavy,
    /// Everybody's, except for the release of a lock.
    All,
}

impl Restraint {
    /// Returns the variant at this position, or the last variant if the number is too high.
    pub fn from_number(number: u8) -> Self {
        [Self::None, Self::Heavy].get(usize::from(number)).copied().unwrap_or(Self::All)
    }
}
