//! Connects an embedded acceptor's store to self-repair, in which a proposer has a corrupt store
//! wiped and refilled (see [the protocol](caspaxos::repair)).
//!
//! If the store is corrupt, `CorruptStore` replies in its place until a proposer orders a wipe.
//! Otherwise `MonitoredStore` wraps the store. It rejects calls that would create a second cluster,
//! keeps `repair.json` current, and reports suspected corruption and a lack of space in its status
//! replies.
//!
//! `repair.json` is the *repair record*: a file outside the store that remembers the acceptor's
//! cluster, and how far a repair has come. A *nonce* is a random number that identifies a store.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Instant;

use acceptor_store::{AcceptorStore, EmbeddedStore, SafetyCopyStore, StoreError};
use caspaxos::acceptor::bootstrap_guard::BootstrapGuard;
use caspaxos::repair::readiness::counts_in;
use caspaxos::repair::retirement::Space;
use caspaxos::repair::{SUSPECT, substitute, whole_in};
use caspaxos::{AcceptorStatus, Call, Epoch, Reply};
use identity::Nonce;
use identity::bootstrap_evidence::BootstrapObstacle;
use identity::start::Response;
use service::RepeatedWarning;
use service::node::context::Context;

use super::repair::Repair;
use super::safety_copies::SafetyCopies;
use crate::actors::StoreProblems;
use crate::operations::scrub::is_suspect;

/// A placeholder for a corrupt store. A proposer's request to wipe it restarts the process.
pub struct CorruptStore(pub Repair, pub Nonce);

impl AcceptorStore for CorruptStore {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        let held = self.0.record().cluster;
        // `substitute` returns `None` only for a valid request to wipe the store.
        let reply = |call| {
            substitute(held, self.1, call)
                .unwrap_or_else(|| self.0.restart_after(Response::QuorumConfirmed(None)))
        };
        Ok(calls.iter().map(reply).collect())
    }
}

/// Wraps an intact store. It keeps `repair.json` current, and records in `problems` the cluster in
/// which the acceptor counts towards quorums.
pub struct MonitoredStore {
    context: Arc<Context>,
    store: SafetyCopyStore<EmbeddedStore, SafetyCopies>,
    repair: Option<Repair>,
    /// The epoch of the acceptor configuration for which `repair.json` was last updated.
    recorded: Option<Epoch>,
    guard: Option<BootstrapGuard>,
    started: Instant,
    warning: RepeatedWarning,
    problems: Arc<StoreProblems>,
}

impl MonitoredStore {
    pub fn new(
        context: Arc<Context>,
        store: SafetyCopyStore<EmbeddedStore, SafetyCopies>,
        repair: Option<Repair>,
        guard: Option<BootstrapGuard>,
        problems: Arc<StoreProblems>,
    ) -> MonitoredStore {
        let (recorded, warning) = Default::default();
        MonitoredStore {
            context,
            store,
            repair,
            recorded,
            guard,
            started: Instant::now(),
            warning,
            problems,
        }
    }

    /// Returns the indexes of the calls that would bootstrap or serve a second cluster.
    fn rejected(&mut self, calls: &[Call]) -> Vec<usize> {
        let Some(guard) = &mut self.guard else { return Vec::new() };
        let (now, own) = (self.started.elapsed(), self.store.inner().membership());
        let is_rejected = |at: &usize| {
            let obstacle = guard.check(now, own, &calls[*at]);
            if let Some(BootstrapObstacle::Member(cluster)) = obstacle {
                self.warning.say(&format_args!(
                    "cluster {cluster} calls this acceptor as its member, so it serves no new \
                     cluster; start it on an empty data directory and have that cluster repair or \
                     replace it, or stop that cluster and restart this node"
                ));
            }
            obstacle.is_some()
        };
        (0..calls.len()).filter(is_rejected).collect()
    }

    /// Reports whether tombstones threaten the node's memory or disk. A tombstone takes about as
    /// much memory as disk space.
    fn note_space(&self, status: &mut AcceptorStatus) {
        let account = self.context.accountant.account();
        let (tombstone_bytes, disk) = (account.tombstone_bytes(), account.disk);
        let on_disk = disk.limit_bytes.map(|limit_bytes| {
            (limit_bytes, limit_bytes.saturating_sub(disk.others_bytes + disk.live_bytes))
        });
        let in_memory = account.memory.available_bytes().zip(account.memory_room_bytes());
        for (limit_bytes, free_bytes) in in_memory.into_iter().chain(on_disk) {
            status.note_space(Space { limit_bytes, tombstone_bytes, free_bytes });
        }
    }

    /// Updates the repair record once per epoch, if the acceptor serves and no repair is running.
    fn record(&mut self) -> Option<()> {
        let (repair, membership) = (self.repair.as_ref()?, self.store.inner().membership());
        let epoch = membership.fence.configuration.as_ref()?.epoch;
        let (cluster, members) = (Some(epoch) != self.recorded).then(|| whole_in(membership))??;
        let repair = repair.clone();
        // Update the record on another thread: it may delete an old store, which would delay calls.
        let note = move || repair.note_whole(cluster, members, false);
        self.recorded = std::thread::Builder::new().spawn(note).ok().map(|_| epoch);
        Some(())
    }
}

impl AcceptorStore for MonitoredStore {
    fn serve(&mut self, calls: &[Call]) -> Result<Vec<Reply>, StoreError> {
        let (rejected, mut served) = (self.rejected(calls), Cow::Borrowed(calls));
        rejected.iter().rev().for_each(|at| drop(served.to_mut().remove(*at)));
        let mut replies = self.store.serve(&served)?;
        rejected.iter().for_each(|at| replies.insert(*at, Reply::NotAMember));
        self.problems.set_counts_in(counts_in(self.store.inner().membership()));
        self.record();
        for reply in &mut replies {
            let Reply::Status(status) = reply else { continue };
            self.note_space(status);
            if self.repair.is_some() && is_suspect(&self.context) {
                // A marker key in `known` tells proposers that a scrub (a check of the whole store)
                // is running or has found corruption.
                status.known.insert(SUSPECT.into(), Default::default());
            }
        }
        Ok(replies)
    }

    fn why_full(&self) -> String {
        self.store.why_full()
    }
}
