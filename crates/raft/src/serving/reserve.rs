//! Which commands may use the reserve of a full disk or memory: those that free space, and
//! renewals.

use disk::MemoryStage;
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout_at};

use crate::machine::command::Command;
use crate::message::Call;
use crate::planted::{Bug, is_planted};
use crate::replica::Replica;
use crate::types::{Entry, Payload, Request};
use kv::v2::{Operation, Write};
use kv::{Key, MAX_VALUE_BYTES, RequestTable, Submission};
use tree::Kind;

/// What the refreshes in flight may write to a full disk together. A larger one goes alone.
pub const REFRESH_BYTES: u32 = 1 << 20;
/// Refreshes leave this much of the reserve to the deletes that can free the disk.
const KEPT_FOR_DELETES_BYTES: u64 = 1 << 20;
/// The largest put that [unblocks a compaction](Replica::unblocks_compaction).
const MAX_UNBLOCKING_BYTES: usize = 16 << 10;
/// What an entry and its rows take besides names and values, roughly.
const OVERHEAD_BYTES: u64 = 256;
/// A write with a request id rewrites its key's table, which may hold two values per request.
const TABLE_BYTES: usize = 2 * RequestTable::MAX_REQUESTS * RequestTable::MAX_VALUE_BYTES;

/// What a command does to the stored data.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    MayGrow,
    /// It rewrites a node. The previous copy is reclaimed later.
    Refreshes,
    /// It removes at most a few rows.
    Deletes,
    /// It may remove every row, and each removal is written before any space is freed.
    DeletesMany,
}

impl Effect {
    fn of(command: &Command) -> Effect {
        match command {
            Command::Submit(_, submission) => Effect::of_submission(submission),
            Command::Write(write) | Command::ImplicitWrite(write) => match write.operation {
                Operation::Delete if write.recursive => Effect::DeletesMany,
                Operation::Delete | Operation::CompareAndDelete(_) => Effect::Deletes,
                _ if write.only_refreshes() => Effect::Refreshes,
                _ => Effect::MayGrow,
            },
            Command::CountDown(due) if due.kind == Kind::Directory => Effect::DeletesMany,
            Command::CountDown(_) | Command::Receipts(_) => Effect::Deletes,
            // A range is deleted with one row, and reclaiming waits for space.
            Command::V3(proposal) if !proposal.may_grow() => Effect::Deletes,
            _ => Effect::MayGrow,
        }
    }

    fn of_submission(submission: &Submission) -> Effect {
        use kv::Command::{CompareAndDelete, Delete, Get};
        match submission.command {
            Get | Delete | CompareAndDelete(_) => Effect::Deletes,
            _ => Effect::MayGrow,
        }
    }

    fn is_in(self, entry: &Entry) -> bool {
        match &entry.payload {
            Payload::Normal(Request::Submit(commands)) => {
                commands.iter().any(|(_, submission)| Effect::of_submission(submission) == self)
            }
            Payload::Normal(Request::Execute(commands)) => {
                commands.iter().any(|command| Effect::of(command) == self)
            }
            _ => false,
        }
    }
}

/// Permission to write to the reserve.
pub struct Share<'a> {
    _permit: Option<SemaphorePermit<'a>>,
}

impl Replica {
    /// Lets a leader append a command although its disk or those of a quorum are full, or returns
    /// `None`. The caller holds the share until the command is applied.
    pub(crate) async fn share_of_reserve(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> Option<Share<'_>> {
        let (disk, mut permit) = (self.state.disk(), None);
        let more_bytes = match (Effect::of(command), command) {
            (Effect::Refreshes, Command::Write(write) | Command::ImplicitWrite(write)) => {
                let bytes = self.refresh_bytes(write);
                let turn = self.refresh_bytes.acquire_many(bytes.min(REFRESH_BYTES.into()) as u32);
                permit = Some(timeout_at(deadline, turn).await.ok()?.ok()?);
                bytes.max(REFRESH_BYTES.into()) + KEPT_FOR_DELETES_BYTES
            }
            (Effect::MayGrow, Command::V3(proposal))
                if !disk.is_full() && self.unblocks_compaction(proposal) =>
            {
                0
            }
            (Effect::MayGrow | Effect::Refreshes, _) => return None,
            (Effect::Deletes, _) => 0,
            (Effect::DeletesMany, _) => disk.deletion_bytes(),
        };
        let has_space = disk.has_space_for_deletes(command.size_bytes() as u64 + more_bytes);
        has_space.then_some(Share { _permit: permit })
    }

    /// Whether a put is needed to free memory. The keys that were deleted at the compacted revision
    /// stay until a later revision is compacted, so a full cluster takes a small put to get one.
    #[doc(hidden)]
    pub fn unblocks_compaction(&self, proposal: &mvcc::Proposal) -> bool {
        let status = self.state.v3_status();
        status.compacted == status.revision
            && status.versions > status.keys
            && proposal.size_bytes() <= MAX_UNBLOCKING_BYTES
            && matches!(proposal.command(), Ok(mvcc::Command::Put(_) | mvcc::Command::Txn(_)))
    }

    /// What a refresh writes at most.
    fn refresh_bytes(&self, write: &Write) -> u64 {
        let table_bytes = if write.request_id.is_some() { TABLE_BYTES } else { 0 };
        let bytes = 2 * write.name.len() + write.size_bytes() + table_bytes;
        OVERHEAD_BYTES + bytes as u64 + self.refreshed_bytes(write)
    }

    /// Whether a command belongs in the leader's queue for renewals. A refresh rewrites its value,
    /// so one of a large value would hold the others up.
    pub(super) fn is_small_renewal(&self, command: &Command) -> bool {
        let is_large = |write| self.refreshed_bytes(write) > Write::MAX_RENEWAL_BYTES as u64;
        command.is_renewal() && !command.as_write().is_some_and(is_large)
    }

    /// The size of the node that a refresh rewrites. It is known only if the node has a TTL.
    pub(super) fn refreshed_bytes(&self, write: &Write) -> u64 {
        let kind = if write.dir { Kind::Directory } else { Kind::Key };
        let key = Key::try_from(write.name.as_str()).ok();
        key.and_then(|key| self.state.leased_bytes(kind, &key)).unwrap_or(MAX_VALUE_BYTES as u64)
    }

    /// Whether this replica falls behind if the others go on adding data.
    #[doc(hidden)]
    pub fn rejects_entries(&self) -> bool {
        self.state.is_disk_full() || self.state.disk().memory().stage() == MemoryStage::Exhausted
    }

    /// Whether a follower has the memory for a call. It goes on for one stage longer than a leader,
    /// because a follower that falls behind also misses the deletes that would free its memory.
    pub(super) fn has_memory_for(&self, call: &Call) -> bool {
        if self.state.disk().memory().stage() < MemoryStage::Exhausted {
            return true;
        }
        match call {
            Call::Append(rpc) if rpc.entries.iter().any(|entry| Effect::MayGrow.is_in(entry)) => {
                // The few uncommitted entries would otherwise block every delete after them.
                let last = rpc.entries.last().map(|entry| entry.log_id.index);
                last > rpc.leader_commit.map(|id| id.index) && self.full_quorum().is_some()
            }
            // A clearly smaller state is the way back for a replica that has fallen behind.
            Call::Snapshot(chunk) => chunk.total_bytes < self.state_sizes().1 / 4 * 3,
            _ => true,
        }
    }

    /// Whether a follower whose disk is full takes entries.
    ///
    /// A new leader serves reads only after it has committed what its predecessors left (§8). So
    /// if no quorum has space, entries that add data are taken too. They are few, since no leader
    /// appends more of them.
    pub(crate) fn reserve_takes(&self, entries: &[Entry]) -> bool {
        let has = |effect: Effect| entries.iter().any(|entry| effect.is_in(entry));
        let disk = self.state.disk();
        let bytes = if has(Effect::DeletesMany) { disk.deletion_bytes() } else { 0 };
        match self.full_quorum() {
            Some(_) if is_planted(self.settings.bug, Bug::FullDisksEndReads) => false,
            Some(_) => disk.has_space_for(bytes),
            None => {
                !has(Effect::MayGrow)
                    && !has(Effect::Refreshes)
                    && disk.has_space_for_deletes(bytes)
            }
        }
    }
}
