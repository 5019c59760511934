//! What a replica reports about itself and its cluster. Most methods delegate to one of its parts.
//!
//! A replica *participates* (`takes_part`) once a quorum has confirmed that its store is current. A
//! replica whose store may have lost data is *fenced*: it must not vote until it is repaired. A
//! *nonce* is a store's random ID, a *profile* is a member's name and client URLs, and the *feature
//! level* says which data formats and messages the cluster may use.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use identity::{FeatureLevel, ReplicaId, is_planted};
use tokio::time::Instant;

use super::Replica;
use crate::condition::Remedy;
use crate::condition::cause::Cause;
use crate::message::Identity;
use crate::reads::progress::Lag;
use crate::state_machine::state::State;
use crate::transport::connections::Connection;
use crate::transport::lag::ReplicationLag;
use crate::transport::peers::End;
use crate::transport::reachability::Contact;
use crate::types::Metrics;
use crate::types::admission::Admission;
use crate::types::generations::ReplicaGenerations;
use crate::types::reports::DistrustReason;
use crate::write::single_member;

impl Replica {
    /// The applied state of this replica.
    pub fn state(&self) -> &State {
        &self.core.state
    }

    /// Whether the Raft log names other members. The applied state may lag after a restart.
    pub async fn has_other_members(&self) -> bool {
        self.core.consensus.effective_membership().await.is_ok_and(|it| it.nodes().count() > 1)
    }

    /// Records an incoming connection until the result is dropped, to detect a dead leader early.
    pub fn note_connection(&self, from: ReplicaId) -> Connection {
        self.failover.note_connection(from)
    }

    /// The received and the total bytes of the snapshot that is being received, if there is one.
    pub fn snapshot_progress(&self) -> Option<(u64, u64)> {
        Some(self.incoming.progress()).filter(|(_, total_bytes)| *total_bytes > 0)
    }

    /// The number of leader changes that this replica has seen, counting the first leader.
    pub fn leader_changes(&self) -> u64 {
        self.core.quorum.leader_changes.load(Ordering::Relaxed)
    }

    /// Waits until this replica stops on its own, and returns the reason.
    pub async fn ended(&self) -> End {
        let mut ended = self.core.peers.ended();
        let end = ended.wait_for(Option::is_some).await;
        // The wait cannot fail, because the replica owns the sender.
        end.ok().and_then(|end| end.clone()).unwrap_or(End::Removed)
    }

    /// The longest that a follower waits before it starts an election.
    pub fn election_timeout(&self) -> Duration {
        self.core.settings.election.max
    }

    /// The voters that respond but cannot help a quorum, as during a repair.
    pub fn unfit_members(&self) -> BTreeSet<ReplicaId> {
        let members = self.core.state.members();
        let mut unfit =
            self.core.quorum.reachability.unfit(Instant::now(), members.membership.membership());
        unfit.extend(self.trust.doubt().map(|_| self.core.id));
        unfit
    }

    /// Whether this replica is a member and has been up to date once since it started. Until then
    /// its state may be empty or belong to another cluster, so it must not serve stale reads.
    pub fn has_caught_up(&self) -> bool {
        self.core.participation.has_caught_up()
            && !self.core.state.is_being_replaced()
            && self.core.state.members().url(self.core.id).is_some()
    }

    /// Why this member, although caught up, cannot yet help the quorum survive another's failure.
    pub fn why_not_ready(&self) -> Option<&'static str> {
        let (id, members) = (self.core.id, self.core.state.members());
        let membership = members.membership.membership();
        let stays_learner =
            membership.get_node(&id).is_some_and(|it| it.admission() == Admission::Learner);
        // Require a vote in both sets of a joint membership: each set needs its own majority.
        let votes = membership.get_joint_config().iter().all(|voters| voters.contains(&id));
        let is_promoted = membership.voter_ids().any(|voter| voter == id);
        if self.trust.doubt().is_some() {
            Some("its store is being repaired")
        } else if votes || stays_learner && !is_promoted || is_planted!(IsReadyBeforeVoting) {
            None
        } else {
            Some("it is not a voter yet")
        }
    }

    /// The leader, if this replica participates and knows of one.
    pub fn leader(&self) -> Option<ReplicaId> {
        self.core.leader()
    }

    /// A copy of openraft's metrics.
    pub fn metrics(&self) -> Metrics {
        self.core.metrics()
    }

    /// The current term.
    pub fn term(&self) -> u64 {
        self.core.term()
    }

    /// The generations (versions that expose stale copies) of this store and of the other members'.
    pub fn generations(&self) -> ReplicaGenerations {
        self.core.generations()
    }

    /// Whether a quorum has confirmed that this replica's data is current.
    pub fn takes_part(&self) -> bool {
        self.core.takes_part()
    }

    /// How well each other voter responds to probes.
    pub fn contacts(&self) -> BTreeMap<ReplicaId, Contact> {
        self.core.contacts()
    }

    /// Whether this replica leads or has recently heard from a leader.
    pub fn hears_leader(&self) -> bool {
        self.core.hears_leader()
    }

    /// The peer URL of each other voter, and its round-trip time if probes have measured that.
    pub fn other_voters(&self) -> Vec<(String, Duration)> {
        self.discovery.other_voters()
    }

    /// Asks the other voters which cluster they belong to.
    pub async fn identify_voters(&self) -> Vec<(String, Option<Identity>)> {
        self.discovery.identify_voters().await
    }

    /// The members known to be out of disk space or memory, including this one.
    pub fn full_members(&self) -> BTreeSet<ReplicaId> {
        self.capacity.full_members()
    }

    /// Whether this replica is too full to accept entries that add data, and so may fall behind.
    pub fn rejects_entries(&self) -> bool {
        self.capacity.rejects_entries()
    }

    /// Whether new data is rejected, because the leader is full or no quorum has room.
    pub fn is_cluster_full(&self) -> bool {
        self.capacity.is_cluster_full()
    }

    /// Each member's lag, including that of this leader's disk.
    pub fn replication_lags(&self) -> BTreeMap<ReplicaId, ReplicationLag> {
        self.quorum_monitor.replication_lags()
    }

    /// The feature level at which the cluster was bootstrapped, if the applied state is below it.
    pub fn level_due(&self) -> Option<FeatureLevel> {
        self.publisher.level_due()
    }

    /// Whether the applied membership has this replica's current nonce and profile.
    pub fn is_published(&self) -> bool {
        self.publisher.is_published()
    }

    /// Whether its cluster has the feature level for repairs and comparisons.
    pub fn has_repair_level(&self) -> bool {
        self.trust.has_repair_level()
    }

    /// Why this replica's store is distrusted, if it is, and what it waits for while it is fenced.
    pub fn doubt(&self) -> Option<(DistrustReason, Option<String>)> {
        self.trust.explained_doubt()
    }

    /// Why the replica has ended with a rejection, and what the process must do.
    pub fn rejection(&self) -> Option<(Cause, Option<Remedy>)> {
        self.trust.rejection()
    }

    /// Whether this member rejects writes because it is alone while its settings list others.
    pub fn is_wrongly_alone(&self) -> bool {
        single_member::is_wrongly_alone(&self.core)
    }

    /// Checks that this replica keeps up, at the cost of one read index request.
    pub fn check_progress(&self) -> LocalBoxFuture<'_, Result<(), Lag>> {
        self.reads.check_progress()
    }

    /// Whether this replica takes no entries, while a quorum of the others has recently said that
    /// it can serve.
    pub fn is_left_behind(&self) -> bool {
        self.capacity.is_left_behind()
    }

    /// Whether this replica should reject all clients, because its data directory is gone and a
    /// quorum of the others can serve.
    pub fn turns_clients_away(&self) -> bool {
        self.capacity.turns_clients_away()
    }
}
