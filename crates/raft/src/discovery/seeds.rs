//! Asks the *seed members* of an empty replica for their cluster. Those are the configured members,
//! and any that a calling cluster has announced. The replica may not belong to that cluster, so
//! this file asks the callers for evidence. `cluster_match.rs` judges it, and a foreign cluster is
//! ignored.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::time::Duration;

use identity::{ClusterId, FeatureLevel, ReplicaId, is_planted};
use tokio::time::Instant;

use super::Discovery;
use crate::cluster_match::{Evidence, Match, PeerReport};
use crate::message::Identity;
use crate::types::reports::{RepairCall, RepairReply};

/// How long a replica waits for its configured peers to start. After that, it follows a cluster
/// that calls it and that lists those peers at other URLs.
const PEERS_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a foreign cluster's calls are ignored. Not forever: the evidence may be outdated.
const DISREGARD_TIME: Duration = Duration::from_secs(10);

impl Discovery {
    /// Asks the [seed members](Self::seed_members) which cluster they belong to.
    pub(crate) async fn identify_seeds(&self) -> Vec<(ReplicaId, Option<Identity>)> {
        let (given, announced) = (&self.core.settings.members, self.knowledge.announced());
        let differ = announced.iter().any(|(id, url)| given.get(id).is_some_and(|it| it != url));
        let are_outdated = differ
            && self.core.started.elapsed() >= PEERS_TIMEOUT
            && self.identify(given).await.iter().all(|(_, identity)| identity.is_none());
        let were_outdated = self.knowledge.set_flags_outdated(are_outdated);
        if are_outdated && !were_outdated {
            log::warn!(
                "replica {}: no peer responds at {given:?}, so it asks the cluster that calls it, \
                 at {announced:?}",
                self.core.id
            );
        }
        let mut answers = self.identify(&self.seed_members()).await;
        self.drop_foreign(&mut answers).await;
        answers
    }

    /// Returns the cluster of the other members, and the members that reported it.
    pub(crate) async fn cluster_of_others(&self) -> Result<(ClusterId, Vec<ReplicaId>), String> {
        let answers = self.identify_seeds().await;
        let replies = answers.iter().filter_map(|(id, identity)| {
            let cluster = identity.as_ref()?.cluster?;
            Some((*id, cluster))
        });
        let replies: Vec<(ReplicaId, ClusterId)> = replies.collect();
        let Some((witness, cluster)) = replies.first().copied() else {
            return Err("no member of the cluster answers; start one".into());
        };
        if let Some((other, held)) = replies.iter().find(|(_, held)| *held != cluster) {
            return Err(format!(
                "member {witness} belongs to cluster {cluster}, and member {other} to cluster \
                 {held}; one of them has the data of another cluster"
            ));
        }
        Ok((cluster, replies.into_iter().map(|(id, _)| id).collect()))
    }

    /// Drops the responses of members that only a caller has named, unless there is further
    /// evidence that their cluster is this replica's.
    async fn drop_foreign(&self, answers: &mut Vec<(ReplicaId, Option<Identity>)>) {
        let (me, given, asked) = (self.core.id, &self.core.settings.members, self.seed_members());
        let announced = self.knowledge.announced();
        let is_given = |id: &ReplicaId| given.get(id) == asked.get(id);
        // No check is needed if the cluster has a distinctive name (`trusts_callers`) or is already
        // known. With `--join`, the flags do not list the initial members, so there is nothing to
        // compare.
        if self.core.settings.trusts_callers
            || self.core.settings.joins
            || self.core.peers.cluster().get().is_some()
            || is_planted!(TrustsAnyCaller)
        {
            return;
        }
        let mut identities = answers.iter().filter_map(|(_, identity)| identity.as_ref());
        let mut evidence = Evidence {
            own: me,
            given,
            announced: &announced,
            has_same_initial_ids: identities.any(|it| it.founders.keys().eq(given.keys())),
            reports: Vec::new(),
        };
        let mut reporter = None;
        for (id, identity) in answers.iter().filter(|(id, _)| !is_given(id)) {
            if evidence.classify() != Match::Own
                && let Some((identity, url)) = identity.as_ref().zip(asked.get(id))
                && let Some(report) = self.caller_report(*id, url, identity).await
            {
                evidence.reports.push(report);
                reporter = identity.cluster;
            }
        }
        let verdict = evidence.classify();
        if verdict == Match::Own {
            return;
        }
        answers.retain(|(id, _)| given.contains_key(id));
        answers.iter_mut().filter(|(id, _)| !is_given(id)).for_each(|(_, it)| *it = None);
        if let (Match::Foreign, Some(cluster)) = (verdict, reporter) {
            log::warn!(
                "replica {me}: cluster {cluster}, with the members {announced:?}, calls this \
                 replica's URL, but has none of the peers in its flags, so it is ignored; to join \
                 that cluster on purpose, start this replica with those members"
            );
            self.knowledge.disregard(cluster, Instant::now() + DISREGARD_TIME);
        }
    }

    /// Gets a member's evidence that its cluster is this replica's: that it was started with the
    /// same member list, or else which members it has removed.
    async fn caller_report(
        &self,
        id: ReplicaId,
        url: &str,
        other: &Identity,
    ) -> Option<PeerReport> {
        let cluster = other.cluster?;
        if FeatureLevel::supported().any(|level| self.founding(level) == other.started_with)
            || self.founding_level(cluster, &other.founders).is_some()
        {
            return Some(PeerReport::SharesFlags);
        }
        match self
            .core
            .ask(cluster, (id, url), RepairCall::Retired, self.core.settings.election.max)
            .await
        {
            Ok((RepairReply::Retired(ids), _)) => Some(PeerReport::Retired(ids)),
            Ok(_) | Err(_) => None,
        }
    }
}
