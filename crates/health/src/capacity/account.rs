//! The `ResourceAccount`: a member's usage and limits for memory, disk and quota, and its memory
//! stage.
//!
//! *Live data* is what only deletes can free. *History* is old versions and deleted keys, which a
//! compaction or a garbage collection frees. The *stage* is the level of memory pressure: `Ample`,
//! `Low`, `Tight`, `Full` or `Exhausted`. A stage begins when the counted data reaches a percentage
//! of the limit, or when the measured size of the process reaches a higher threshold, the
//! *backstop*. `admission.rs` uses the account to admit or reject commands.

use crate::capacity::backpressure::Backpressure;
use crate::capacity::limit::{Limit, Resource, limit_of, of_majority};
use crate::capacity::memory::{Cause, Memory};
use crate::capacity::stage::{HYSTERESIS_PERCENT, Stage};

/// The use and the limit of one resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// The member's own limit, if it has one.
    pub limit_bytes: Option<u64>,
    /// The bytes used by anything but the member's keyspaces.
    pub others_bytes: u64,
    /// The bytes that only deletes can free.
    pub live_bytes: u64,
    /// The bytes that a compaction can free.
    pub history_bytes: u64,
}

/// One member's usage and limits, from which admission decisions follow. The default has no limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ResourceAccount {
    /// The member's memory limit, and what its data and traffic use.
    pub memory: Memory,
    /// The usage and size of the file system that holds the store.
    pub disk: Usage,
    /// Whether the disk's free space has fallen to the reserve that the store keeps.
    pub is_disk_full: bool,
    /// The size of the v3 data, and the operator's quota on it.
    pub quota: Usage,
    /// The bytes of tombstones that deleting all v3 keys would add to the quota usage.
    pub tombstone_quota_bytes: u64,
    /// Whether the member runs the compaction mode `fit`, which discards history to make room.
    pub fits_history: bool,
    /// Whether the member may fall behind when it is full, as a Raft follower does. A CASPaxos
    /// acceptor may not, because garbage collection needs every acceptor.
    pub may_lag: bool,
    /// The strongest backpressure on deletes that any member [asks
    /// for](ResourceAccount::asked_pressure).
    pub peer_backpressure: Backpressure,
    /// The level of memory pressure, as of the latest [`ResourceAccount::update_stage`].
    pub stage: Stage,
    /// The lowest memory stage that a majority of the members is at or below, if that is known.
    pub quorum_stage: Option<Stage>,
    /// The memory that the data takes at least on a majority of the members, if that is known. It
    /// estimates the memory of the state in a snapshot.
    pub quorum_data_bytes: Option<u64>,
}

impl ResourceAccount {
    /// The usage and the limit of a resource, excluding connections and messages in transit.
    pub fn usage(&self, resource: Resource) -> Usage {
        let Memory { measurement, data_memory, .. } = self.memory;
        match resource {
            Resource::Quota => self.quota,
            Resource::Disk => self.disk,
            Resource::Memory => Usage {
                limit_bytes: self.memory.available_bytes().map(|_| measurement.limit_bytes),
                others_bytes: measurement.others_bytes,
                live_bytes: measurement.base_bytes + data_memory.live_bytes(),
                history_bytes: data_memory.history_bytes,
            },
        }
    }

    /// The limit on live data plus history, after subtracting what other programs currently use.
    pub fn present_limit(&self, resource: Resource) -> Option<Limit> {
        let Usage { limit_bytes, others_bytes, live_bytes, .. } = self.usage(resource);
        Some(limit_of(resource, limit_bytes?.saturating_sub(others_bytes), live_bytes))
    }

    /// Recomputes the level of memory pressure (`stage`) from the current usage.
    ///
    /// The stages below `Full` only slow the clients that write most, so they use the long-term
    /// need, `claimed_bytes`. The later stages stop all writers, so they use the memory held now.
    pub fn update_stage(&mut self) {
        let is_reached = |stage: &Stage| {
            // A stage that has been reached ends a margin below its start, so it does not flap.
            let margin = if *stage <= self.stage { HYSTERESIS_PERCENT } else { 0 };
            let data_bytes =
                if *stage < Stage::Full { self.claimed_bytes() } else { self.memory.held_bytes() };
            self.memory.reaches(data_bytes, *stage, margin)
                || *stage == Stage::Full && self.memory.is_overcommitted()
        };
        self.stage = Stage::ALL.into_iter().rfind(is_reached).unwrap_or_default();
    }

    /// The long-term memory need: live data, the memory set aside for deleting it, and the history
    /// that compaction in the mode `fit` will not discard.
    fn claimed_bytes(&self) -> u64 {
        let live_bytes = self.usage(Resource::Memory).live_bytes;
        live_bytes + self.memory.data_memory.set_aside_bytes + self.lasting_history_bytes()
    }

    fn lasting_history_bytes(&self) -> u64 {
        if self.history_yields() { 0 } else { self.memory.data_memory.history_bytes }
    }

    /// Whether compaction in the mode `fit` keeps the history's memory near its budget. False once
    /// the history is more than halfway from that budget to the hard limit. The clients that write
    /// most must then wait.
    pub(crate) fn history_yields(&self) -> bool {
        if !self.fits_history {
            return false;
        }
        let Some(limit) = self.present_limit(Resource::Memory) else { return true };
        let Usage { live_bytes, history_bytes, .. } = self.usage(Resource::Memory);
        let Some(budget_bytes) = limit.history_budget(live_bytes) else { return false };
        history_bytes <= budget_bytes.midpoint(limit.hard_bytes - live_bytes)
    }

    /// Whether even the memory that a full member keeps in reserve is used up.
    pub fn is_exhausted(&self) -> bool {
        self.stage == Stage::Exhausted
    }

    /// The memory of a CASPaxos acceptor's deleted keys, which are all the history that it has.
    pub fn tombstone_bytes(&self) -> u64 {
        if self.may_lag { 0 } else { self.memory.data_memory.history_bytes }
    }

    /// The bytes that can be added before the busiest writers are rejected. `None` without a limit.
    pub fn memory_room_bytes(&self) -> Option<u64> {
        self.memory.available_bytes()?;
        let percent = Stage::Tight.percent();
        let counted = self.memory.bytes_at(percent).saturating_sub(self.claimed_bytes());
        Some(counted.min(self.memory.room_below_backstop(percent)))
    }

    /// Whether a state of `state_bytes` may stay in memory while the snapshot that replaces it is
    /// loaded. Only a small state may: it must fit the last reserve (the 3% of the limit above the
    /// backstop of `Exhausted`), and an eighth of `budget_bytes`, the budget for requests.
    pub fn fits_second_state(&self, state_bytes: u64, budget_bytes: u64) -> bool {
        state_bytes <= self.memory.last_reserve_bytes().min(budget_bytes / 8)
    }

    /// How many bytes of Raft entries a follower may apply before it checks its memory again. While
    /// the process is below the backstop of `Exhausted`, that room and the last reserve together
    /// reach up to the limit, so even a step that grows by `MAX_GROWTH` fits.
    pub fn step_bytes(&self) -> u64 {
        /// An upper bound on the memory used per byte of an entry. For a short key it is about 3.
        const MAX_GROWTH: u64 = 8;
        let room_bytes = self.memory.room_below_backstop(Stage::Exhausted.percent());
        room_bytes.saturating_add(self.memory.last_reserve_bytes()) / MAX_GROWTH
    }

    /// Whether a follower accepts a snapshot of this size, given the size of its own snapshot.
    ///
    /// Values stay on disk, so a large snapshot may need little memory. The new state's memory is
    /// therefore estimated by `quorum_data_bytes`, which comes from the members' memory reports. A
    /// snapshot is rejected in two cases:
    ///
    /// - The new state would exhaust this member's memory, and is larger than the state that it
    ///   replaces. This is skipped at `Ample`, where a member might not request the reports.
    /// - Memory is exhausted already, and nothing shows that the snapshot would relieve it: neither
    ///   its size nor the estimate is at least a quarter below this member's own.
    pub fn takes_snapshot(&self, snapshot_bytes: u64, own_snapshot_bytes: u64) -> bool {
        let Memory { measurement, data_memory, .. } = self.memory;
        let max_bytes = self.memory.backstop_bytes(Stage::Exhausted.percent());
        let room_bytes = max_bytes.saturating_sub(measurement.base_bytes);
        let is_too_large = self.stage > Stage::Ample
            && self.quorum_data_bytes > Some(room_bytes.max(data_memory.data_bytes()));
        let is_smaller = snapshot_bytes < own_snapshot_bytes / 4 * 3
            || self.quorum_data_bytes.is_some_and(|bytes| bytes < data_memory.data_bytes() / 4 * 3);
        !is_too_large && (self.stage < Stage::Exhausted || is_smaller)
    }

    /// Sets `quorum_data_bytes` from the members' reports. A missing report counts as unbounded.
    pub fn note_data(&mut self, members: impl Iterator<Item = Option<u64>>) {
        let bytes = of_majority(members.map(|bytes| bytes.or(Some(u64::MAX))));
        self.quorum_data_bytes = bytes.filter(|bytes| *bytes < u64::MAX);
    }

    /// Returns the largest consumer of memory.
    pub fn cause(&self) -> Cause {
        self.memory.cause(self.lasting_history_bytes())
    }
}
