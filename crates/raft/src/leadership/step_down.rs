//! Gives up leadership on request, or when the [placement](crate::leadership::placement) finds a
//! better leader. Also tells a stopping member when it has no quorum left to wait for.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, join_all};
use identity::ReplicaId;
use tokio::time::{Instant, sleep};

use super::placement::handover::STEP_TIMEOUT;
use super::placement::policy::{Advice, Policy};
use crate::message::{Call, Lane, Reply};
use crate::replica::Replica;
use crate::transport::peers::RpcError;
use crate::transport::reachability::is_quorum;
use crate::types::command::LogCommand;
use crate::types::receipts::Receipts;

/// How often a leader appends an empty entry to measure a preferred voter whose disk is slow or
/// unmeasured. The interval is a tenth of the time spent measuring so far, within these bounds.
const MIN_MEASURE_INTERVAL: Duration = Duration::from_millis(500);
const MAX_MEASURE_INTERVAL: Duration = Duration::from_secs(30);

impl Replica {
    /// Hands leadership to an up-to-date member, if this replica leads, and waits for the transfer.
    pub fn hand_over(&self, deadline: Instant) -> LocalBoxFuture<'_, ()> {
        Box::pin(self.placement.hand_over(deadline))
    }

    /// Resolves once this replica has no quorum. A stopping member uses it in place of the periodic
    /// check, which needs an election timeout even if the other members' ports are closed.
    pub fn until_no_quorum(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            while self.takes_part() && self.may_have_quorum().await {
                sleep(self.settings.heartbeat).await;
            }
        })
    }

    async fn may_have_quorum(&self) -> bool {
        let (me, election) = (self.settings.id, self.settings.election);
        let membership = self.consensus.with_membership(Clone::clone);
        let probes = membership.voter_ids().filter(|id| *id != me).filter_map(|id| {
            let url = self.consensus.url_of(id)?;
            let reply = self.peers.call(id, &url, Lane::Control, Call::Probe, election.max);
            Some(reply.map(move |reply| (id, reply)))
        });
        let mut present = BTreeSet::from([me]);
        for (id, reply) in join_all(probes).await {
            let is_present = match reply {
                Ok(reply) => matches!(reply, Reply::Probed(_) | Reply::Refused(_)),
                // A member that is merely slow counts for as long as there is a leader.
                Err(RpcError::MaybeDelivered(_)) => self.hears_leader(),
                Err(RpcError::NotSent(_)) => false,
            };
            present.extend(is_present.then_some(id));
        }
        // The leader may reach members that this follower does not.
        is_quorum(&present, &membership)
            || self.leader().is_some_and(|leader| leader != me && present.contains(&leader))
                && self.read_index(Instant::now() + election.min).await.is_ok()
    }

    /// How long to wait for a transfer of leadership to a member that keeps up.
    pub fn transfer_time(&self) -> Duration {
        /// The round trips for catching up, draining entries, the request, votes and a heartbeat.
        const ROUND_TRIPS: u32 = 6;
        STEP_TIMEOUT + ROUND_TRIPS * self.placement.quorum_round_trip()
    }

    /// Asks the voter `to` to take over from this leader. Returns whether it leads by the deadline.
    /// This leader serves until `to` has caught up, and keeps leading if the transfer fails. The
    /// new leader stays for five minutes, whatever its priority and the speed of its disk.
    pub fn transfer_leadership(
        &self,
        to: ReplicaId,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, bool> {
        Box::pin(self.placement.transfer_and_pin(to, deadline))
    }

    /// While following, reports this replica's priority. While leading, looks for a better leader.
    pub(crate) async fn keep_best_leader(self) {
        let mut policy = Policy::default();
        let mut measured_at = Instant::now();
        let mut measuring_since = Instant::now();
        while !self.peers.has_ended() {
            self.tick(2 * self.settings.heartbeat).await;
            let (now, leader) = (Instant::now(), self.leader());
            leader.into_iter().for_each(|leader| policy.note_leader(now, leader));
            let is_changing_members = self.changing.try_lock().is_err();
            let is_leading = leader == Some(self.settings.id);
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
                    let _ = self.write(nothing, None, now + STEP_TIMEOUT).await;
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
            if let Some(leader) = leader.filter(|id| *id != self.settings.id) {
                self.placement.report_to_leader(now, leader, self.repair.has_found_damage());
            }
        }
    }
}
