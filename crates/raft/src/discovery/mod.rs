//! What a replica learns from its peers about its cluster, its members and their stores.
//!
//! [`Discovery`] asks the peers which cluster they belong to, and responds when they ask.
//! `seeds.rs` chooses whom a replica without data asks, and `members.rs` finds the newest
//! membership. [`reports`] collects the members' descriptions of their stores, on which repairs
//! rest.
//!
//! A *nonce* is the random number that identifies a member's store. A cluster's ID is derived from
//! the nonces of its initial members (`founders`), and from their member list as encoded at a
//! *feature level* (data format version).
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

pub mod knowledge;
mod members;
pub mod reports;
mod seeds;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use identity::bootstrap_evidence::Observation;
use identity::{
    ClusterId, ClusterIdBuilder, FeatureLevel, Nonce, ReplicaId, RestoreMark, is_planted,
};
use os::lock;
use storage::encode_at;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

use self::knowledge::{MAX_ASKED, PeerKnowledge};
use crate::core::Core;
use crate::message::{Call, Identity, Lane, Reply};
use crate::trust::Trust;
use crate::types::reports::KnownMembership;

/// The timeout for asking a replica about its cluster, unless the election timeout is longer.
const IDENTIFY_TIMEOUT: Duration = Duration::from_millis(300);

/// Finds out which cluster and members the peers know.
pub struct Discovery {
    core: Arc<Core>,
    trust: Arc<Trust>,
    pub knowledge: PeerKnowledge,
    /// The newest members that others have reported.
    member_list: Mutex<KnownMembership>,
    /// The cluster of `member_list`. A replica without a cluster may query several in turn.
    queried_cluster: Mutex<Option<ClusterId>>,
}

impl Discovery {
    pub(crate) fn new(core: Arc<Core>, trust: Arc<Trust>) -> Self {
        Discovery {
            core,
            trust,
            knowledge: PeerKnowledge::default(),
            member_list: Mutex::default(),
            queried_cluster: Mutex::default(),
        }
    }

    /// This replica's response to `Call::Identify`.
    pub(crate) fn identity(&self) -> Identity {
        let (cluster, started_with) =
            (self.core.peers.cluster().get(), self.founding(FeatureLevel::NEWEST));
        let log = lock(&self.core.log);
        let founders =
            log.cluster_record.as_ref().map(|cluster_record| cluster_record.founders.clone());
        let founders = founders.unwrap_or_default();
        let mut nonces = founders.clone();
        nonces.extend(self.core.state.members().nonces.clone());
        Identity { cluster, nonce: log.nonce, started_with, founders, nonces }
    }

    /// The hash of the initial member list, or `None` if this replica joins a running cluster.
    pub(crate) fn founding(&self, level: FeatureLevel) -> Option<u64> {
        (!self.core.settings.joins).then(|| xxh3_64(&encode_at(level, &self.core.settings.members)))
    }

    /// Learns from a rejected call that names a cluster: that the cluster exists and, from an
    /// announcement, who its members are. A cluster already found to be unrelated is ignored.
    pub(crate) fn note_caller(&self, from: ReplicaId, cluster: ClusterId, call: &Call) {
        if self.core.settings.awaits_restore
            || self.knowledge.foreign(Instant::now()) == Some(cluster)
            || is_planted!(IgnoresCallers)
        {
            return;
        }
        let own = self.core.peers.cluster().get();
        if own.is_none() {
            self.knowledge.observe(from, Observation::Member);
        }
        let Call::Announce(announcement) = call else { return };
        if own.is_some_and(|own| own != cluster) {
            self.trust.note_other_cluster(cluster, announcement.members.clone());
        } else if let Some(url) = self.core.settings.members.get(&self.core.id)
            && announcement.members.nodes().any(|(_, member)| member.is_at(url))
        {
            self.knowledge.note_announcement(cluster, &announcement.members);
        }
    }

    /// The configured members, and those that callers have announced.
    pub(crate) fn seed_members(&self) -> BTreeMap<ReplicaId, String> {
        self.knowledge
            .seed_members(self.core.settings.members.clone(), self.core.peers.cluster().get())
    }

    /// Whether this replica bootstrapped `cluster` without data, and has restored none since.
    pub(crate) fn has_bootstrapped_empty(&self, cluster: ClusterId) -> bool {
        let is_initial = lock(&self.core.log)
            .cluster_record
            .as_ref()
            .is_some_and(|own| !own.founders.is_empty());
        (is_initial || self.core.settings.empty_cluster == Some(cluster))
            && self.core.state.restore_mark() == RestoreMark::default()
    }

    /// Asks these members, except this replica, which cluster they belong to.
    pub(crate) async fn identify(
        &self,
        members: &BTreeMap<ReplicaId, String>,
    ) -> Vec<(ReplicaId, Option<Identity>)> {
        let others = members.iter().filter(|(id, _)| **id != self.core.id).take(MAX_ASKED);
        let timeout = IDENTIFY_TIMEOUT.max(self.core.settings.election.max);
        let asked = others.map(async |(id, url)| {
            let reply =
                self.core.peers.call(*id, url, Lane::Control, Call::Identify, timeout).await;
            let Ok(Reply::Identity(identity)) = reply else { return (*id, None) };
            (*id, Some(identity))
        });
        join_all(asked).await
    }

    /// The feature level at which these initial members bootstrapped `cluster`, if they did.
    pub(crate) fn founding_level(
        &self,
        cluster: ClusterId,
        founders: &BTreeMap<ReplicaId, Nonce>,
    ) -> Option<FeatureLevel> {
        FeatureLevel::supported().find(|level| self.id_of(founders, *level) == cluster)
    }

    /// The ID of the cluster that these initial members would bootstrap at this feature level.
    pub(crate) fn id_of(
        &self,
        founders: &BTreeMap<ReplicaId, Nonce>,
        level: FeatureLevel,
    ) -> ClusterId {
        let mut founding = ClusterIdBuilder::new(self.founding(level).unwrap_or_default());
        founders.values().for_each(|nonce| founding.add(*nonce));
        founding.id()
    }
}
