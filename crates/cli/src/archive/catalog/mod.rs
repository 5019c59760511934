//! `Chain`, a sequence of archive files without a gap, and the period that can be restored from it.
//! All of this follows from the file names (`name.rs`), so the module does no I/O. `grouping.rs`
//! builds the chains, and `retention.rs` finds the files that are obsolete.
//!
//! `gryadkactl backup --follow` (the *follower*, not a Raft role) writes four kinds of files: full
//! backups, *segments* with the v3 changes, *increments* with the changes of v2 keys and users, and
//! empty *idle files*, which record that nothing had changed by their time. A *backup* is a full
//! backup or an increment. Each file has the revisions in `after + 1..=last`, if any, and a *link*
//! with the IDs of its predecessors, in which `fulls` is the sequence number of the newest backup.
//!
//! The follower starts a new *timeline* if the next changes were compacted, or the cluster was
//! replaced or restored. A directory may also hold several archives, or the branches that a
//! rollback has made. Each of these is a chain of its own. Archive format 1 has no links, and
//! formats 1 and 2 have no increments.

mod grouping;
mod retention;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

pub use self::retention::obsolete;
use super::name::{FileName, Link};
use crate::keyspace::v3::when::Time;

/// How much older than the requested time the v2 keys of a restore may be.
pub const V2_PRECISION: Duration = Duration::from_secs(60);

/// A non-empty sequence of linked files. Branches share the files before their fork.
#[derive(Clone, Default)]
pub struct Chain {
    /// The full backups, in the order in which they were taken.
    pub fulls: Vec<FileName>,
    pub segments: Vec<FileName>,
    increments: Vec<FileName>,
    idle: Vec<FileName>,
}

impl Chain {
    pub fn files(&self) -> impl Iterator<Item = &FileName> {
        self.segments.iter().chain(&self.fulls).chain(&self.idle).chain(&self.increments)
    }

    /// The increments after the first full backup, in order.
    pub(crate) fn increments(&self) -> &[FileName] {
        let start = self.start().map_or(u64::MAX, |full| full.link().full);
        &self.increments[self.increments.partition_point(|it| it.link().full < start)..]
    }

    /// The full backups and the increments, in the order in which they were taken.
    pub(crate) fn backups(&self) -> Vec<&FileName> {
        let mut backups = Vec::from_iter(self.fulls.iter().chain(self.increments()));
        if !self.increments().is_empty() {
            backups.sort_by_key(|it| it.link().fulls());
        }
        backups
    }

    /// The segments and idle files. Each shows that the backup in its link (`full`) was still
    /// current at the file's time.
    pub(crate) fn witnesses(&self) -> impl Iterator<Item = &FileName> {
        self.segments.iter().chain(&self.idle)
    }

    /// For each backup, the span from the last time at which it is known to have been current until
    /// the next backup, or until the chain's end.
    pub(crate) fn blind_spans(&self) -> Vec<BlindSpan<'_>> {
        let mut confirmed_until = HashMap::new();
        for file in self.witnesses() {
            let until = confirmed_until.entry(file.link().full).or_insert(file.time);
            *until = file.time.max(*until);
        }
        let backups = self.backups();
        let spans = backups.iter().enumerate().map(|(at, backup)| {
            // Only an increment can be confirmed: formats 1 and 2 did not check the v2 keys.
            let until = confirmed_until.get(&backup.link().full).filter(|_| !backup.is_full());
            let start = until.map_or(backup.time, |it| backup.time.max(*it));
            let next = backups.get(at + 1).copied();
            BlindSpan { start, end: next.map_or_else(|| self.end_time(), |it| it.time), next }
        });
        spans.collect()
    }

    /// The spans for which the chain does not show the v2 keys: while its follower was stopped, and
    /// between the full backups of formats 1 and 2.
    fn spans_without_v2(&self) -> Vec<Range<Time>> {
        let mut spans = Vec::<Range<Time>>::new();
        for BlindSpan { start, end, .. } in self.blind_spans() {
            if end > start.plus(V2_PRECISION) {
                let joined = spans.pop_if(|last| last.end == start);
                spans.push(joined.map_or(start, |it| it.start)..end);
            }
        }
        spans
    }

    pub(crate) fn first(&self) -> &FileName {
        self.files().next().expect("a chain has a file")
    }

    /// The file that holds the chain's last revision.
    pub(crate) fn tip(&self) -> &FileName {
        self.segments.last().or(self.fulls.last()).unwrap_or(self.first())
    }

    /// The link for the next file to continue: the last file's, with the newest backup's ID.
    pub(crate) fn link(&self) -> Link {
        let full = self.files().map(|file| file.link().full).max().unwrap_or(0);
        Link { full, ..self.tip().link() }
    }

    /// The random ID of the chain's archive; 0 if the archive began in format 1.
    pub(crate) fn history(&self) -> u64 {
        self.first().link().history
    }

    pub(crate) fn timeline(&self) -> u32 {
        self.first().timeline
    }

    /// The chain's first full backup. No earlier point can be restored.
    pub fn start(&self) -> Option<&FileName> {
        self.fulls.first()
    }

    pub fn last(&self) -> i64 {
        self.tip().last
    }

    /// The latest time at which the chain's last revision is known to have been current: the time
    /// of the tip, or of a later idle file or full backup at that revision.
    ///
    /// A full backup is dated when its download ended, which may be after the last segment. If it
    /// is the chain's only one, it counts at any revision, so the chain does not end before it
    /// starts.
    pub(crate) fn end_time(&self) -> Time {
        let idle = self.idle.iter().filter(|file| file.last == self.last());
        let full =
            self.fulls.last().filter(|full| full.last == self.last() || self.fulls.len() == 1);
        idle.chain(full).map(|file| file.time).fold(self.tip().time, Time::max)
    }

    /// Finds two format 1 segments that share a revision, which a single follower never writes.
    pub(crate) fn overlap(&self) -> Option<&[FileName]> {
        self.segments.windows(2).find(|pair| pair[1].after < pair[0].last)
    }

    /// Whether this chain and `later` are from different archives, or branches of one timeline. Two
    /// chains of one timeline are branches if their revisions overlap or meet. Otherwise the files
    /// between them are just missing.
    pub(crate) fn conflicts_with(&self, later: &Chain) -> bool {
        self.history() != later.history()
            || self.timeline() == later.timeline() && later.first().after <= self.last()
    }

    /// The segments with the changes after revision `after`, up to and including revision `last`.
    pub(crate) fn between(&self, after: i64, last: i64) -> impl Iterator<Item = &FileName> {
        self.segments.iter().filter(move |it| after < last && it.last > after && it.after < last)
    }

    /// The files that were written after the last full backup and have a later revision, or all
    /// files if there is no full backup. Increments and segments are listed newest first, so that
    /// deleting them in this order never leaves a gap among them.
    pub(crate) fn after_last_full(&self) -> Vec<FileName> {
        let full = self.fulls.last();
        let is_after = |it: &&FileName| {
            full.is_none_or(|full| it.last > full.last && it.link().fulls() >= full.link().fulls())
        };
        let changes = self.increments.iter().rev().chain(self.segments.iter().rev());
        self.idle.iter().chain(changes).filter(is_after).copied().collect()
    }

    /// Whether this chain's data was lost: `next`, the first full backup after the chain, comes
    /// from another cluster, or has a lower revision.
    pub(crate) fn is_lost(&self, next: &FileName, is_same_cluster: bool) -> bool {
        !is_same_cluster || next.last < self.last()
    }

    /// The backups whose successor is missing, as shown by a gap in their sequence numbers. The
    /// last backup's successor is missing if any file's link has a higher number.
    pub(crate) fn before_missing(&self) -> Vec<&FileName> {
        let backups = self.backups();
        let numbers = backups.iter().skip(1).map(|it| it.link().fulls());
        let pairs = backups.iter().zip(numbers.chain([self.link().fulls() + 1]));
        pairs.filter(|(it, next)| *next > it.link().fulls() + 1).map(|(it, _)| *it).collect()
    }
}

/// A span in which the archive did not check the v2 keys and users.
pub struct BlindSpan<'a> {
    pub start: Time,
    pub end: Time,
    /// The full backup or increment that ends it.
    pub next: Option<&'a FileName>,
}

impl fmt::Display for Chain {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let last = self.last();
        let end = self.end_time().rounded_up();
        match self.start() {
            None => write!(
                f,
                "revisions {} to {last} lack a full backup",
                last.min(self.first().after + 1)
            ),
            Some(start) if last == 0 => {
                let (count, start) = (self.fulls.len(), start.time.rounded_up());
                write!(f, "{count} full backups, from {start} to {end}; no changes between them")
            }
            Some(FileName { last: first, time, .. }) => {
                write!(f, "revisions {first} to {last}, from {} to {end}", time.rounded_up())?;
                self.spans_without_v2().into_iter().try_for_each(|Range { start, end }| {
                    write!(f, "; only v3 changes from {start} to {}", end.rounded_up())
                })
            }
        }
    }
}
