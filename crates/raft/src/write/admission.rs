//! Decides which commands a leader or follower accepts when disk space or memory is short.
//!
//! `health::capacity::ResourceAccount` has the usage and the rules. A "full" disk still has a
//! *reserve*, kept for deletes and TTL refreshes. A leader takes a `Share` of it before it appends
//! such a command.
//!
//! A leader appends new data only if the voters that it reaches and that have room are a quorum. It
//! may append a put before it notices that a voter is down. A full follower then takes that entry,
//! which would otherwise block all later deletes and renewals. It cannot if its memory is exhausted
//! and it has already fallen behind, so all writes then need the other voter.

use std::collections::BTreeSet;

use health::capacity::{Cost, DataMemory, Effect, ResourceAccount, Role, Shortage, Source, Stage};
use identity::ReplicaId;
use kv::tree::Kind;
use kv::v2::Write;
use kv::{Key, MAX_VALUE_BYTES, RequestError, RequestTable};
use os::lock;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout_at};

use crate::planted::{Bug, ShortcutBug, is_planted};
use crate::replica::Replica;
use crate::types::command::LogCommand;
use crate::types::{AppendRequest, Entry, Payload, Request};

/// The total bytes that TTL refreshes in flight may write to a full disk. A larger one runs alone.
pub const REFRESH_BYTES: u32 = 1 << 20;
/// Refreshes leave this much of the reserve to the deletes that can free the disk.
const KEPT_FOR_DELETES_BYTES: u64 = 1 << 20;
/// The largest put that a full member accepts to enable a compaction (`unblocks_compaction`).
const MAX_UNBLOCKING_BYTES: usize = 16 << 10;
/// The approximate size of an entry and its rows, excluding names and values.
const OVERHEAD_BYTES: u64 = 256;
/// A write with a request ID rewrites its key's request table: up to two values per request.
const TABLE_BYTES: usize = 2 * RequestTable::MAX_REQUESTS * RequestTable::MAX_VALUE_BYTES;

/// The disk and memory cost of a command. Under Raft, deleting a raw or v2 key leaves no history.
fn cost_of(command: &LogCommand) -> Cost {
    match command {
        LogCommand::Submit(_, submission) => Cost::of(submission.command.cost(0).effect),
        LogCommand::Write(write) | LogCommand::ImplicitWrite(write) => {
            Cost::of(write.cost().effect)
        }
        LogCommand::CountDown(due) if due.kind == Kind::Directory => Cost::of(Effect::FreesMany),
        LogCommand::CountDown(_) | LogCommand::Receipts(_) => Cost::of(Effect::Frees),
        LogCommand::V3(proposal) if proposal.may_grow() => proposal.cost(),
        LogCommand::V3(_) if ShortcutBug::DeletesAreFree.is_planted() => Cost::of(Effect::Frees),
        LogCommand::V3(proposal) => {
            proposal.command().map_or(proposal.cost(), |command| command.cost(&mut |_| None))
        }
        _ => Cost::of(Effect::Adds),
    }
}

/// The cost of each command in these entries. At most one counts as unblocking a compaction.
fn costs_of(entries: &[Entry], unblocks: impl Fn(&mvcc::Proposal) -> bool) -> Vec<Cost> {
    let (mut costs, mut has_unblocked) = (Vec::new(), false);
    for entry in entries {
        match &entry.payload {
            Payload::Normal(Request::Submit(commands)) => {
                costs.extend(commands.iter().map(|(_, it)| Cost::of(it.command.cost(0).effect)));
            }
            Payload::Normal(Request::Execute(commands)) => {
                costs.extend(commands.iter().map(|command| match command {
                    LogCommand::V3(proposal) if !has_unblocked && unblocks(proposal) => {
                        has_unblocked = true;
                        Cost::of(Effect::Unblocks)
                    }
                    _ => cost_of(command),
                }))
            }
            _ => {}
        }
    }
    costs
}

/// The role of a follower whose acknowledgement the leader does not need for a commit.
const UNNEEDED_FOLLOWER: Role = Role::Follower { is_quorum_full: false, is_committed: true };

fn rejects_entries(account: &ResourceAccount) -> bool {
    account.admit(UNNEEDED_FOLLOWER, Cost::of(Effect::Adds)).is_err()
}

/// Permission to append a command, which may include a part of the reserve.
pub struct Share<'a> {
    _permit: Option<SemaphorePermit<'a>>,
}

/// A leader's resource account, and the full replicas that it needs for a quorum.
pub(crate) struct LeaderCapacity {
    account: ResourceAccount,
    full_quorum: Option<BTreeSet<ReplicaId>>,
}

impl LeaderCapacity {
    fn admit(&self, cost: Cost) -> Result<Source, Shortage> {
        self.account.admit(Role::Leader { is_quorum_full: self.full_quorum.is_some() }, cost)
    }

    fn explain(&self, shortage: Shortage, leader: ReplicaId) -> String {
        match (shortage, &self.full_quorum) {
            (Shortage::Disk, _) => {
                format!("no space is left on the disk of the leader, replica {leader}")
            }
            // Name both, because a probe does not say whether the disk or the memory is full.
            (Shortage::Quorum, Some(full)) => {
                format!("no space is left on the disk of replicas {full:?}, or in their memory")
            }
            _ => format!("no space is left in the memory of the leader, replica {leader}"),
        }
    }
}

impl Replica {
    /// Returns the resource state and the shortage, if this replica leads and rejects new data.
    pub(crate) fn shortage_as_leader(&self) -> Option<(LeaderCapacity, Shortage)> {
        if self.leader() != Some(self.settings.id) {
            return None;
        }
        let room = LeaderCapacity {
            account: self.state.disk().account(),
            full_quorum: self.full_quorum(),
        };
        let shortage = room.admit(Cost::of(Effect::Adds)).err()?;
        Some((room, shortage))
    }

    /// Permits a leader to append a command, or fails with an error that names the full replicas.
    /// The caller holds the returned `Share` until the command is applied.
    ///
    /// A shortage is temporary if stores can free enough garbage, or if the leader can hand over to
    /// a majority with room. The command then waits, but only for half of its remaining time, so
    /// that a rejection still reaches its client.
    pub(crate) async fn share_for(
        &self,
        command: &LogCommand,
        deadline: Instant,
    ) -> Result<Share<'_>, RequestError> {
        let mut waits_until = None;
        loop {
            let share = self.try_share_for(command, deadline).await;
            match &share {
                Err(RequestError::Overloaded) => {}
                Err(_) if self.has_successor_with_room() => {}
                _ => return share,
            }
            let now = Instant::now();
            let until = *waits_until.get_or_insert(now + (deadline - now) / 2);
            if now >= until {
                return share;
            }
            Box::pin(self.pause(until)).await;
        }
    }

    pub(crate) fn has_successor_with_room(&self) -> bool {
        self.full_quorum().is_none()
            && !self.quorum.reachability.eligible(Instant::now()).is_empty()
    }

    async fn try_share_for(
        &self,
        command: &LogCommand,
        deadline: Instant,
    ) -> Result<Share<'_>, RequestError> {
        let Some((room, shortage)) = self.shortage_as_leader() else {
            return Ok(Share { _permit: None });
        };
        let cost = match command {
            LogCommand::Submit(_, submission) if submission.is_read() => {
                return Ok(Share { _permit: None });
            }
            LogCommand::V3(proposal) if self.unblocks_compaction(proposal) => {
                Cost::of(Effect::Unblocks)
            }
            _ => cost_of(command),
        };
        let share = match room.admit(cost) {
            Ok(_) => Box::pin(self.share_of_reserve(command, cost, deadline)).await,
            Err(_) => None,
        };
        share.ok_or_else(|| match self.ends_by_itself(&room) {
            // The shortage will pass, so report overload: clients retry, and no one is alarmed.
            true => RequestError::Overloaded,
            false => RequestError::Full(room.explain(shortage, self.settings.id)),
        })
    }

    /// Whether this replica is full only of garbage, which its store is about to free.
    pub(crate) fn frees_enough(&self, account: &ResourceAccount) -> bool {
        let afterwards = ResourceAccount { is_disk_full: false, ..*account };
        account.is_disk_full && self.state.disk().frees_enough() && afterwards.shortage().is_none()
    }

    /// Whether the shortage ends once the stores have freed their garbage.
    fn ends_by_itself(&self, room: &LeaderCapacity) -> bool {
        let frees_enough = self.frees_enough(&room.account);
        let Some(mut full) = room.full_quorum.clone() else { return frees_enough };
        if frees_enough {
            full.remove(&self.settings.id);
        }
        let (now, reachability) = (Instant::now(), &self.quorum.reachability);
        self.consensus.with_membership(|it| reachability.has_quorum_after_freeing(now, &full, it))
    }

    /// Takes the disk space that an admitted command needs, if the reserve has that.
    async fn share_of_reserve(
        &self,
        command: &LogCommand,
        cost: Cost,
        deadline: Instant,
    ) -> Option<Share<'_>> {
        let (disk, mut permit) = (self.state.disk(), None);
        let more_bytes = match (cost.effect, command) {
            (Effect::Rewrites, LogCommand::Write(write) | LogCommand::ImplicitWrite(write)) => {
                let bytes = self.refresh_bytes(write);
                let turn = self.refresh_bytes.acquire_many(bytes.min(REFRESH_BYTES.into()) as u32);
                permit = Some(timeout_at(deadline, turn).await.ok()?.ok()?);
                bytes.max(REFRESH_BYTES.into()) + KEPT_FOR_DELETES_BYTES
            }
            (Effect::FreesMany, _) => disk.deletion_bytes(),
            // Other deletes need no extra space: a v3 range takes one row, and is reclaimed later.
            _ => 0,
        };
        let has_space = disk.has_space_for_deletes(command.size_bytes() as u64 + more_bytes);
        has_space.then_some(Share { _permit: permit })
    }

    /// Whether this put must be accepted so that memory can be freed. Keys deleted at the compacted
    /// revision stay until a later revision is compacted, and only a write creates that revision.
    pub fn unblocks_compaction(&self, proposal: &mvcc::Proposal) -> bool {
        let status = self.state.v3_status();
        status.compacted == status.revision
            && status.versions > status.keys
            && proposal.may_grow()
            && proposal.size_bytes() <= MAX_UNBLOCKING_BYTES
            && matches!(proposal.command(), Ok(mvcc::Command::Put(_) | mvcc::Command::Txn(_)))
    }

    /// An upper bound on the bytes that a TTL refresh writes.
    fn refresh_bytes(&self, write: &Write) -> u64 {
        let table_bytes = if write.request_id.is_some() { TABLE_BYTES } else { 0 };
        let bytes = 2 * write.name.len() + write.size_bytes() + table_bytes;
        OVERHEAD_BYTES + bytes as u64 + self.refreshed_bytes(write)
    }

    /// Whether a command belongs in the leader's queue for renewals. A TTL refresh rewrites the
    /// key's value, so refreshing a large value would delay the other renewals.
    pub(crate) fn is_small_renewal(&self, command: &LogCommand) -> bool {
        let is_large = |write| self.refreshed_bytes(write) > Write::MAX_RENEWAL_BYTES as u64;
        command.is_renewal() && !command.as_write().is_some_and(is_large)
    }

    /// The size of the node that a refresh rewrites. It is known only if the node has a TTL.
    pub(crate) fn refreshed_bytes(&self, write: &Write) -> u64 {
        let kind = if write.dir { Kind::Directory } else { Kind::Key };
        let key = Key::try_from(write.name.as_str()).ok();
        key.and_then(|key| self.state.leased_bytes(kind, &key)).unwrap_or(MAX_VALUE_BYTES as u64)
    }

    /// Whether this replica is too full to accept entries that add data, and so may fall behind.
    pub fn rejects_entries(&self) -> bool {
        rejects_entries(&self.state.disk().account())
    }

    /// Whether new data is rejected, because the leader is full or no quorum has room.
    pub fn is_cluster_full(&self) -> bool {
        let full = self.full_members();
        self.leader().is_some_and(|leader| full.contains(&leader))
            || self.full_quorum().is_some()
            || full.contains(&self.settings.id) && self.reaches_no_quorum_with_room()
    }

    fn reaches_no_quorum_with_room(&self) -> bool {
        self.full_quorum_among(|id| self.quorum.reachability.reaches(Instant::now(), id)).is_some()
    }

    /// The resource account, with its memory usage updated since the last periodic measurement.
    pub(crate) fn recounted_account(&self) -> ResourceAccount {
        let mut account = self.state.disk().account();
        let data_memory = self.state.data_memory();
        // Only the periodic measurement counts all memory of leases, so keep its value if higher.
        let lease_bytes = account.memory.data_memory.lease_bytes.max(data_memory.lease_bytes);
        account.memory.data_memory = DataMemory { lease_bytes, ..data_memory };
        account.update_stage();
        account
    }

    /// The account to check a leader's message against. A follower that catches up grows faster
    /// than it is measured, so its memory usage is recounted once memory is low.
    pub(crate) fn account_for(&self, rpc: &AppendRequest) -> ResourceAccount {
        let account = self.state.disk().account();
        let committed = rpc.leader_commit.map(|id| id.index);
        let catches_up = rpc.entries.first().is_some_and(|it| Some(it.log_id.index) <= committed);
        if catches_up && account.stage > Stage::Ample { self.recounted_account() } else { account }
    }

    /// Whether this follower has the disk space and memory to accept the entries of a message.
    /// `ResourceAccount::admit` decides. A full follower accepts more if the leader has no quorum
    /// without it, unless the entries that are already committed (`backlog`) would exhaust its
    /// memory.
    pub(crate) fn has_room_for(&self, rpc: &AppendRequest, account: &ResourceAccount) -> bool {
        // Only a follower that rejects some entries needs to look at them.
        if !rejects_entries(account) {
            return true;
        }
        // Skip the entries that were applied from an earlier, partly accepted copy of this message.
        let applied = self.applied_position().map(|(_, index)| index);
        let first = rpc.entries.partition_point(|entry| Some(entry.log_id.index) <= applied);
        let costs = costs_of(&rpc.entries[first..], |it| self.unblocks_compaction(it));
        let Some(cost) = costs.iter().copied().reduce(|sum, cost| sum + cost) else { return true };
        let disk = self.state.disk();
        // Sum the committed entries' cost to check memory. The store itself limits disk use.
        let committed = rpc.leader_commit.map(|id| id.index);
        let end = rpc.entries.partition_point(|entry| Some(entry.log_id.index) <= committed);
        let backlog = costs_of(&rpc.entries[first..end.max(first)], |_| false);
        let mut backlog = backlog.into_iter().fold(Cost::default(), |sum, cost| sum + cost);
        let last = rpc.entries.last().map(|entry| entry.log_id.index);
        if last >= committed && backlog.history_bytes <= account.step_bytes() {
            // A few missed deletes must not make this follower reject the compaction after them.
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
            Ok(Source::Reserve) if is_quorum_full => {
                !is_planted(self.settings.bug, Bug::FullDisksEndReads) && disk.has_space_for(bytes)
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
        (cost.effect == Effect::Rewrites || now - seen_at >= self.election_timeout())
            && self.reaches_no_quorum_with_room()
    }

    /// Whether this follower has the memory to accept a snapshot of this size.
    pub(crate) fn has_memory_for_snapshot(&self, total_bytes: u64) -> bool {
        self.state.disk().account().takes_snapshot(total_bytes, self.own_snapshot_bytes())
    }

    /// Estimates this replica's snapshot size: the store's size, less the Raft log and overhead.
    fn own_snapshot_bytes(&self) -> u64 {
        /// The store's overhead per row.
        const ROW_BYTES: u64 = 15;
        let overhead_bytes =
            lock(&self.log).sizes.bytes() + self.state.row_count() as u64 * ROW_BYTES;
        self.state.disk_bytes().saturating_sub(overhead_bytes)
    }
}
