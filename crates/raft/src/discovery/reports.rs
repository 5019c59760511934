//! Builds a replica's *report*, which describes its store and its log, and collects its peers'
//! reports. From these, members decide whether a store that may have lost data can return, and
//! whether their histories or states have diverged. `types/reports.rs` describes each field.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join_all;
use identity::{ClusterId, ReplicaId};
use os::lock;

use super::Discovery;
use crate::core::Core;
use crate::trust::Trust;
use crate::trust::history::contradicts;
use crate::trust::scrubs::ScrubStatus;
use crate::types::reports::{KnownMembership, Report, Reports};
use crate::types::{StoredMembership, position_of};

/// Writes and collects reports.
pub struct Reporter {
    core: Arc<Core>,
    trust: Arc<Trust>,
    scrub_status: Arc<ScrubStatus>,
    discovery: Arc<Discovery>,
    digest: Mutex<Option<(u64, u64)>>,
}

impl Reporter {
    pub(crate) fn new(
        core: Arc<Core>,
        trust: Arc<Trust>,
        scrub_status: Arc<ScrubStatus>,
        discovery: Arc<Discovery>,
    ) -> Self {
        Reporter { core, trust, scrub_status, discovery, digest: Mutex::default() }
    }

    /// The log index at which this replica last hashed its state for a comparison, and that hash.
    fn digest(&self) -> Option<(u64, u64)> {
        *lock(&self.digest)
    }

    pub(crate) fn set_digest(&self, digest: (u64, u64)) {
        *lock(&self.digest) = Some(digest);
    }

    /// The newest membership that this replica knows without the reports of its peers.
    async fn own_membership(&self) -> KnownMembership {
        let members = self.discovery.newest_members().await.unwrap_or_default();
        KnownMembership {
            since: members.log_id().map(position_of),
            voters: members.membership().get_joint_config().clone(),
            urls: members.nodes().map(|(id, it)| (*id, it.peer_url.clone())).collect(),
        }
    }

    /// Builds this replica's report for member `to`.
    pub(crate) async fn report(&self, to: ReplicaId) -> Report {
        let member_list = self.own_membership().await;
        // Read in this order, so that the reported log includes the applied entry.
        let applied = self.core.state.summary().applied;
        let term_ends = self.core.consensus.term_ends().await.unwrap_or_default();
        let term = self.core.metrics().current_term;
        let last_applied = self.core.state.summary().applied.last;
        let reported = self.discovery.member_list();
        let log = lock(&self.core.log);
        Report {
            doubt: self.trust.doubt(),
            takes_part: self.core.takes_part(),
            is_suspect: self.scrub_status.is_suspect(),
            life: self.core.settings.seed,
            has_served: self.trust.has_served(log.last.map(position_of)),
            term: log.term().max(term),
            last: log.last.max(last_applied).map(position_of),
            applied: applied.last.map(position_of),
            term_ends,
            member_list: if reported.since > member_list.since { reported } else { member_list },
            known_count: log.generations.of(to).count,
            resumed_with: self.trust.resumed_with(),
            digest: self.digest(),
        }
    }

    /// Returns this replica's report and the peer's report, if the peer responds in time.
    pub(crate) async fn reports_with(
        &self,
        peer: ReplicaId,
        members: &StoredMembership,
        timeout: Duration,
    ) -> Option<(Report, Report)> {
        let member =
            members.membership().get_node(&peer).filter(|_| self.trust.has_repair_level())?;
        let cluster = self.core.peers.cluster().get()?;
        let other = self.core.report_of(cluster, (peer, &member.peer_url), timeout).await?;
        Some((self.report(peer).await, other))
    }

    /// Returns the newest known membership, and the reports of this replica and responding peers.
    pub(crate) async fn gather_reports(&self, cluster: ClusterId) -> (KnownMembership, Reports) {
        self.gather_reports_within(cluster, self.core.report_timeout()).await
    }

    pub(crate) async fn gather_reports_within(
        &self,
        cluster: ClusterId,
        timeout: Duration,
    ) -> (KnownMembership, Reports) {
        self.discovery.turn_to(cluster);
        let (me, own) = (self.core.id, self.report(self.core.id).await);
        let mut urls = self.discovery.seed_members();
        if own.member_list.since.is_some() {
            // Only a distrusted replica also asks the configured members: they may be long gone,
            // but may also be the only ones left.
            urls.retain(|_, _| own.doubt.is_some());
            urls.extend(own.member_list.urls.clone());
        }
        urls.remove(&me);
        let asked = urls.iter().map(async |(id, url)| {
            Some((*id, self.core.report_of(cluster, (*id, url), timeout).await?))
        });
        let mut reports = Reports::from_iter(join_all(asked).await.into_iter().flatten());
        reports.insert(me, own);
        let member_list = newest_membership(me, self.own_membership().await, &reports);
        self.discovery.set_member_list(member_list.clone());
        (member_list, reports)
    }
}

/// Chooses the newest of the replica's `own` membership and the reported ones. `reports` include
/// the replica's own, which must have been built before `own` was read.
fn newest_membership(me: ReplicaId, own: KnownMembership, reports: &Reports) -> KnownMembership {
    // A membership that precedes the applied entry, and is newer than the one in the log, was
    // overwritten before it was committed. That holds only if all members share one history.
    let has_fork = reports.values().any(|other| contradicts(&reports[&me], other));
    let known_until = own.since.max(reports[&me].applied.filter(|_| !has_fork));
    let newer = reports.values().map(|it| &it.member_list).filter(|it| it.since > known_until);
    newer.max_by_key(|it| it.since).cloned().unwrap_or(own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_overwritten_membership_is_dropped_but_that_of_another_history_is_not() {
        let membership = |since| KnownMembership { since: Some(since), ..Default::default() };
        let report = |since, applied| Report {
            member_list: membership(since),
            applied: Some(applied),
            ..Report::default()
        };
        // Replica 1 has the membership of entry (1, 1), and has applied entry (5, 20).
        for (what, other, expected) in [
            ("overwritten", report((4, 10), (5, 19)), (1, 1)),
            ("not received yet", report((5, 21), (5, 19)), (5, 21)),
            ("another history", report((4, 90), (4, 100)), (4, 90)),
        ] {
            let reports = Reports::from([(1, report((1, 1), (5, 20))), (2, other)]);
            let newest = newest_membership(1, membership((1, 1)), &reports);
            assert_eq!(newest.since, Some(expected), "{what}");
        }
    }
}
