//! Backpressure on deletes: which clients' deletes must wait.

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
