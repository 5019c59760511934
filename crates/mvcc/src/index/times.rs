//! The wall-clock times of revisions.
//!
//! A few times a second, the leader puts its clock's time in the Raft log before a write. Applying
//! that stores a *mark*: a revision and a time, which holds for all revisions up to the next mark.
//! A mark is encoded entirely in a key of the store, so loading the marks reads no values.

use bytes::Bytes;
use etcd_proto::Error;
use etcd_proto::times::{TimeMark, TimesRequest, TimesResponse};
use kv::packed::Table;

use crate::rows::{RowWrite, Rows, TIMES, corrupt, keys};

/// The most marks in one response, and the most that one command removes.
const MAX_MARKS: usize = if cfg!(test) { 3 } else { 1024 };

/// The stored times of revisions, oldest first. The last may be for a revision not yet written.
/// Each record has two integers: the revision, which is its key, and the time.
#[derive(Default)]
pub struct Times(Table<1, 2>);

impl Times {
    pub fn load(rows: &dyn Rows) -> Result<Times, Error> {
        let decode = |row: Vec<u8>| match row[TIMES.len()..].as_chunks() {
            ([revision, time], []) => Ok(TimeMark {
                revision: i64::from_be_bytes(*revision),
                time_ms: i64::from_be_bytes(*time),
            }),
            _ => Err(corrupt(&row)),
        };
        let end = vec![TIMES[0], TIMES[1] + 1];
        let mut times = Times::default();
        for row in keys(rows, TIMES.into(), end) {
            times.0.insert(pack(decode(row)?));
        }
        Ok(times)
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.0.memory_bytes()
    }

    /// Stores the time of the next revision, replacing an earlier time that no write has followed.
    pub fn push(&mut self, mark: TimeMark, writes: &mut Vec<RowWrite>) {
        writes.extend(self.0.insert(pack(mark)).map(|unused| (row(unpack(unused)), None)));
        writes.push((row(mark), Some(Bytes::new())));
    }

    /// Removes up to `MAX_MARKS` stored times that apply only to revisions before `compacted`, and
    /// adds the deletions of their rows to `writes`.
    pub(crate) fn trim(&mut self, compacted: i64, writes: &mut Vec<RowWrite>) {
        let oldest = self.covering(compacted);
        let obsolete = self.since(0).take_while(|mark| mark.revision < oldest).take(MAX_MARKS);
        for mark in Vec::from_iter(obsolete) {
            self.0.remove([mark.revision as u64]);
            writes.push((row(mark), None));
        }
    }

    /// Returns the requested times of revisions, within the history from `compacted` to `revision`.
    pub(crate) fn find(
        &self,
        request: TimesRequest,
        compacted: i64,
        revision: i64,
    ) -> TimesResponse {
        let oldest = self.covering(compacted);
        let start = match request.time_ms {
            // Leaders' clocks differ, so times can go back. Stop at the first mark after `time`.
            Some(time) => {
                let marks = self.since(oldest).take_while(|mark| mark.time_ms <= time);
                marks.last().map_or(oldest, |mark| mark.revision)
            }
            None => self.covering(request.revision),
        };
        let start = start.max(oldest).min(self.covering(revision));
        let mut rest = self.since(start).take_while(|mark| mark.revision <= revision);
        let marks = Vec::from_iter(rest.by_ref().take(MAX_MARKS));
        TimesResponse { revision, compacted, more: rest.next().is_some(), marks }
    }

    fn since(&self, revision: i64) -> impl Iterator<Item = TimeMark> {
        self.0.ascending([revision as u64]).map(unpack)
    }

    /// The latest revision at or before `revision` that has a stored time; 0 if there is none.
    fn covering(&self, revision: i64) -> i64 {
        self.0.descending([revision.max(0) as u64]).next().map_or(0, |it| unpack(it).revision)
    }
}

fn pack(mark: TimeMark) -> [u64; 2] {
    [mark.revision as u64, mark.time_ms as u64]
}

fn unpack([revision, time_ms]: [u64; 2]) -> TimeMark {
    TimeMark { revision: revision as i64, time_ms: time_ms as i64 }
}

fn row(TimeMark { revision, time_ms }: TimeMark) -> Vec<u8> {
    [&TIMES[..], &revision.to_be_bytes(), &time_ms.to_be_bytes()].concat()
}
