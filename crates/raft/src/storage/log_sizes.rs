//! Tracks the size of each log entry, so that retention can be bounded in bytes.

use std::collections::VecDeque;

/// The sizes of the entries in the log, stored as running totals so that any range is quick to sum.
#[derive(Default)]
pub struct LogSizes {
    /// The index of the first entry.
    first: u64,
    /// The cumulative size of all entries before `first`, in bytes.
    before: u64,
    /// The cumulative size up to and including each entry, in bytes.
    ends: VecDeque<u64>,
}

impl LogSizes {
    /// Adds the entry that follows the last one. An empty log, as after a snapshot, accepts any
    /// index.
    pub fn push(&mut self, index: u64, bytes: u64) {
        if self.ends.is_empty() {
            self.first = index;
        }
        assert_eq!(self.first + self.ends.len() as u64, index, "the Raft log has a gap");
        self.ends.push_back(self.total() + bytes);
    }

    /// Drops the entries from an index on.
    pub fn truncate(&mut self, from: u64) {
        self.ends.truncate(from.saturating_sub(self.first) as usize);
    }

    /// Drops the entries up to an index.
    pub fn purge(&mut self, upto: u64) {
        let count = (upto + 1).saturating_sub(self.first).min(self.ends.len() as u64);
        if let Some(end) = self.ends.drain(..count as usize).next_back() {
            self.before = end;
        }
        self.first += count;
    }

    /// The total size of the entries in the log.
    pub fn bytes(&self) -> u64 {
        self.total() - self.before
    }

    fn total(&self) -> u64 {
        self.ends.back().copied().unwrap_or(self.before)
    }

    /// The cumulative size up to and including an entry, in bytes.
    fn end(&self, index: Option<u64>) -> u64 {
        match index.and_then(|index| index.checked_sub(self.first)) {
            None => self.before,
            Some(place) => self.ends.get(place as usize).copied().unwrap_or(self.total()),
        }
    }

    /// The bytes of the entries in `(after, upto]`. `None` stands for the start of the log.
    pub fn between(&self, after: Option<u64>, upto: Option<u64>) -> u64 {
        self.end(upto).saturating_sub(self.end(after))
    }

    /// The index up to which entries must be purged so that the remaining ones, through `upto`,
    /// take at most `max_bytes`. Returns `None` if they fit without a purge.
    pub fn last_beyond(&self, upto: u64, max_bytes: u64) -> Option<u64> {
        let end = self.end(Some(upto));
        let is_beyond = |before: &u64| end.saturating_sub(*before) > max_bytes;
        let count = self.ends.partition_point(is_beyond) as u64;
        is_beyond(&self.before).then(|| self.first + count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Entries 5 to 9 of 10 bytes each.
    fn sizes() -> LogSizes {
        let mut sizes = LogSizes::default();
        (5..10).for_each(|index| sizes.push(index, 10));
        sizes
    }

    #[test]
    fn what_lies_between_entries_is_counted() {
        let mut sizes = sizes();
        let cases = [
            (None, Some(9), 50),
            (Some(4), Some(9), 50),
            (Some(5), Some(9), 40),
            (Some(5), Some(99), 40),
            (Some(9), Some(9), 0),
            (Some(9), Some(5), 0),
            (None, None, 0),
        ];
        for (after, upto, bytes) in cases {
            assert_eq!(sizes.between(after, upto), bytes, "{after:?} {upto:?}");
        }
        sizes.truncate(8);
        sizes.push(8, 1);
        sizes.purge(5);
        assert_eq!(sizes.between(None, Some(8)), 21);
        sizes.purge(20);
        assert_eq!(sizes.between(None, Some(99)), 0);
        sizes.push(21, 7);
        assert_eq!(sizes.between(Some(20), Some(21)), 7);
    }

    #[test]
    fn what_is_kept_before_an_entry_fits() {
        let sizes = sizes();
        let cases = [
            (9, 50, None),
            (9, 49, Some(5)),
            (9, 40, Some(5)),
            (9, 39, Some(6)),
            (9, 0, Some(9)),
            (7, 10, Some(6)),
            (7, 30, None),
            (99, 10, Some(8)),
            (4, 0, None),
        ];
        for (upto, max_bytes, last) in cases {
            assert_eq!(sizes.last_beyond(upto, max_bytes), last, "{upto} {max_bytes}");
        }
        assert_eq!(LogSizes::default().last_beyond(9, 0), None);
    }
}
