//! Moves the leadership when the [placement](crate::leadership::placement) finds a better leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::core::Core;
use crate::leadership::placement::handover::STEP_TIMEOUT;
use crate::leadership::placement::policy::{Advice, Policy};
use crate::leadership::placement::transfers::Placement;
use crate::membership::changes::MemberChanges;
use crate::trust::scrubs::ScrubStatus;
use crate::types::command::LogCommand;
use crate::types::receipts::Receipts;
use crate::write::leader::Appender;

/// How often a leader appends an empty entry to measure a preferred voter whose disk is slow or
/// unmeasured. The interval is a tenth of the time spent measuring so far, within these bounds.
const MIN_MEASURE_INTERVAL: Duration = Duration::from_millis(500);
const MAX_MEASURE_INTERVAL: Duration = Duration::from_secs(30);

/// Follows the placement's advice, unless the members are changing.
pub struct Rebalancer {
    pub core: Arc<Core>,
    pub scrub_status: Arc<ScrubStatus>,
    pub placement: Arc<Placement>,
    pub appender: Arc<Appender>,
    pub member_changes: Arc<MemberChanges>,
}

impl Rebalancer {
    /// While following, reports this replica's priority. While leading, looks for a better leader.
    pub(crate) async fn keep_best_leader(self: Arc<Self>) {
        let mut policy = Policy::default();
        let mut measured_at = Instant::now();
        let mut measuring_since = Instant::now();
        while !self.core.peers.has_ended() {
            self.core.tick(2 * self.core.settings.heartbeat).await;
            let (now, leader) = (Instant::now(), self.core.leader());
            leader.into_iter().for_each(|leader| policy.note_leader(now, leader));
            let is_changing_members = self.member_changes.is_in_progress();
            let is_leading = leader == Some(self.core.id);
            if is_leading {
                self.placement.note_last_index(now);
            }
            let advice = match is_leading && !is_changing_members {
                true => self.placement.advice(now, &mut policy),
                false => None,
            };
            if advice != Some(Advice::Measure) {
                measuring_since = now;
            }
            let interval =
                ((now - measuring_since) / 10).clamp(MIN_MEASURE_INTERVAL, MAX_MEASURE_INTERVAL);
            match advice {
                None => policy.reset(),
                Some(Advice::Measure) if now - measured_at >= interval => {
                    measured_at = now;
                    let nothing = LogCommand::Receipts(Receipts::default());
                    let _ = self.appender.write(nothing, None, now + STEP_TIMEOUT).await;
                }
                Some(Advice::Stay | Advice::Measure) => {}
                Some(Advice::HandOver(to, reason)) => {
                    policy.reset();
                    if self.placement.can_take_over(to).await
                        && !self.placement.hand_over_because(to, reason).await
                    {
                        policy.note_failed_transfer(Instant::now(), to);
                    }
                }
            }
            if let Some(leader) = leader.filter(|id| *id != self.core.id) {
                self.placement.report_to_leader(now, leader, self.scrub_status.has_found_damage());
            }
        }
    }
}
