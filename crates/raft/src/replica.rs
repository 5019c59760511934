//! What the parts of a replica share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::{Instant, sleep};

use super::consensus::Consensus;
use super::machine::state::State;
use super::membership::condition::Repair;
use super::membership::generations::ReplicaGenerations;
use super::membership::observations::{Callers, Digests, Leaving, Vetting};
use super::membership::turns::{Scrubs, Turn};
use super::serving::lingering::Lingering;
use super::serving::preferences::Preferences;
use super::serving::writes::WaitingWrite;
use super::settings::{Options, Settings};
use super::storage::compaction::Retention;
use super::storage::incoming::Incoming;
use super::storage::job::Jobs;
use super::storage::log::SharedLog;
use super::storage::snapshot::Blocking;
use super::support::lock::lock;
use super::support::throttle::Throttle;
use super::support::watch;
use super::transport::connections::Connections;
use super::transport::peers::{End, OwnPeers};
use super::transport::reachability::{Contact, QuorumCheck};
use super::transport::thrifty::Thrifty;
use super::types::{Metrics, StoredMembership, Vote};
use identity::ReplicaId;
use kv::{LogPosition, Refusal};

/// A replica. Clones are handles to the same one.
pub struct Replica(pub(super) Arc<Inner>);

impl Clone for Replica {
    fn clone(&self) -> Self {
        Replica(self.0.clone())
    }
}

impl std::ops::Deref for Replica {
    type Target = Inner;

    fn deref(&self) -> &Inner {
        &self.0
    }
}

/// Where a read waits for the index that must have been applied.
pub type WaitingRead = oneshot::Sender<Result<LogPosition, Refusal>>;

/// What the handles of a replica share.
pub struct Inner {
    pub(super) settings: Settings,
    pub(super) options: Options,
    pub(super) blocking: Blocking,
    pub(super) repair: Mutex<Repair>,
    pub(super) callers: Mutex<Callers>,
    pub(super) vetting: Mutex<Vetting>,
    pub(super) leaving: Mutex<Leaving>,
    pub(super) turn: Mutex<Turn>,
    pub(super) scrubs: Mutex<Scrubs>,
    pub(super) scrub_due: Notify,
    pub(super) digests: Mutex<Digests>,
    pub(super) started: Instant,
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
    pub(super) reads: mpsc::UnboundedSender<WaitingRead>,
    pub(super) writes: mpsc::UnboundedSender<WaitingWrite>,
    /// Renewals have entries of their own, so that they do not wait behind other writes.
    pub(super) renewals: mpsc::UnboundedSender<WaitingWrite>,
    pub(super) lingering: Mutex<Lingering>,
    /// Shared by the entries in flight. A transfer of leadership takes it to wait for them.
    pub(super) appending: tokio::sync::RwLock<()>,
    pub(super) preferences: Mutex<Preferences>,
    pub(super) connections: Arc<Connections>,
    /// The leader whose lease it has ended. openraft does not renew that lease again.
    pub(super) released_lease: Mutex<Option<Vote>>,
    /// When it last granted a pre-vote.
    pub(super) pre_voted_at: Mutex<Option<Instant>>,
    /// What further refreshes may write to a full disk.
    pub(super) refresh_bytes: tokio::sync::Semaphore,
    /// Held while members change: one change at a time.
    pub(super) changing: tokio::sync::Mutex<()>,
    /// When a leader showed last that it lives, as far as this replica knows.
    pub(super) led_at: Mutex<Instant>,
    /// A leader's vote, and the index up to which its log is durable here and was acknowledged.
    pub(super) acknowledged: Mutex<Option<(Vote, Option<u64>)>>,
    /// The newest members that others have told, until it takes part.
    pub(super) heard: Mutex<StoredMembership>,
    pub(super) has_caught_up: AtomicBool,
    /// Why it takes no part yet.
    pub(super) why_it_waits: Mutex<String>,
    pub(super) told_why_it_waits: Throttle,
    pub(super) told_of_stranger: Throttle,
    pub(super) told_of_snapshot: Throttle,
    pub(super) told_of_full: Throttle,
}

impl Replica {
    /// The applied state of this replica.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Who leads, as far as this replica knows; not itself when no quorum hears it,
    /// and nobody until it takes part.
    pub fn leader(&self) -> Option<ReplicaId> {
        let elected = self.consensus.elected().filter(|_| self.takes_part());
        elected.filter(|leader| *leader != self.settings.id || !self.quorum.is_lost())
    }

    /// What openraft tells of itself.
    pub fn metrics(&self) -> Metrics {
        self.consensus.metrics()
    }

    /// The current term. Unlike [`Replica::metrics`], it is cheap enough for every response.
    pub fn term(&self) -> u64 {
        self.consensus.term()
    }

    /// Whether its Raft log names other members. After a restart, the applied state may not yet.
    #[doc(hidden)]
    pub async fn has_other_members(&self) -> bool {
        self.consensus.effective_membership().await.is_ok_and(|it| it.nodes().count() > 1)
    }

    /// How each of the other voters answers.
    pub fn contacts(&self) -> BTreeMap<ReplicaId, Contact> {
        let mut contacts = self.quorum.reachability.contacts(Instant::now());
        let members = self.state.members();
        contacts.retain(|id, _| members.membership.voter_ids().any(|voter| voter == *id));
        contacts
    }

    /// The bytes that have arrived of a snapshot, and its length, while one is being received.
    #[doc(hidden)]
    pub fn snapshot_progress(&self) -> Option<(u64, u64)> {
        Some(self.incoming.progress()).filter(|(_, total_bytes)| *total_bytes > 0)
    }

    /// How often this replica has seen another leader, the first one included.
    pub fn leader_changes(&self) -> u64 {
        self.quorum.leader_changes.load(Ordering::Relaxed)
    }

    /// What its store knows of generations.
    pub fn generations(&self) -> ReplicaGenerations {
        lock(&self.log).generations.clone()
    }

    /// Waits until this replica can go on no more, by itself.
    pub async fn ended(&self) -> End {
        let mut ended = self.peers.ended();
        let end = ended.wait_for(Option::is_some).await;
        // The sender lives as long as the replica.
        end.ok().and_then(|end| end.clone()).unwrap_or(End::Removed)
    }

    /// Whether enough of the others know this replica to have all its data, so that
    /// it votes, acknowledges and serves.
    pub fn takes_part(&self) -> bool {
        self.peers.is_confirmed()
    }

    /// Waits until the replica takes part.
    pub(super) async fn wait_until_confirmed(&self, deadline: Instant) -> Result<(), Refusal> {
        while !self.takes_part() {
            if Instant::now() >= deadline {
                return Err(Refusal::Failed(lock(&self.why_it_waits).clone()));
            }
            sleep(Duration::from_millis(20)).await;
        }
        Ok(())
    }

    /// The replica takes no part yet: clients hear why, and people at times.
    pub(super) fn tell_why_it_waits(&self, why: String) {
        if self.told_why_it_waits.is_due(&why) {
            log::warn!("replica {}: {why}", self.settings.id);
        }
        *lock(&self.why_it_waits) = why;
    }
}
