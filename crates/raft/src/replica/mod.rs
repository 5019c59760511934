//! The `Replica` handle, and the state that all parts of a replica share.

pub(crate) mod startup;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use identity::ReplicaId;
use kv::RequestError;
use os::{Throttle, lock};
use tokio::time::{Instant, sleep};

use crate::bootstrap::discovery::Discovery;
use crate::consensus::Consensus;
use crate::leadership::failover::Failover;
use crate::leadership::leader_contact::LeaderContact;
use crate::leadership::placement::transfers::Placement;
use crate::membership::participation::Participation;
use crate::repair::state::Repair;
use crate::serving::token_uses::TokenUses;
use crate::settings::Settings;
use crate::state_machine::state::State;
use crate::storage::compaction::Retention;
use crate::storage::incoming::Incoming;
use crate::storage::job::Jobs;
use crate::storage::log::SharedLog;
use crate::storage::snapshot::Blocking;
use crate::support::watch;
use crate::transport::connections::Connection;
use crate::transport::peers::{End, OwnPeers};
use crate::transport::reachability::{Contact, QuorumCheck};
use crate::transport::thrifty::Thrifty;
use crate::types::Metrics;
use crate::types::generations::ReplicaGenerations;
use crate::write::queues::Queues;

/// A replica. Clones are handles to the same one.
#[derive(Clone, derive_more::Deref)]
#[deref(forward)]
pub struct Replica(pub(super) Arc<Inner>);

/// The state that all handles of a replica share.
///
/// Mutable state lives in components with private fields, such as [`Repair`]. A new feature should
/// extend one of them instead of adding a lock here.
pub struct Inner {
    pub(super) settings: Settings,
    pub(super) started: Instant,
    pub(super) blocking: Blocking,
    pub(super) consensus: Consensus,
    pub(super) state: State,
    pub(super) log: SharedLog,
    /// The index of the entry that was appended last, durable or not.
    pub(super) appended: watch::Sender<Option<u64>>,
    pub(super) jobs: Jobs,
    pub(super) incoming: Incoming,
    pub(super) retention: Arc<Retention>,
    pub(super) peers: OwnPeers,
    pub(super) quorum: Arc<QuorumCheck>,
    pub(super) thrifty: Arc<Thrifty>,
    pub(super) queues: Queues,
    pub(super) leader_contact: Arc<LeaderContact>,
    pub(super) participation: Arc<Participation>,
    pub(super) discovery: Discovery,
    pub(super) repair: Repair,
    pub(super) failover: Failover,
    pub(super) placement: Placement,
    /// The remaining bytes that TTL refreshes may write to a full disk.
    pub(super) refresh_bytes: tokio::sync::Semaphore,
    /// The last commit index that this follower saw while out of space, and when it first saw it.
    pub(super) commit_seen: std::sync::Mutex<Option<(Option<u64>, tokio::time::Instant)>>,
    /// Held during a membership change, so that only one runs at a time.
    pub(super) changing: tokio::sync::Mutex<()>,
    pub(super) token_uses: TokenUses,
    pub(super) warnings: Warnings,
}

/// Limits the rate of each recurring warning.
#[derive(Default)]
pub struct Warnings {
    pub other_cluster: Throttle,
    pub snapshot: Throttle,
    pub full_disk: Throttle,
}

impl Replica {
    /// The applied state of this replica.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// The leader, as far as this replica knows. It is `None` until this replica participates, and
    /// on a leader that has lost its quorum.
    pub fn leader(&self) -> Option<ReplicaId> {
        let elected = self.consensus.elected().filter(|_| self.takes_part());
        elected.filter(|leader| *leader != self.settings.id || !self.quorum.is_lost())
    }

    /// A copy of openraft's metrics.
    pub fn metrics(&self) -> Metrics {
        self.consensus.metrics()
    }

    /// The current term. Unlike [`Replica::metrics`], it is cheap enough for every response.
    pub fn term(&self) -> u64 {
        self.consensus.term()
    }

    /// Whether the Raft log names other members. The applied state may lag after a restart.
    pub async fn has_other_members(&self) -> bool {
        self.consensus.effective_membership().await.is_ok_and(|it| it.nodes().count() > 1)
    }

    /// Records an incoming connection until the result is dropped, to detect a dead leader early.
    pub fn note_connection(&self, from: ReplicaId) -> Connection {
        self.failover.note_connection(from)
    }

    /// How well each other voter responds to probes.
    pub fn contacts(&self) -> BTreeMap<ReplicaId, Contact> {
        let mut contacts = self.quorum.reachability.contacts(Instant::now());
        let members = self.state.members();
        contacts.retain(|id, _| members.membership.voter_ids().any(|voter| voter == *id));
        contacts
    }

    /// The received and the total bytes of the snapshot that is being received, if there is one.
    pub fn snapshot_progress(&self) -> Option<(u64, u64)> {
        Some(self.incoming.progress()).filter(|(_, total_bytes)| *total_bytes > 0)
    }

    /// The number of leader changes that this replica has seen, counting the first leader.
    pub fn leader_changes(&self) -> u64 {
        self.quorum.leader_changes.load(Ordering::Relaxed)
    }

    /// The generations (versions that expose stale copies) of this store and of the other members'.
    pub fn generations(&self) -> ReplicaGenerations {
        lock(&self.log).generations.clone()
    }

    /// Waits until this replica stops on its own, and returns the reason.
    pub async fn ended(&self) -> End {
        let mut ended = self.peers.ended();
        let end = ended.wait_for(Option::is_some).await;
        // The wait cannot fail, because the replica owns the sender.
        end.ok().and_then(|end| end.clone()).unwrap_or(End::Removed)
    }

    /// Whether a quorum has confirmed that this replica's data is current. Only then does it vote,
    /// acknowledge entries and serve clients.
    pub fn takes_part(&self) -> bool {
        self.peers.is_confirmed()
    }

    /// Waits until the replica participates.
    pub(super) async fn wait_until_confirmed(&self, deadline: Instant) -> Result<(), RequestError> {
        while !self.takes_part() {
            if Instant::now() >= deadline {
                return Err(RequestError::Failed(self.participation.reason()));
            }
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }
}
