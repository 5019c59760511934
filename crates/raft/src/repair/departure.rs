//! Decides when a member may leave for its [repair](super), after a scrub (a background check of
//! all checksums) has found corruption in its store.
//!
//! The member still serves, and its repair will read all of the leader's data. If that is corrupt
//! too, a second member would be lost. So the member leaves only as a follower, after a clean scrub
//! of the leader, and with the leader's permission (the [turn](super::permits)).

use futures::future::LocalBoxFuture;
use identity::ReplicaId;
use tokio::time::Instant;

use super::fence::{LEADER_TIMEOUT, REPORT_TIMEOUT};
use crate::replica::Replica;
use crate::types::reports::{KnownMembership, RepairCall, Reports};

impl Replica {
    /// Records the status of the store's scrub, which is reported to the other members.
    pub fn note_scrub(&self, is_running: bool, has_found_damage: bool) {
        self.repair.note_scrub(is_running, has_found_damage);
    }

    /// Resolves when another member waits for a scrub of this one's store.
    pub async fn scrub_wanted(&self) {
        self.repair.scrub_wanted().await;
    }

    /// Returns whether this corrupt member may leave for its repair now. If not, it takes the next
    /// step: it hands over leadership, or asks the leader for a scrub.
    pub fn can_be_spared(&self) -> LocalBoxFuture<'_, bool> {
        Box::pin(async move { self.try_to_be_spared().await.unwrap_or(false) })
    }

    async fn try_to_be_spared(&self) -> Option<bool> {
        let (me, cluster) = (self.settings.id, self.peers.cluster().get()?);
        let (member_list, reports) = self.gather_reports_within(cluster, REPORT_TIMEOUT).await;
        let leader = self.leader()?;
        if leader == me {
            self.hand_over_to_intact(&member_list, &reports).await;
            return None;
        }
        let serves = |id: &ReplicaId| *id != me && reports.get(id).is_some_and(|it| it.takes_part);
        if reports.values().any(|it| it.doubt.is_some()) || !member_list.is_quorum(serves) {
            // Forget the requested scrub: after a long wait, its result would be too old.
            self.repair.set_asked_to_scrub(None);
            return None;
        }
        let report = reports.get(&leader).filter(|it| it.is_intact())?;
        let to = (leader, member_list.urls.get(&leader)?.as_str());
        if self.repair.asked_to_scrub() != Some(report.life) {
            self.ask(cluster, to, RepairCall::Scrub, REPORT_TIMEOUT).await.ok()?;
            self.repair.set_asked_to_scrub(Some(report.life));
            return None;
        }
        let (term, timeout) = (self.term(), LEADER_TIMEOUT + self.report_timeout());
        self.ask(cluster, to, RepairCall::Confirm(me), timeout).await.ok()?;
        // The permission is valid only in this term, because the next leader does not know of it.
        Some(self.term() == term)
    }

    pub(super) async fn hand_over_to_intact(
        &self,
        member_list: &KnownMembership,
        reports: &Reports,
    ) {
        let (now, applied) = (Instant::now(), reports[&self.settings.id].applied);
        let eligible = self.quorum.reachability.eligible(now);
        let can_lead = |id: &&ReplicaId| {
            reports.get(id).is_some_and(|it| it.is_intact() && it.takes_part && it.last >= applied)
        };
        if let Some(to) = member_list.all_voters().intersection(&eligible).find(can_lead)
            && self.repair.take_handover_attempt(now)
        {
            log::info!(
                "replica {}: handing leadership to replica {to}, whose store is intact",
                self.settings.id
            );
            self.placement.transfer_to(*to, now + self.transfer_time()).await;
        }
    }
}
