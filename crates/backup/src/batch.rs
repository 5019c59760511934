//! `Batch`, the backup entries that one restore request carries, and `Loaded`, its response.

use serde::{Deserialize, Serialize};

use super::entry::Entry;

/// A group of backup entries that is small enough for one Raft log entry.
#[derive(Default)]
pub struct Batch {
    entries: Vec<Entry>,
    bytes: usize,
}

impl Batch {
    const MAX_ENTRIES: usize = 1024;
    /// The limit on the total size of names and values. A larger entry forms its own batch.
    const MAX_BYTES: usize = 256 << 10;

    pub fn parse(lines: &[u8]) -> Result<Batch, String> {
        let (mut batch, mut start) = (Batch::default(), 0);
        for (number, end) in (1..).zip(memchr::memchr_iter(b'\n', lines).chain([lines.len()])) {
            let line = lines[std::mem::replace(&mut start, end)..end].trim_ascii();
            if line.is_empty() {
                continue;
            }
            let entry = Entry::parse(line).map_err(|why| format!("line {number}: {why}"))?;
            if batch.push(entry).is_some() {
                let (entries, bytes) = (Batch::MAX_ENTRIES, Batch::MAX_BYTES);
                return Err(format!(
                    "a batch has at most {entries} lines and {bytes} bytes of data"
                ));
            }
        }
        Ok(batch)
    }

    /// Adds an entry. If the entry does not fit, returns the full batch and starts a new one.
    pub fn push(&mut self, entry: Entry) -> Option<Batch> {
        let fits = self.entries.len() < Batch::MAX_ENTRIES
            && self.bytes + entry.size_bytes() <= Batch::MAX_BYTES;
        let full = (!fits && !self.entries.is_empty()).then(|| std::mem::take(self));
        self.bytes += entry.size_bytes();
        self.entries.push(entry);
        full
    }

    pub fn into_entries(self) -> Vec<Entry> {
        self.entries
    }
}

/// The result of loading a batch. Keys that are neither written nor skipped already existed and
/// were kept, or their lease has expired.
#[derive(Default, Serialize, Deserialize)]
pub struct Loaded {
    pub written: u64,
    /// The keys that the cluster cannot store, each with the reason.
    pub skipped: Vec<String>,
}
