//! Handles calls that reach an empty replica from a cluster that it may not belong to. This file
//! asks the callers for evidence, `cluster_match.rs` judges it, and a foreign cluster is ignored.

use std::time::Duration;

use identity::{FeatureLevel, ReplicaId};
use tokio::time::Instant;

use crate::cluster_match::{Evidence, Match, PeerReport};
use crate::message::Identity;
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::types::reports::{RepairCall, RepairReply};

/// How long a foreign cluster's calls are ignored. Not forever: the evidence may be outdated.
const DISREGARD_TIME: Duration = Duration::from_secs(10);

impl Replica {
    /// Drops the responses of members that only a caller has named, unless there is further
    /// evidence that their cluster is this replica's.
    pub(super) async fn drop_foreign(&self, answers: &mut Vec<(ReplicaId, Option<Identity>)>) {
        let (me, given, asked) = (self.settings.id, &self.settings.members, self.seed_members());
        let announced = self.discovery.announced();
        let is_given = |id: &ReplicaId| given.get(id) == asked.get(id);
        // With `--join`, the flags do not list the initial members, so there is nothing to compare.
        if self.settings.trusts_callers
            || self.settings.joins
            || self.peers.cluster().get().is_some()
            || ShortcutBug::TrustsAnyCaller.is_planted()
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
            self.discovery.disregard(cluster, Instant::now() + DISREGARD_TIME);
        }
    }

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
        match self.ask(cluster, (id, url), RepairCall::Retired, self.election_timeout()).await {
            Ok((RepairReply::Retired(ids), _)) => Some(PeerReport::Retired(ids)),
            Ok(_) | Err(_) => None,
        }
    }
}
