//! The adapter through which openraft uses the Raft log. Entries in memory are read directly, and
//! everything else is a [`Job`] for the storage thread.
//!
//! `SharedLog` is the log's in-memory part: its bounds, the vote, the size of each entry, and the
//! newest entries (the *tail*). A change to the entries updates it first, so that openraft can read
//! them before they are durable.

use std::fmt::Debug;
use std::io;
use std::ops::{Bound, Range, RangeBounds};

use futures::{Stream, stream};
use openraft::entry::RaftEntry;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader};
use os::lock;

use super::job::{Job, Jobs};
use super::log::{CHUNK_BYTES, SharedLog};
use super::log_tail::count_fitting;
use crate::message::entry_bytes;
use crate::support::watch;
use crate::types::{Entry, LogId, Types, Vote};

/// A replica's log.
#[derive(Clone)]
pub struct LogStore {
    pub(crate) log: SharedLog,
    jobs: Jobs,
    /// The index of the entry that was appended last, durable or not.
    pub(crate) appended: watch::Sender<Option<u64>>,
}

impl LogStore {
    /// Creates the adapter for a log and its storage thread.
    pub fn new(log: SharedLog, jobs: Jobs) -> Self {
        let appended = watch::Sender::new(lock(&log).last.map(|id| id.index));
        LogStore { log, jobs, appended }
    }

    /// Reads the start of `range`: up to `CHUNK_BYTES`, but at least one entry if there is any.
    async fn read(&self, mut range: Range<u64>) -> io::Result<Vec<Entry>> {
        loop {
            let on_disk = {
                let log = lock(&self.log);
                // Skip purged entries, which may still be on the disk.
                range.start = range.start.max(log.purged.map_or(0, |purged| purged.index + 1));
                range.end = range.end.min(log.last.map_or(0, |last| last.index + 1));
                if range.is_empty() {
                    return Ok(Vec::new());
                }
                if let Some(entries) = log.tail.read(range.start, range.end, CHUNK_BYTES) {
                    return Ok(entries);
                }
                let end = log.tail.first().map_or(range.end, |first| first.min(range.end));
                range.start..end
            };
            range.start = on_disk.end;
            let entries = self.jobs.run(|answer| Job::Read(on_disk, CHUNK_BYTES, answer)).await?;
            // If the result is empty, those entries were purged meanwhile, so read on after them.
            if !entries.is_empty() {
                return Ok(entries);
            }
        }
    }
}

fn bounds(range: &impl RangeBounds<u64>) -> Range<u64> {
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(end) => end + 1,
        Bound::Excluded(end) => *end,
        Bound::Unbounded => u64::MAX,
    };
    start..end
}

impl RaftLogReader<Types> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> io::Result<Vec<Entry>> {
        let mut rest = bounds(&range);
        let mut all = Vec::new();
        loop {
            let entries = self.read(rest.clone()).await?;
            let Some(last) = entries.last() else { return Ok(all) };
            rest.start = last.index() + 1;
            all.extend(entries);
        }
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(lock(&self.log).vote)
    }

    /// One message's worth of entries.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let mut entries = self.read(start..end).await?;
        // If the first entry has been purged, a message with the rest would have a gap.
        if entries.first().is_some_and(|first| first.index() != start) {
            entries.clear();
        }
        // Limit the size again, because small commands count for more in a message than on disk.
        entries.truncate(count_fitting(entries.iter(), CHUNK_BYTES));
        Ok(entries)
    }

    /// Reads chunk by chunk, so that a long range does not fill the memory.
    async fn entries_stream<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> impl Stream<Item = Result<Entry, io::Error>> + OptionalSend {
        let state = (self.clone(), bounds(&range), Vec::new().into_iter());
        stream::try_unfold(state, async |(log, mut rest, mut chunk)| {
            if chunk.as_slice().is_empty() {
                chunk = log.read(rest.clone()).await?.into_iter();
            }
            let Some(entry) = chunk.next() else { return Ok(None) };
            rest.start = entry.index() + 1;
            Ok(Some((entry, (log, rest, chunk))))
        })
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let log = lock(&self.log);
        Ok(LogState { last_purged_log_id: log.purged, last_log_id: log.last })
    }

    async fn get_log_reader(&mut self) -> Self::LogReader {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.jobs.run(|done| Job::SaveVote(*vote, done)).await
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        {
            let mut log = lock(&self.log);
            for entry in &entries {
                log.sizes.push(entry.index(), entry_bytes(entry) as u64);
                log.last = Some(entry.log_id());
                log.tail.push(entry.clone());
            }
        }
        let last = entries.last().map(Entry::index);
        self.jobs.send(Job::Append(entries, callback)).await?;
        if last.is_some() {
            // Notify after the last await: openraft sends the entries only once this returns.
            self.appended.send_if_different(last);
        }
        Ok(())
    }

    async fn truncate_after(&mut self, after: Option<LogId>) -> io::Result<()> {
        {
            let mut log = lock(&self.log);
            let from = after.map_or(0, |id| id.index + 1);
            log.tail.truncate(from);
            log.sizes.truncate(from);
            log.last = log.last.min(after).max(log.purged);
        }
        self.jobs.run(|done| Job::Truncate(after, done)).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        {
            let mut log = lock(&self.log);
            log.tail.purge(upto.index);
            log.sizes.purge(upto.index);
            log.purged = Some(upto);
            log.last = log.last.max(Some(upto));
        }
        self.jobs.run(|done| Job::Purge(upto, done)).await
    }
}
