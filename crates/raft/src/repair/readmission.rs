//! Answers the calls of a member that is being [repaired](super): any member reports on its own
//! store and log, and the leader permits the repair and readmits the member.

use std::collections::BTreeSet;

use identity::{Nonce, ReplicaId};
use kv::v2::Indexed;
use kv::{LogPosition, RequestError};
use os::lock;
use tokio::time::{Instant, timeout_at};

use super::permits::Denial;
use crate::feature_levels::REPAIR_LEVEL;
use crate::message::{Call, Lane, NotLeader, PeerRequest, Reply};
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::types::command::{LogCommand, Output};
use crate::types::reports::{KnownMembership, RepairCall, RepairReply, Report};
use crate::types::{Entry, Payload, Request, Response, position_of};

type Served = Result<(RepairReply, Option<LogPosition>), RequestError>;

impl Replica {
    /// Whether the cluster has reached the feature level that repairs and state comparisons need.
    pub fn has_repair_level(&self) -> bool {
        self.repair.has_level()
    }

    /// The voters that respond but cannot help a quorum, as during a repair.
    pub fn unfit_members(&self) -> BTreeSet<ReplicaId> {
        let members = self.state.members();
        let mut unfit =
            self.quorum.reachability.unfit(Instant::now(), members.membership.membership());
        unfit.extend(self.doubt().map(|_| self.settings.id));
        unfit
    }

    /// Builds this replica's report for member `to`.
    pub(crate) async fn report(&self, to: ReplicaId) -> Report {
        let members = self.newest_members().await.unwrap_or_default();
        let member_list = KnownMembership {
            since: members.log_id().map(position_of),
            voters: members.membership().get_joint_config().clone(),
            urls: members.nodes().map(|(id, it)| (*id, it.peer_url.clone())).collect(),
        };
        // Read in this order, so that the reported log includes the applied entry.
        let applied = self.state.summary().applied;
        let term_ends = self.consensus.term_ends().await.unwrap_or_default();
        let term = self.metrics().current_term;
        let last_applied = self.state.summary().applied.last;
        let reported = self.repair.member_list();
        let log = lock(&self.log);
        Report {
            doubt: self.repair.doubt(),
            takes_part: self.takes_part(),
            is_suspect: self.repair.is_suspect(),
            life: self.settings.seed,
            has_served: self.repair.has_served(log.last.map(position_of)),
            term: log.vote.map_or(0, |vote| vote.leader_id.term).max(term),
            last: log.last.max(last_applied).map(position_of),
            applied: applied.last.map(position_of),
            term_ends,
            member_list: if reported.since > member_list.since { reported } else { member_list },
            known_count: log.generations.of(to).count,
            resumed_with: self.repair.resumed_with(),
            digest: self.repair.digest(),
        }
    }

    /// Serves a repair call. The repaired member may ask any member, which forwards to the leader.
    pub(crate) async fn serve_repair(
        &self,
        from: ReplicaId,
        call: RepairCall,
        deadline: Instant,
    ) -> Result<Reply, NotLeader> {
        let served = match call {
            RepairCall::Report => Ok((RepairReply::Report(self.report(from).await.into()), None)),
            RepairCall::Retired => {
                Ok((RepairReply::Retired(self.state.members().retired.clone()), None))
            }
            RepairCall::Scrub => {
                self.repair.request_scrub(from);
                Ok((RepairReply::Applied(true), None))
            }
            _ if !self.takes_part() => return Err(NotLeader(None)),
            RepairCall::Confirm(id) | RepairCall::Admit { id, .. }
                if id == from && !self.counts_old_vote() =>
            {
                let request = PeerRequest::Repair(call);
                let call = |timeout_ms| Call::Execute { request: request.clone(), timeout_ms };
                let reply = self.at_leader(deadline, Lane::Members, call).await;
                return Ok(reply.unwrap_or_else(|rejection| Reply::Executed(Err(rejection))));
            }
            call => timeout_at(deadline, self.lead_repair(call, deadline)).await.unwrap_or_else(
                |_| {
                    Ok(Err(RequestError::Unknown(
                        "no quorum of the other members confirmed it in time".into(),
                    )))
                },
            )?,
        };
        let executed = |(reply, at)| Box::new(Indexed::new(Output::Repair(reply), 0, at));
        Ok(Reply::Executed(served.map(executed)))
    }

    fn counts_old_vote(&self) -> bool {
        ShortcutBug::CountsOldVote.is_planted() && self.metrics().state.is_leader()
    }

    /// Serves a call on the leader. `Confirm` and `Admit` fail unless the named member may be
    /// repaired now. `Confirm` then only responds, whereas `Admit` and `Compare` are appended to
    /// the Raft log.
    async fn lead_repair(&self, call: RepairCall, deadline: Instant) -> Result<Served, NotLeader> {
        let failed = |why: String| Ok(Err(RequestError::Failed(why)));
        let counts_old_vote = self.counts_old_vote();
        if !counts_old_vote {
            self.state.applied(self.confirm_leadership().await?.index).await;
        }
        if let Err(too_low) = self.state.feature_level().require(REPAIR_LEVEL) {
            return Ok(Err(RequestError::Blocked(too_low.to_string())));
        }
        if let RepairCall::Confirm(id) | RepairCall::Admit { id, .. } = call {
            let members = self.state.members();
            if members.url(id).is_none() || id == self.settings.id {
                return failed(format!("replica {id} is not a follower in this cluster"));
            }
            let known = members.nonces.get(&id).copied();
            let claimed =
                if let RepairCall::Admit { nonce, .. } = call { Some(nonce) } else { None };
            if let Err(denial) = self.give_turn(id, claimed).await {
                return failed(denial.to_string());
            }
            if let RepairCall::Confirm(_) = call {
                return Ok(Ok((
                    RepairReply::Confirmed(known, self.generations().of(id).count),
                    None,
                )));
            }
            if counts_old_vote {
                return Ok(Ok((
                    RepairReply::Applied(true),
                    self.state.summary().applied.position(),
                )));
            }
        }
        let request = Request::Execute(vec![LogCommand::Repair(call)]);
        let _in_flight = self.placement.handover.admit_entry_by(deadline).await?;
        Ok(self.consensus.propose(request, deadline).await?.map(|written| {
            let is_done =
                |(output, _): &(Output, u64)| *output == Output::Repair(RepairReply::Applied(true));
            let is_done =
                matches!(&written.response, Response::Executed(all) if all.iter().all(is_done));
            (RepairReply::Applied(is_done), Some(written.position))
        }))
    }

    /// Lets a member begin its repair. `claimed` is the nonce of the store about to be admitted.
    async fn give_turn(&self, id: ReplicaId, claimed: Option<Nonce>) -> Result<(), Denial> {
        let cluster = self.peers.cluster().get().expect("a leader has a cluster");
        let (member_list, reports) = self.gather_reports(cluster).await;
        if let Some(claimed) = claimed {
            let url = member_list.urls.get(&id).ok_or(Denial::NotAtItsUrl)?.clone();
            let there =
                self.identify(&[(id, url)].into()).await.pop().and_then(|(_, identity)| identity);
            there.filter(|identity| identity.nonce == claimed).ok_or(Denial::NotAtItsUrl)?;
        }
        let given = self.repair.give_turn(id, claimed.is_some(), &member_list, &reports);
        if given == Err(Denial::SourceDamaged) {
            self.hand_over_to_intact(&member_list, &reports).await;
        }
        given
    }

    /// Rejects the calls that this replica must not serve while a store is untrusted.
    pub(crate) fn check_fence(&self, call: &Call) -> Result<(), String> {
        let is_served = match call {
            Call::Vote(rpc) | Call::PreVote(rpc) => {
                let last = rpc.last_log_id.map(position_of);
                if !self.repair.is_electable(last) && last >= lock(&self.log).last.map(position_of)
                {
                    return Err(
                        "another member has applied entries that the candidate lacks".into()
                    );
                }
                self.repair.condition().may_vote(last)
            }
            Call::TransferLeader(_) => self.doubt().is_none(),
            Call::Announce(_) | Call::Join(_) => self.repair.condition().is_witness(),
            Call::Append(rpc) => {
                let mut admissions = rpc.entries.iter().filter(|it| self.admits_another_store(it));
                !admissions.any(|it| self.repair.stop_if_replaced_at(position_of(it.log_id)))
            }
            _ => true,
        };
        is_served
            .then_some(())
            .ok_or_else(|| format!("replica {} is being repaired", self.settings.id))
    }

    fn admits_another_store(&self, entry: &Entry) -> bool {
        let Payload::Normal(Request::Execute(commands)) = &entry.payload else { return false };
        matches!(commands[..], [LogCommand::Repair(RepairCall::Admit { id, replaces, nonce })]
            if id == self.settings.id && replaces != Some(nonce) && replaces == Some(lock(&self.log).nonce))
    }
}
