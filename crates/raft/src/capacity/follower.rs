//! Which entries, snapshots and other calls a follower accepts while it is short of space.
//!
//! A follower checks each call from a peer with `has_space_for` before it serves it. The
//! `ResourceAccount` holds its memory and disk usage, and the rules for admitting a `Cost`. A
//! *full* member is out of either, but keeps a *reserve* of disk space, mainly for deletes.
//! *History* is old versions and deleted keys, which take memory until a compaction.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use health::capacity::{Cost, DataMemory, Effect, ResourceAccount, Role, Shortage, Source, Stage};
use identity::{ReplicaId, is_planted};
use os::lock;
use tokio::time::Instant;

use super::cost::costs_of;
use super::{Capacity, UNNEEDED_FOLLOWER, rejects_entries};
use crate::message::{Announcement, Call};
use crate::types::AppendRequest;

/// Peers announce the *generation* of their stores, a counter that exposes stale copies. A replica
/// with a full disk records a new one only after the peer has restarted (its `tag` differs), or
/// once the record is this many generations behind (about ten minutes).
const MARKS_MISSED: u64 = 600;

impl Capacity {
    /// Whether this replica has space for a call. With a full disk it records few of the
    /// generations that other members announce each second, because they would use up the reserve.
    pub(crate) fn has_space_for(&self, from: ReplicaId, call: &Call) -> bool {
        match call {
            Call::Append(rpc) => self.has_room_for(rpc, &self.account_for(rpc)),
            Call::Snapshot(chunk) => self.has_memory_for_snapshot(chunk.total_bytes),
            Call::Announce(Announcement { generation, .. }) if self.core.state.is_disk_full() => {
                let generations = &lock(&self.core.log).generations;
                let known = generations.of(from);
                !generations.is_new(from, *generation)
                    || generation.tag != known.tag
                    || generation.count > known.count + MARKS_MISSED
            }
            _ => true,
        }
    }

    /// The resource account, with its memory usage updated since the last periodic measurement.
    pub(crate) fn recounted_account(&self) -> ResourceAccount {
        let mut account = self.core.state.disk().account();
        let data_memory = self.core.state.data_memory();
        // Only the periodic measurement counts all memory of leases, so keep its value if higher.
        let lease_bytes = account.memory.data_memory.lease_bytes.max(data_memory.lease_bytes);
        account.memory.data_memory = DataMemory { lease_bytes, ..data_memory };
        account.update_stage();
        account
    }

    /// The account to check a leader's message against. A follower that catches up grows faster
    /// than it is measured, so its memory usage is recounted once memory is low.
    pub(crate) fn account_for(&self, rpc: &AppendRequest) -> ResourceAccount {
        let account = self.core.state.disk().account();
        let committed = rpc.leader_commit.map(|id| id.index);
        let catches_up = rpc.entries.first().is_some_and(|it| Some(it.log_id.index) <= committed);
        if catches_up && account.stage > Stage::Ample { self.recounted_account() } else { account }
    }

    /// Whether this follower has the disk space and memory to accept the entries of a message.
    ///
    /// `ResourceAccount::admit` decides. A full follower normally rejects entries and falls behind.
    /// With `is_quorum_full`, the leader cannot commit without it. `admit` then accepts a message
    /// that ends with uncommitted entries, even if memory is exhausted. That flag is set if:
    ///
    /// - the voters with room are not a quorum even when all of them run; or
    /// - they are not a quorum because some are down (`is_needed_for`), and this follower has the
    ///   memory for its `backlog`, the entries that were committed without it (`can_help`).
    pub(crate) fn has_room_for(&self, rpc: &AppendRequest, account: &ResourceAccount) -> bool {
        // Only a follower that rejects some entries needs to look at them.
        if !rejects_entries(account) {
            return true;
        }
        // Skip the entries that were applied from an earlier, partly accepted copy of this message.
        let applied = self.core.applied_position().map(|(_, index)| index);
        let first = rpc.entries.partition_point(|entry| Some(entry.log_id.index) <= applied);
        let costs = costs_of(&rpc.entries[first..], |it| self.unblocks_compaction(it));
        let Some(cost) = costs.iter().copied().reduce(|sum, cost| sum + cost) else { return true };
        let disk = self.core.state.disk();
        // Sum the committed entries' cost to check memory. The store itself limits disk use.
        let committed = rpc.leader_commit.map(|id| id.index);
        let end = rpc.entries.partition_point(|entry| Some(entry.log_id.index) <= committed);
        let backlog = costs_of(&rpc.entries[first..end.max(first)], |_| false);
        let mut backlog = backlog.into_iter().fold(Cost::default(), |sum, cost| sum + cost);
        let last = rpc.entries.last().map(|entry| entry.log_id.index);
        if last >= committed && backlog.history_bytes <= account.step_bytes() {
            // The whole backlog is in this message, and its deletes leave little history. They must
            // not make this follower reject the compaction after them.
            backlog.history_bytes = 0;
        }
        let can_help = account.admit(UNNEEDED_FOLLOWER, backlog) != Err(Shortage::Memory);
        let is_quorum_full =
            self.full_quorum().is_some() || can_help && self.is_needed_for(rpc, cost);
        let is_committed = last <= committed;
        let frees_many = costs.iter().any(|cost| cost.effect == Effect::FreesMany);
        let bytes = if frees_many { disk.deletion_bytes() } else { 0 };
        match account.admit(Role::Follower { is_quorum_full, is_committed }, cost) {
            Err(_) => false,
            Ok(Source::Free) => true,
            // The disk is full. A needed follower takes any entry while half of the reserve is
            // free, and any other follower gets here only with deletes.
            Ok(Source::Reserve) if is_quorum_full => {
                !is_planted!(FullDisksEndReads) && disk.has_space_for(bytes)
            }
            Ok(Source::Reserve) => disk.has_space_for_deletes(bytes),
        }
    }

    /// Whether the leader needs this full follower because other voters are down. Voters that only
    /// this follower cannot reach look down too, so the commit index must also have stood still for
    /// an election timeout. A TTL refresh is exempt: it adds no data, and cannot wait that long.
    fn is_needed_for(&self, rpc: &AppendRequest, cost: Cost) -> bool {
        let (now, committed) = (Instant::now(), rpc.leader_commit.map(|id| id.index));
        let seen_at = {
            let mut seen = lock(&self.commit_seen);
            seen.take_if(|(index, _)| *index != committed);
            seen.get_or_insert((committed, now)).1
        };
        (cost.effect == Effect::Rewrites || now - seen_at >= self.core.settings.election.max)
            && self.reaches_no_quorum_with_room()
    }

    /// Whether this follower has the memory to accept a snapshot of this size.
    fn has_memory_for_snapshot(&self, total_bytes: u64) -> bool {
        self.core.state.disk().account().takes_snapshot(total_bytes, self.own_snapshot_bytes())
    }

    /// Estimates this replica's snapshot size: the store's size, less the Raft log and overhead.
    fn own_snapshot_bytes(&self) -> u64 {
        /// The store's overhead per row.
        const ROW_BYTES: u64 = 15;
        let overhead_bytes =
            lock(&self.core.log).sizes.bytes() + self.core.state.row_count() as u64 * ROW_BYTES;
        self.core.state.disk_bytes().saturating_sub(overhead_bytes)
    }
}
