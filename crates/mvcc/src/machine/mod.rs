//! `Machine`, the writer's state of the etcd v3 keyspace, and `ReadView`, the point-in-time view
//! (or *moment*) that it gives to readers.
//!
//! Every change is stored as a *row* at a `Position`: its revision, and its number within that
//! revision. `Machine::load` rebuilds the in-memory index from the rows. A compaction command only
//! raises the compacted revision. Each replica later *reclaims* the obsolete rows, which is the
//! *physical compaction*.
//!
//! `is_planted!` guards deliberate bugs, which only tests can turn on.

pub(crate) mod alarms;
pub(crate) mod changes;
pub(crate) mod controls;
pub(crate) mod growth;
pub(crate) mod memory;
mod reclaim;
mod unloading;

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use etcd_proto::Error;
use identity::is_planted;

use crate::auth::Auth;
use crate::index::SharedIndex;
use crate::index::times::Times;
use crate::key_range::Span;
use crate::machine::alarms::Alarms;
use crate::machine::controls::Controls;
use crate::machine::reclaim::Pass;
use crate::rows::{Change, Meta, Position, RowWrite, Rows, history, leases};

/// Revisions and counts. Operations are counted since the replica started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The current revision.
    pub revision: i64,
    /// The oldest readable revision; -1 before the first compaction.
    pub compacted: i64,
    /// The revision up to which this replica has removed compacted versions.
    pub reclaimed: i64,
    /// The number of keys that currently exist.
    pub keys: u64,
    /// Versions of all keys, including tombstones.
    pub versions: u64,
    /// The approximate size of those versions and the leases. A quota limits this.
    pub size_bytes: u64,
    /// The part of `size_bytes` that compaction can free.
    pub history_bytes: u64,
    /// How much deleting all live keys would add to `size_bytes`.
    pub tombstone_bytes: u64,
    /// The number of leases that currently exist.
    pub leases: u64,
    /// The number of keys that have a lease.
    pub leased_keys: u64,
    /// Applied puts, including those in transactions.
    pub puts: u64,
    /// Applied range deletions, including those in transactions.
    pub deletes: u64,
    /// Applied transactions.
    pub txns: u64,
    /// Leases that expired.
    pub expired_leases: u64,
    /// The next write gets a revision above this one. An import or a recovery raises it, with
    /// `Command::Floor`.
    floor: i64,
    /// How many revisions `Command::Floor` has skipped.
    skipped: i64,
}

impl Status {
    /// Adjusts a compaction target, `revision`, computed as the current revision minus the number
    /// to keep. Revisions that `Command::Floor` skipped were never used, so the target is lowered
    /// by their number. While the kept range includes such a gap, more may be kept than requested.
    pub fn discount_skipped(&self, revision: i64) -> i64 {
        // The latest gap ends at `floor`, so a target above it has no gap in the kept range. Until
        // the next write, the current revision has not jumped over that gap, so its `pending`
        // revisions were never counted as kept.
        let pending = (self.floor - self.revision).max(0);
        match revision <= self.floor {
            true => revision - (self.skipped - pending),
            false => revision,
        }
    }
}

/// A point-in-time view of the keyspace between two batches. While it is held, compaction removes
/// no revision that was readable then, nor any later one.
#[derive(Clone)]
pub struct ReadView(Arc<Published>);

struct Published {
    index: SharedIndex,
    status: Status,
    controls: Controls,
    _pin: Option<Arc<i64>>,
}

impl ReadView {
    /// The revisions and counts at the time of this view.
    pub fn status(&self) -> Status {
        self.0.status
    }

    /// The users and roles at the time of this view.
    pub fn auth(&self) -> &Arc<Auth> {
        &self.0.controls.auth
    }

    /// The active alarms at the time of this view.
    pub fn alarms(&self) -> &Alarms {
        &self.0.controls.alarms
    }

    pub(crate) fn index(&self) -> &SharedIndex {
        &self.0.index
    }
}

impl Default for ReadView {
    fn default() -> Self {
        Machine::default().moment()
    }
}

impl fmt::Debug for ReadView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.status().fmt(f)
    }
}

/// The in-memory state of the keyspace. One writer owns it, and keeps it in step with the store.
pub struct Machine {
    pub(crate) index: SharedIndex,
    pub(crate) meta: Meta,
    /// The users, roles and alarms.
    pub(crate) controls: Controls,
    /// Only the counts of operations are kept here.
    pub(crate) counters: Status,
    /// One `Arc` per compacted revision, oldest first. Each `ReadView` holds a clone, which keeps
    /// physical compaction from going past that revision.
    pins: VecDeque<Arc<i64>>,
    reclaimed: i64,
    /// Where the next physical compaction starts: earlier changes have no obsolete rows left.
    reclaims_from: Position,
    /// The physical compaction in progress.
    pass: Option<Pass>,
}

impl Default for Machine {
    fn default() -> Self {
        Machine {
            index: SharedIndex::default(),
            meta: Meta::INITIAL,
            controls: Controls::default(),
            counters: Status::default(),
            pins: VecDeque::new(),
            reclaimed: Meta::INITIAL.compacted,
            reclaims_from: Position::default(),
            pass: None,
        }
    }
}

impl Machine {
    /// Replaces the state by the one that `rows` hold. Earlier moments keep the previous state.
    pub fn load(&mut self, rows: &dyn Rows) -> Result<(), Error> {
        let (index, meta) = (SharedIndex::default(), Meta::load(rows)?);
        for lease in leases(rows) {
            index.write().leases.insert(lease?);
        }
        // The index's `floor` is the oldest revision that is sure to be complete. It is unrelated
        // to `Meta::floor`.
        index.write().floor = meta.compacted;
        index.write().times = Times::load(rows)?;
        let mut reclaims_from = Position::after(meta.revision);
        for stored in history(rows, Position::default()..reclaims_from) {
            let stored = stored?;
            // The first change that makes an earlier version obsolete is where reclaiming starts.
            let mut supersedes = true;
            match stored.change()? {
                Change::Put { key, attributes } => {
                    index.write().push(key, stored.position, |latest| {
                        supersedes = latest.version > 0;
                        attributes
                    });
                }
                Change::Delete { key, end, lease } => {
                    index.delete(Span::new(key, end), lease, stored.position);
                }
            }
            if supersedes {
                reclaims_from = reclaims_from.min(stored.position);
            }
        }
        let (controls, counters) = (Controls::load(rows)?, self.counters);
        *self = Machine { index, meta, controls, counters, reclaims_from, ..Machine::default() };
        if is_planted!(RestartLowersRevision) && meta.revision == meta.compacted {
            let live =
                self.index.scan(Span::ALL, Position::LAST).select(|it| Some(it.latest.version));
            self.meta.revision = live.map(|(_, it)| it.position.revision).max().unwrap_or(1);
        }
        Ok(())
    }

    /// Returns a view of the current state. Give it to readers only once all batches are committed.
    pub fn moment(&mut self) -> ReadView {
        let Meta { revision, compacted, floor, skipped, .. } = self.meta;
        if self.pins.back().is_none_or(|pin| **pin != compacted) {
            self.pins.push_back(Arc::new(compacted));
        }
        let index = self.index.read();
        let status = Status {
            revision,
            compacted,
            floor,
            skipped,
            reclaimed: self.reclaimed,
            keys: index.keys.live_count() as u64,
            versions: index.version_count,
            size_bytes: index.size_bytes + index.leases.size_bytes(),
            history_bytes: index.size_bytes - index.live_bytes,
            tombstone_bytes: index.tombstone_bytes(),
            leases: index.leases.count(),
            leased_keys: index.leases.attached_keys(),
            ..self.counters
        };
        let (controls, _pin) = (self.controls.clone(), self.pins.back().cloned());
        ReadView(Arc::new(Published { index: self.index.clone(), status, controls, _pin }))
    }

    /// Does one bounded step of physical compaction between batches, and returns the rows to commit
    /// atomically. `None` if there is nothing to do, or a reader's `ReadView` still needs the rows.
    ///
    /// If `has_memory` is false, it skips the rewrites that strip the values of
    /// keys deleted exactly at the compacted revision. The next compaction removes those values.
    pub fn reclaim(
        &mut self,
        rows: &dyn Rows,
        has_memory: bool,
    ) -> Result<Option<Vec<RowWrite>>, Error> {
        // Reclaim only up to the oldest compacted revision that a `ReadView` still pins.
        self.pins.retain(|pin| Arc::strong_count(pin) > 1);
        let horizon = self.pins.front().map_or(self.meta.compacted, |pin| **pin);
        if horizon <= self.reclaimed {
            return Ok(None);
        }
        let pass = self.pass.get_or_insert_with(|| Pass::new(self.reclaims_from, horizon));
        // Skip stripping values if memory is short, or if the next pass will remove those puts.
        pass.keeps_values = !has_memory || horizon > pass.revision;
        let writes = pass.step(&self.index, rows)?;
        if let Some(pass) = self.pass.take_if(|pass| pass.is_done()) {
            self.reclaimed = pass.revision;
            // The next pass must revisit this revision: its deletions stay for watchers, and so
            // does the last put of each key that they deleted.
            self.reclaims_from = self.reclaims_from.max(Position::start_of(pass.revision));
        }
        Ok(Some(writes))
    }
}
