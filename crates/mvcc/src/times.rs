//! The times of revisions.
//!
//! A few times a second, the leader puts its time before a write. That adds a mark, which covers
//! all revisions up to the next mark. Each mark is the key of a row, so loading them reads no value.

use std::collections::VecDeque;

use bytes::Bytes;
use etcd_proto::Error;
use etcd_proto::times::{TimeMark, TimesRequest, TimesResponse};

use crate::rows::{RowWrite, Rows, TIMES, corrupt, keys};

/// The most marks in one response, and the most that one command removes.
const MAX_MARKS: usize = if cfg!(test) { 3 } else { 1024 };

/// Oldest first. The last one may be for the revision that the next write will get.
#[derive(Default)]
pub struct Times(VecDeque<TimeMark>);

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
        keys(rows, TIMES.into(), end).map(decode).collect::<Result<_, _>>().map(Times)
    }

    /// Adds a mark for the next revision. It replaces one that no write has followed.
    pub fn push(&mut self, mark: TimeMark, writes: &mut Vec<RowWrite>) {
        if self.0.back().is_some_and(|last| last.revision == mark.revision) {
            writes.extend(self.0.pop_back().map(|unused| (row(unused), None)));
        }
        self.0.push_back(mark);
        writes.push((row(mark), Some(Bytes::new())));
    }

    /// Removes some of the marks that cover only compacted revisions.
    pub fn trim(&mut self, compacted: i64, writes: &mut Vec<RowWrite>) {
        let obsolete = self.0.drain(..self.covering(compacted).min(MAX_MARKS));
        writes.extend(obsolete.map(|mark| (row(mark), None)));
    }

    /// Responds for the history from `compacted` to `revision`.
    pub fn find(&self, request: TimesRequest, compacted: i64, revision: i64) -> TimesResponse {
        let end = self.0.partition_point(|mark| mark.revision <= revision);
        let oldest = self.covering(compacted);
        let start = match request.time_ms {
            // Leaders' clocks may differ. No revision is chosen that follows a later time.
            Some(time) => {
                let marks = self.0.range(oldest..).take_while(|mark| mark.time_ms <= time);
                oldest + marks.count().saturating_sub(1)
            }
            None => self.covering(request.revision),
        };
        let start = start.max(oldest).min(end.saturating_sub(1));
        let marks = Vec::from_iter(self.0.range(start..end).take(MAX_MARKS).copied());
        TimesResponse { revision, compacted, more: start + marks.len() < end, marks }
    }

    /// The position of the mark that covers a revision; 0 if none does.
    fn covering(&self, revision: i64) -> usize {
        self.0.partition_point(|mark| mark.revision <= revision).saturating_sub(1)
    }
}

fn row(TimeMark { revision, time_ms }: TimeMark) -> Vec<u8> {
    [&TIMES[..], &revision.to_be_bytes(), &time_ms.to_be_bytes()].concat()
}
