//! Which commands a leader appends while it, or the quorum that it needs, is short of space.
//!
//! The leader calls `share_for` before it appends a client's command. A *full* replica is out of
//! disk space or memory, but keeps a *reserve* of disk space for deletes and *refreshes*. A refresh
//! restarts the TTL of a v2 key or directory (a *node*) by writing it again.

use std::collections::BTreeSet;

use health::capacity::{Cost, Effect, ResourceAccount, Role, Shortage, Source};
use identity::ReplicaId;
use kv::tree::Kind;
use kv::v2::Write;
use kv::{Key, MAX_VALUE_BYTES, RequestError, RequestTable};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout_at};

use super::cost::cost_of;
use super::{Capacity, REFRESH_BYTES};
use crate::types::command::LogCommand;

/// Refreshes leave this much of the reserve to the deletes that can free the disk.
const KEPT_FOR_DELETES_BYTES: u64 = 1 << 20;
/// The approximate size of an entry and its rows, excluding names and values.
const OVERHEAD_BYTES: u64 = 256;
/// A write with a request ID rewrites its key's request table (the recent requests, kept to detect
/// retries), which holds up to two values per request.
const TABLE_BYTES: usize = 2 * RequestTable::MAX_REQUESTS * RequestTable::MAX_VALUE_BYTES;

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

impl Capacity {
    /// Returns the resource state and the shortage, if this replica leads and rejects new data.
    pub(crate) fn shortage_as_leader(&self) -> Option<(LeaderCapacity, Shortage)> {
        if !self.core.leads() {
            return None;
        }
        let room = LeaderCapacity {
            account: self.core.state.disk().account(),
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
            Box::pin(self.core.pause(until)).await;
        }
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
            false => RequestError::Full(room.explain(shortage, self.core.id)),
        })
    }

    /// Whether the shortage ends once the stores have freed their garbage.
    fn ends_by_itself(&self, room: &LeaderCapacity) -> bool {
        let frees_enough = self.frees_enough(&room.account);
        let Some(mut full) = room.full_quorum.clone() else { return frees_enough };
        if frees_enough {
            full.remove(&self.core.id);
        }
        let (now, reachability) = (Instant::now(), &self.core.quorum.reachability);
        self.core
            .consensus
            .with_membership(|it| reachability.has_quorum_after_freeing(now, &full, it))
    }

    /// Takes the disk space that an admitted command needs, if the reserve has that.
    async fn share_of_reserve(
        &self,
        command: &LogCommand,
        cost: Cost,
        deadline: Instant,
    ) -> Option<Share<'_>> {
        let (disk, mut permit) = (self.core.state.disk(), None);
        let more_bytes = match (cost.effect, command) {
            (Effect::Rewrites, LogCommand::Write(write) | LogCommand::ImplicitWrite(write)) => {
                let bytes = self.refresh_bytes(write);
                let turn = self.refresh_budget.acquire_many(bytes.min(REFRESH_BYTES.into()) as u32);
                permit = Some(timeout_at(deadline, turn).await.ok()?.ok()?);
                // Require room for all refreshes in flight. The semaphore limits them to
                // `REFRESH_BYTES` in total, or to a single larger one.
                bytes.max(REFRESH_BYTES.into()) + KEPT_FOR_DELETES_BYTES
            }
            (Effect::FreesMany, _) => disk.deletion_bytes(),
            // Other deletes need no extra space: a v3 range takes one row, and is reclaimed later.
            _ => 0,
        };
        let has_space = disk.has_space_for_deletes(command.size_bytes() as u64 + more_bytes);
        has_space.then_some(Share { _permit: permit })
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
    fn refreshed_bytes(&self, write: &Write) -> u64 {
        let kind = if write.dir { Kind::Directory } else { Kind::Key };
        let key = Key::try_from(write.name.as_str()).ok();
        key.and_then(|key| self.core.state.leased_bytes(kind, &key))
            .unwrap_or(MAX_VALUE_BYTES as u64)
    }
}
