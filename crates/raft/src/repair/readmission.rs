//! Serves the calls of a member that is being [repaired](super) because its store may have lost
//! data. Any member reports on its own store and log. The leader permits the repair (`Confirm`),
//! and then readmits the member with a log entry (`Admit`) that records its *nonce*, the random ID
//! of its store. A *scrub* checks all checksums of a store.

use std::sync::Arc;

use futures::future::LocalBoxFuture;
use identity::{Nonce, ReplicaId, is_planted};
use kv::v2::Indexed;
use kv::{LogPosition, RequestError};
use tokio::time::{Instant, timeout_at};

use super::departure::Departure;
use crate::core::Core;
use crate::core::leader_calls::unexpected;
use crate::discovery::Discovery;
use crate::discovery::reports::Reporter;
use crate::feature_levels::REPAIR_LEVEL;
use crate::leadership::placement::transfers::Placement;
use crate::message::{Call, Lane, NotLeader, PeerRequest, Reply};
use crate::reads::Reads;
use crate::trust::permits::Denial;
use crate::trust::scrubs::ScrubStatus;
use crate::types::command::{LogCommand, Output};
use crate::types::reports::{RepairCall, RepairReply};
use crate::types::{Request, Response};

type Served = Result<(RepairReply, Option<LogPosition>), RequestError>;

/// The side of the members that help with a repair.
pub struct Readmission {
    pub core: Arc<Core>,
    pub scrub_status: Arc<ScrubStatus>,
    pub discovery: Arc<Discovery>,
    pub reporter: Arc<Reporter>,
    pub reads: Arc<Reads>,
    pub placement: Arc<Placement>,
    pub departure: Arc<Departure>,
}

impl Readmission {
    /// Serves a repair call. The repaired member may ask any member, which forwards to the leader.
    pub(crate) async fn serve_repair(
        &self,
        from: ReplicaId,
        call: RepairCall,
        deadline: Instant,
    ) -> Reply {
        let reply = match call {
            RepairCall::Report => RepairReply::Report(self.reporter.report(from).await.into()),
            RepairCall::Retired => RepairReply::Retired(self.core.state.members().retired.clone()),
            RepairCall::Scrub => {
                self.scrub_status.request_scrub(from);
                RepairReply::Applied(true)
            }
            // Forward only a call from the repaired member itself. Any other is already forwarded.
            RepairCall::Confirm(id) | RepairCall::Admit { id, .. }
                if self.core.takes_part() && id == from && !self.counts_old_vote() =>
            {
                let reply = self.pass_to_leader(call, deadline).await;
                return reply.unwrap_or_else(|rejection| Reply::Executed(Err(rejection)));
            }
            call => return self.answer_as_leader(call, deadline).await,
        };
        to_reply(Ok((reply, None)))
    }

    /// Has the leader serve a call. That may be this replica.
    async fn pass_to_leader(
        &self,
        call: RepairCall,
        deadline: Instant,
    ) -> Result<Reply, RequestError> {
        let request = PeerRequest::Repair(call.clone());
        let message = |timeout_ms| Call::Execute { request: request.clone(), timeout_ms };
        let serve = async |_| self.answer_as_leader(call.clone(), deadline).await;
        self.core.at_leader(deadline, Lane::Members, message, serve).await
    }

    async fn answer_as_leader(&self, call: RepairCall, deadline: Instant) -> Reply {
        if !self.core.takes_part() {
            return NotLeader(None).into();
        }
        let Ok(served) = timeout_at(deadline, self.lead_repair(call, deadline)).await else {
            let why = "no quorum of the other members confirmed it in time";
            return to_reply(Err(RequestError::Unknown(why.into())));
        };
        served.map_or_else(Reply::from, to_reply)
    }

    /// Whether a test has enabled the deliberate bug that readmits a member without a log entry.
    fn counts_old_vote(&self) -> bool {
        is_planted!(CountsOldVote) && self.core.metrics().state.is_leader()
    }

    /// Serves a call on the leader. `Confirm` and `Admit` fail unless the named member may be
    /// repaired now. `Confirm` then only responds, whereas `Admit` and `Compare` are appended to
    /// the Raft log.
    async fn lead_repair(&self, call: RepairCall, deadline: Instant) -> Result<Served, NotLeader> {
        let failed = |why: String| Ok(Err(RequestError::Failed(why)));
        let counts_old_vote = self.counts_old_vote();
        // Apply all committed entries first, so that the members and nonces below are current.
        if !counts_old_vote {
            self.core.state.applied(self.reads.confirm_leadership().await?.index).await;
        }
        if let Err(too_low) = self.core.state.feature_level().require(REPAIR_LEVEL) {
            return Ok(Err(RequestError::Blocked(too_low.to_string())));
        }
        if let RepairCall::Confirm(id) | RepairCall::Admit { id, .. } = call {
            let members = self.core.state.members();
            if members.url(id).is_none() || id == self.core.id {
                return failed(format!("replica {id} is not a follower in this cluster"));
            }
            let known = members.nonces.get(&id).copied();
            let claimed =
                if let RepairCall::Admit { nonce, .. } = call { Some(nonce) } else { None };
            if let Err(denial) = self.permit_repair(id, claimed).await {
                return failed(denial.to_string());
            }
            if let RepairCall::Confirm(_) = call {
                return Ok(Ok((
                    RepairReply::Confirmed(known, self.core.generations().of(id).count),
                    None,
                )));
            }
            if counts_old_vote {
                return Ok(Ok((
                    RepairReply::Applied(true),
                    self.core.state.summary().applied.position(),
                )));
            }
        }
        let request = Request::Execute(vec![LogCommand::Repair(call)]);
        let _in_flight = self.placement.handover.admit_entry_by(deadline).await?;
        Ok(self.core.consensus.propose(request, deadline).await?.map(|written| {
            let is_done =
                |(output, _): &(Output, u64)| *output == Output::Repair(RepairReply::Applied(true));
            let is_done =
                matches!(&written.response, Response::Executed(all) if all.iter().all(is_done));
            (RepairReply::Applied(is_done), Some(written.position))
        }))
    }

    /// Lets a member begin its repair. `claimed` is the nonce of the store about to be admitted.
    /// The process at the member's registered URL must have it, so that no other can take its
    /// place.
    async fn permit_repair(&self, id: ReplicaId, claimed: Option<Nonce>) -> Result<(), Denial> {
        let cluster = self.core.peers.cluster().get().expect("a leader has a cluster");
        let (member_list, reports) = self.reporter.gather_reports(cluster).await;
        if let Some(claimed) = claimed {
            let url = member_list.urls.get(&id).ok_or(Denial::NotAtItsUrl)?.clone();
            let there = self
                .discovery
                .identify(&[(id, url)].into())
                .await
                .pop()
                .and_then(|(_, identity)| identity);
            there.filter(|identity| identity.nonce == claimed).ok_or(Denial::NotAtItsUrl)?;
        }
        // `give_turn` requires that the member needs a repair, and unless its store is only torn,
        // that no other repair comes first and a scrub has verified the leader's store
        // (`permits.rs`).
        let given = self.scrub_status.give_turn(id, claimed.is_some(), &member_list, &reports);
        if given == Err(Denial::SourceDamaged) {
            self.departure.hand_over_to_intact(&member_list, &reports).await;
        }
        given
    }

    /// Makes all members compare their states. Returns the log index at which they compare.
    pub(crate) fn start_comparison(
        &self,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<u64, RequestError>> {
        Box::pin(async move {
            let level = self.core.state.feature_level().require(REPAIR_LEVEL);
            level.map_err(|too_low| RequestError::Blocked(too_low.to_string()))?;
            match self.pass_to_leader(RepairCall::Compare, deadline).await? {
                Reply::Executed(done) => Ok(done?.position.map_or(0, |at| at.index)),
                other => Err(unexpected(&other)),
            }
        })
    }
}

fn to_reply(served: Served) -> Reply {
    // A repair reply has no v2 index, hence the 0.
    let executed = |(reply, at)| Box::new(Indexed::new(Output::Repair(reply), 0, at));
    Reply::Executed(served.map(executed))
}
