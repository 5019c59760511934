//! Decides which commands a leader (`leader.rs`) or a follower (`follower.rs`) accepts when disk
//! space or memory is short, or when its directory is gone (`displacement.rs`).
//!
//! `health::capacity::ResourceAccount` has the usage and the rules. A "full" disk still has a
//! *reserve*, kept for deletes and TTL refreshes. A leader takes a `Share` of it before it appends
//! such a command.
//!
//! A leader appends new data only if the voters that it reaches and that have room are a quorum. It
//! may append a put before it notices that a voter is down. A full follower then takes that entry,
//! which would otherwise block all later deletes and renewals. The exception is a follower whose
//! memory is exhausted and that has already fallen behind. All writes then wait for the voter that
//! is down.

mod cost;
pub mod displacement;
mod follower;
mod leader;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use health::capacity::{Cost, Effect, ResourceAccount, Role};
use identity::ReplicaId;
use os::lock;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::core::Core;
use crate::transport::quorum_check::UNREACHED_ELECTIONS;
use crate::transport::reachability::is_quorum;

/// The total bytes that TTL refreshes in flight may write to a full disk. A larger one runs alone.
const REFRESH_BYTES: u32 = 1 << 20;
/// The largest put that a full member accepts to enable a compaction (`unblocks_compaction`).
const MAX_UNBLOCKING_BYTES: usize = 16 << 10;
/// The role of a follower whose acknowledgement the leader does not need for a commit.
const UNNEEDED_FOLLOWER: Role = Role::Follower { is_quorum_full: false, is_committed: true };

fn rejects_entries(account: &ResourceAccount) -> bool {
    account.admit(UNNEEDED_FOLLOWER, Cost::of(Effect::Adds)).is_err()
}

/// Decides what a replica accepts while its disk or memory is full, or its disk hangs or is gone.
pub struct Capacity {
    core: Arc<Core>,
    /// The remaining bytes that TTL refreshes may write to a full disk.
    refresh_budget: Semaphore,
    /// The last commit index that this follower saw while out of space, and when it first saw it.
    commit_seen: Mutex<Option<(Option<u64>, Instant)>>,
}

impl Capacity {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        Capacity {
            core,
            refresh_budget: Semaphore::new(REFRESH_BYTES as usize),
            commit_seen: Mutex::default(),
        }
    }

    /// The members known to be out of disk space or memory, including this one.
    pub(crate) fn full_members(&self) -> BTreeSet<ReplicaId> {
        let mut full = self.core.quorum.reachability.full(Instant::now());
        full.extend(self.core.state.disk().rejects_growth().then_some(self.core.id));
        full
    }

    /// Whether this replica's disk has not completed a write for several election timeouts.
    pub(crate) fn disk_hangs(&self) -> bool {
        let limit = UNREACHED_ELECTIONS * self.core.settings.election.max;
        lock(&self.core.log).waiting_since().is_some_and(|since| since.elapsed() > limit)
    }

    /// Whether a quorum has room, and another member has reported that it can lead.
    pub(crate) fn has_successor_with_room(&self) -> bool {
        self.full_quorum().is_none()
            && !self.core.quorum.reachability.eligible(Instant::now()).is_empty()
    }

    /// Whether this replica is full only of garbage, which its store is about to free.
    pub(crate) fn frees_enough(&self, account: &ResourceAccount) -> bool {
        let afterwards = ResourceAccount { is_disk_full: false, ..*account };
        account.is_disk_full
            && self.core.state.disk().frees_enough()
            && afterwards.shortage().is_none()
    }

    /// Whether this put must be accepted so that memory can be freed. Keys deleted at the compacted
    /// revision stay until a later revision is compacted, and only a write creates that revision.
    pub(crate) fn unblocks_compaction(&self, proposal: &mvcc::Proposal) -> bool {
        let status = self.core.state.v3_status();
        status.compacted == status.revision
            && status.versions > status.keys
            && proposal.may_grow()
            && proposal.size_bytes() <= MAX_UNBLOCKING_BYTES
            && matches!(proposal.command(), Ok(mvcc::Command::Put(_) | mvcc::Command::Txn(_)))
    }

    /// Whether this replica is too full to accept entries that add data, and so may fall behind.
    pub(crate) fn rejects_entries(&self) -> bool {
        rejects_entries(&self.core.state.disk().account())
    }

    /// Whether new data is rejected, because the leader is full or no quorum has room.
    pub(crate) fn is_cluster_full(&self) -> bool {
        let full = self.full_members();
        self.core.leader().is_some_and(|leader| full.contains(&leader))
            || self.full_quorum().is_some()
            || full.contains(&self.core.id) && self.reaches_no_quorum_with_room()
    }

    /// Whether some member is full, and the reachable voters that have room are not a quorum.
    pub(crate) fn reaches_no_quorum_with_room(&self) -> bool {
        self.full_quorum_among(|id| self.core.quorum.reachability.reaches(Instant::now(), id))
            .is_some()
    }

    /// The replicas without space for entries, if the others are not a quorum. The leader then
    /// accepts only deletes. On the leader, unreachable voters do not count towards that quorum. On
    /// a follower they do, because they may still serve the leader.
    pub(crate) fn full_quorum(&self) -> Option<BTreeSet<ReplicaId>> {
        self.full_quorum_among(|id| {
            !self.core.leads() || self.core.quorum.reachability.reaches(Instant::now(), id)
        })
    }

    /// Like `full_quorum`, but only voters for which `runs` is true count towards the quorum.
    fn full_quorum_among(&self, runs: impl Fn(ReplicaId) -> bool) -> Option<BTreeSet<ReplicaId>> {
        let mut full = self.core.quorum.reachability.full(Instant::now());
        if self.core.state.disk().rejects_growth() {
            full.insert(self.core.id);
        }
        if full.is_empty() {
            return None;
        }
        let membership = self.core.consensus.with_membership(Clone::clone);
        let with_room = membership.voter_ids().filter(|id| !full.contains(id) && runs(*id));
        let has_quorum = is_quorum(&with_room.collect(), &membership);
        (!has_quorum).then_some(full)
    }
}
