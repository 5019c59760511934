//! When a member whose scrub has found damage may leave for its [repair](super::repair).
//!
//! It still serves, and the repair reads all the leader's data. Damage there would take a second
//! member out. So it leaves only as a follower, and only after a clean scrub of the leader.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::time::Instant;

use super::doubt::{RepairCall, Reports};
use super::repair::REPORT_TIMEOUT;
use crate::replica::Replica;
use crate::support::lock::lock;
use identity::ReplicaId;

/// A handover that fails causes an election, so it is not tried more often.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(30);

impl Replica {
    /// Takes note of its store's scrub, for the others.
    #[doc(hidden)]
    pub fn note_scrub(&self, is_running: bool, has_found_damage: bool) {
        let mut fence = lock(&self.fence);
        (fence.is_scrubbing, fence.has_found_damage) = (is_running, has_found_damage);
        fence.is_scrub_wanted &= !is_running;
    }

    /// Whether another member waits for a scrub of this one's store.
    #[doc(hidden)]
    pub fn is_scrub_wanted(&self) -> bool {
        lock(&self.fence).is_scrub_wanted
    }

    /// Whether this damaged member may leave now. If not, it takes the next step towards that.
    #[doc(hidden)]
    pub fn can_be_spared(&self) -> LocalBoxFuture<'_, bool> {
        Box::pin(async move { self.try_to_be_spared().await.unwrap_or(false) })
    }

    async fn try_to_be_spared(&self) -> Option<bool> {
        let (me, cluster) = (self.settings.id, self.peers.cluster().get()?);
        let (roster, reports) = self.gather_reports_within(cluster, REPORT_TIMEOUT).await;
        let leader = self.leader()?;
        if leader == me {
            self.hand_over_to_intact(&roster.all_voters(), &reports).await;
            return None;
        }
        let serves = |id: &ReplicaId| *id != me && reports.get(id).is_some_and(|it| it.takes_part);
        if reports.values().any(|it| it.doubt.is_some()) || !roster.is_quorum(serves) {
            // The wait may be long, and the scrub must be recent.
            lock(&self.fence).asked_to_scrub = None;
            return None;
        }
        let report = reports.get(&leader).filter(|it| it.is_intact())?;
        if lock(&self.fence).asked_to_scrub != Some(report.life) {
            let to = (leader, roster.urls.get(&leader)?.as_str());
            self.ask(cluster, to, RepairCall::Scrub, REPORT_TIMEOUT).await.ok()?;
            lock(&self.fence).asked_to_scrub = Some(report.life);
            return None;
        }
        Some(true)
    }

    async fn hand_over_to_intact(&self, voters: &BTreeSet<ReplicaId>, reports: &Reports) {
        let (now, applied) = (Instant::now(), reports[&self.settings.id].applied);
        let eligible = self.quorum.reachability.eligible(now);
        let can_lead = |id: &&ReplicaId| {
            reports.get(id).is_some_and(|it| it.is_intact() && it.takes_part && it.last >= applied)
        };
        let is_due = lock(&self.fence).handed_over_at.is_none_or(|at| now - at > HANDOVER_INTERVAL);
        if let Some(to) = voters.intersection(&eligible).find(can_lead).filter(|_| is_due) {
            lock(&self.fence).handed_over_at = Some(now);
            self.transfer_leadership(*to, now + self.election_timeout()).await;
        }
    }
}
