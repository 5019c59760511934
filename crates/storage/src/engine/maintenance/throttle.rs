//! Slows writers while cleaning (the compaction of segment files) cannot keep up with them.
//!
//! Writers spend credit that cleaning earns, so their rate follows its progress, not the amount
//! of garbage: a large delete does not stall them. Each delay is far below an election timeout,
//! and small commits such as votes are never delayed.

use std::time::Duration;

/// The longest delay of one commit.
const MAX_DELAY: Duration = Duration::from_millis(20);
/// A commit waits at most one millisecond per this many bytes.
const BYTES_PER_MS: u64 = 8 << 10;

/// How much writers may append without waiting.
#[derive(Default)]
pub struct Throttle {
    /// `None` while cleaning keeps up. Negative when writers are ahead of it.
    credit_bytes: Option<i64>,
    max_credit_bytes: i64,
}

impl Throttle {
    pub fn new(segment_bytes: u32) -> Throttle {
        Throttle { credit_bytes: None, max_credit_bytes: i64::from(segment_bytes / 4) }
    }

    /// Turns the throttle on while cleaning is behind, and off otherwise.
    pub fn set(&mut self, is_behind: bool) {
        self.credit_bytes = is_behind.then(|| self.credit_bytes.unwrap_or(self.max_credit_bytes));
    }

    /// Credits writers with an eighth of the live data that cleaning has copied. That bounds the
    /// log's growth even if cleaning must copy everything before it frees anything.
    pub fn note_copied(&mut self, bytes: u64) {
        self.add(bytes as i64 / 8);
    }

    /// Credits writers with half of the space that cleaning has freed, so that the log shrinks.
    pub fn note_freed(&mut self, bytes: u64) {
        self.add(bytes as i64 / 2);
    }

    /// Charges a commit, and returns how long it may have to wait for credit.
    pub fn charge(&mut self, bytes: u64) -> Duration {
        self.add(-(bytes as i64));
        match self.is_exhausted() {
            true => Duration::from_millis(bytes / BYTES_PER_MS).min(MAX_DELAY),
            false => Duration::ZERO,
        }
    }

    pub fn is_exhausted(&self) -> bool {
        self.credit_bytes.is_some_and(i64::is_negative)
    }

    fn add(&mut self, bytes: i64) {
        let max = self.max_credit_bytes;
        self.credit_bytes = self.credit_bytes.map(|credit| (credit + bytes).clamp(-max, max));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_commits_that_outrun_cleaning_are_delayed() {
        let mut throttle = Throttle::new(64 << 20);
        assert_eq!(throttle.charge(1 << 30), Duration::ZERO);
        throttle.set(true);
        assert_eq!(throttle.charge(16 << 20), Duration::ZERO);
        throttle.set(true);
        assert_eq!(throttle.charge(1 << 20), MAX_DELAY);
        assert_eq!(throttle.charge(100), Duration::ZERO);
        throttle.note_copied(8 << 20);
        assert!(throttle.is_exhausted());
        throttle.note_freed(200);
        assert!(!throttle.is_exhausted());
        assert_eq!(throttle.charge(64 << 10), Duration::from_millis(8));
        throttle.set(false);
        assert!(!throttle.is_exhausted());
    }
}
