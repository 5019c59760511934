//! Decides when a member may leave for its [repair](super), after a scrub (a background check of
//! all checksums) has found corruption in its store.
//!
//! To leave is to give up the store, and get a new copy from the leader. The member still serves
//! until then, and its repair will read all of the leader's data. If that is corrupt too, a second
//! member would be lost. So the member leaves only as a follower, after a clean scrub of the
//! leader, and with the leader's permission (the [turn](crate::trust::permits)).
//!
//! The node polls `can_be_spared`. That decides from the members' *reports*, which say whether each
//! one may acknowledge entries (`takes_part`), and whether its store is distrusted (`doubt`).

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::LocalBoxFuture;
use identity::ReplicaId;
use os::lock;
use tokio::time::Instant;

use crate::core::Core;
use crate::core::repair_calls::{LEADER_TIMEOUT, REPORT_TIMEOUT};
use crate::discovery::reports::Reporter;
use crate::leadership::placement::transfers::Placement;
use crate::types::reports::{KnownMembership, RepairCall, Reports};

/// The minimum time between a corrupt leader's handover attempts, because each delays writes.
const HANDOVER_INTERVAL: Duration = Duration::from_secs(30);

/// Prepares a corrupt member to leave.
pub struct Departure {
    core: Arc<Core>,
    reporter: Arc<Reporter>,
    placement: Arc<Placement>,
    /// The run ID (`Report::life`) of the leader that this replica has asked to scrub its store.
    asked_to_scrub: Mutex<Option<u64>>,
    handed_over_at: Mutex<Option<Instant>>,
}

impl Departure {
    pub(crate) fn new(core: Arc<Core>, reporter: Arc<Reporter>, placement: Arc<Placement>) -> Self {
        Departure {
            core,
            reporter,
            placement,
            asked_to_scrub: Mutex::default(),
            handed_over_at: Mutex::default(),
        }
    }

    /// Whether this corrupt leader may try a handover now. If so, records the attempt.
    fn take_handover_attempt(&self, now: Instant) -> bool {
        let handed_over_at = &mut *lock(&self.handed_over_at);
        let is_due = handed_over_at.is_none_or(|at| now - at > HANDOVER_INTERVAL);
        if is_due {
            *handed_over_at = Some(now);
        }
        is_due
    }

    /// Returns whether this corrupt member may leave for its repair now. If not, it takes the next
    /// step: it hands over leadership, or asks the leader for a scrub.
    pub(crate) fn can_be_spared(&self) -> LocalBoxFuture<'_, bool> {
        Box::pin(async move { self.try_to_be_spared().await.unwrap_or(false) })
    }

    async fn try_to_be_spared(&self) -> Option<bool> {
        let (me, cluster) = (self.core.id, self.core.peers.cluster().get()?);
        let (member_list, reports) =
            self.reporter.gather_reports_within(cluster, REPORT_TIMEOUT).await;
        let leader = self.core.leader()?;
        if leader == me {
            self.hand_over_to_intact(&member_list, &reports).await;
            return None;
        }
        let serves = |id: &ReplicaId| *id != me && reports.get(id).is_some_and(|it| it.takes_part);
        if reports.values().any(|it| it.doubt.is_some()) || !member_list.is_quorum(serves) {
            // Forget the requested scrub: after a long wait, its result would be too old.
            *lock(&self.asked_to_scrub) = None;
            return None;
        }
        let report = reports.get(&leader).filter(|it| it.is_intact())?;
        let to = (leader, member_list.urls.get(&leader)?.as_str());
        if *lock(&self.asked_to_scrub) != Some(report.life) {
            self.core.ask(cluster, to, RepairCall::Scrub, REPORT_TIMEOUT).await.ok()?;
            *lock(&self.asked_to_scrub) = Some(report.life);
            return None;
        }
        let (term, timeout) = (self.core.term(), LEADER_TIMEOUT + self.core.report_timeout());
        self.core.ask(cluster, to, RepairCall::Confirm(me), timeout).await.ok()?;
        // The permission is valid only in this term, because the next leader does not know of it.
        Some(self.core.term() == term)
    }

    /// Transfers this corrupt leader's leadership to an intact voter that has all applied entries,
    /// if there is one.
    pub(crate) async fn hand_over_to_intact(
        &self,
        member_list: &KnownMembership,
        reports: &Reports,
    ) {
        let (now, applied) = (Instant::now(), reports[&self.core.id].applied);
        let eligible = self.core.quorum.reachability.eligible(now);
        let can_lead = |id: &&ReplicaId| {
            reports.get(id).is_some_and(|it| it.is_intact() && it.takes_part && it.last >= applied)
        };
        if let Some(to) = member_list.all_voters().intersection(&eligible).find(can_lead)
            && self.take_handover_attempt(now)
        {
            log::info!(
                "replica {}: handing leadership to replica {to}, whose store is intact",
                self.core.id
            );
            self.placement.transfer_to(*to, now + self.placement.transfer_time()).await;
        }
    }
}
