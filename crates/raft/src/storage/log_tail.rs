//! The newest log entries, in memory: those that are not yet durable, and as many earlier ones as
//! fit. So replicating and applying entries seldom reads the disk.

use std::collections::VecDeque;

use crate::message::entry_bytes;
use crate::types::Entry;

/// A contiguous run of entries at the end of the log.
#[derive(Default)]
pub struct LogTail {
    entries: VecDeque<Entry>,
    bytes: usize,
}

impl LogTail {
    /// The maximum size of the tail, not counting entries that are not yet durable.
    pub const MAX_BYTES: usize = 16 << 20;
    /// Above this many entries, the limit is `MAX_BYTES_OF_MANY`. Small commands take more memory
    /// than their encoding, and a few megabytes of them already cover a follower's usual lag.
    const FEW_ENTRIES: usize = 64;
    const MAX_BYTES_OF_MANY: usize = 4 << 20;

    /// The index of its first entry.
    pub fn first(&self) -> Option<u64> {
        self.entries.front().map(|entry| entry.log_id.index)
    }

    /// The last entry of the log, unless the tail is empty.
    pub fn last(&self) -> Option<&Entry> {
        self.entries.back()
    }

    /// Adds the entry that follows the last one.
    pub fn push(&mut self, entry: Entry) {
        let follows = self.last().is_none_or(|last| last.log_id.index + 1 == entry.log_id.index);
        assert!(follows, "the Raft log has a gap before entry {}", entry.log_id.index);
        self.bytes += entry_bytes(&entry);
        self.entries.push_back(entry);
    }

    /// Drops the entries from an index on.
    pub fn truncate(&mut self, from: u64) {
        while self.last().is_some_and(|last| last.log_id.index >= from) {
            self.bytes -= self.entries.pop_back().as_ref().map_or(0, entry_bytes);
        }
    }

    /// Drops the entries up to an index.
    pub fn purge(&mut self, upto: u64) {
        while self.first().is_some_and(|first| first <= upto) {
            self.pop_front();
        }
    }

    /// Drops the oldest entries until the tail fits `max_bytes`, but none after index `durable`.
    pub fn trim(&mut self, durable: u64, max_bytes: usize) {
        let is_over = |tail: &Self| {
            tail.bytes > max_bytes
                || (tail.entries.len() > Self::FEW_ENTRIES && tail.bytes > Self::MAX_BYTES_OF_MANY)
        };
        while is_over(self) && self.first().is_some_and(|first| first <= durable) {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        self.bytes -= self.entries.pop_front().as_ref().map_or(0, entry_bytes);
    }

    /// The entries in `start..end`: as many as fit, but at least one. Returns `None` if the tail
    /// does not reach back to `start`.
    pub fn read(&self, start: u64, end: u64, max_bytes: usize) -> Option<Vec<Entry>> {
        let first = self.first().filter(|first| *first <= start)?;
        let entries = self.entries.iter().skip((start - first) as usize);
        let entries = entries.take((end.saturating_sub(start)) as usize);
        let count = count_fitting(entries.clone(), max_bytes);
        let entries: Vec<Entry> = entries.take(count).cloned().collect();
        if let Some(last) = entries.last() {
            assert_eq!(last.log_id.index, start + (count as u64 - 1), "the tail has a gap");
        }
        Some(entries)
    }
}

/// How many of these entries fit into `max_bytes`. The first entry always fits.
pub fn count_fitting<'a>(entries: impl Iterator<Item = &'a Entry>, max_bytes: usize) -> usize {
    let mut bytes = 0;
    let fitting = entries.take_while(|entry| {
        let is_first = bytes == 0;
        bytes += entry_bytes(entry);
        is_first || bytes <= max_bytes
    });
    fitting.count()
}

#[cfg(test)]
mod tests {
    use kv::{Command, Key};

    use super::*;
    use crate::types::{LogId, Request};

    fn entry(index: u64, value_bytes: usize) -> Entry {
        let key = Key::try_from("k").unwrap();
        let command = Command::Set(vec![0; value_bytes].into());
        Entry {
            log_id: LogId::new_term_index(1, index),
            payload: crate::types::Payload::Normal(Request::Submit(vec![(key, command.into())])),
        }
    }

    fn tail(indices: std::ops::Range<u64>, value_bytes: usize) -> LogTail {
        let mut tail = LogTail::default();
        indices.for_each(|index| tail.push(entry(index, value_bytes)));
        tail
    }

    fn indices(entries: Option<Vec<Entry>>) -> Option<Vec<u64>> {
        entries.map(|entries| entries.iter().map(|entry| entry.log_id.index).collect())
    }

    #[test]
    fn reads_are_bounded_and_never_empty() {
        let tail = tail(5..10, 1000);
        assert_eq!(indices(tail.read(5, 8, usize::MAX)), Some(vec![5, 6, 7]));
        assert_eq!(indices(tail.read(8, 99, usize::MAX)), Some(vec![8, 9]));
        assert_eq!(indices(tail.read(6, 10, 1)), Some(vec![6]));
        assert_eq!(indices(tail.read(6, 10, 2600)), Some(vec![6, 7]));
        assert_eq!(indices(tail.read(4, 10, usize::MAX)), None);
        assert_eq!(indices(tail.read(10, 10, usize::MAX)), Some(vec![]));
        assert_eq!(indices(LogTail::default().read(0, 1, 1)), None);
    }

    #[test]
    fn what_is_not_durable_stays() {
        let mut tail = tail(1..41, 1 << 20);
        tail.trim(3, LogTail::MAX_BYTES);
        assert_eq!(tail.first(), Some(4));
        tail.trim(40, LogTail::MAX_BYTES);
        assert_eq!(tail.first(), Some(26));
        tail.truncate(30);
        assert_eq!(tail.last().map(|entry| entry.log_id.index), Some(29));
        tail.purge(29);
        assert_eq!((tail.first(), tail.bytes), (None, 0));
    }
}
