//! What the other members do for one that is being [repaired](super::repair).

use std::collections::BTreeSet;

use tokio::time::{Instant, timeout_at};

use super::cause::Cause;
use super::condition::Event;
use super::doubt::{RepairCall, RepairReply, Report, Roster};
use super::turns::Denial;
use crate::machine::command::{Command, Output};
use crate::message::{Call, Lane, NotLeader, Reply};
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::support::levels::REPAIR_LEVEL;
use crate::support::lock::lock;
use crate::types::{Entry, Payload, Request, Response, position_of};
use identity::{Nonce, ReplicaId};
use kv::v2::Indexed;
use kv::{LogPosition, Refusal};

type Served = Result<(RepairReply, Option<LogPosition>), Refusal>;

impl Replica {
    /// Whether its cluster has the feature level for repairs and comparisons.
    #[doc(hidden)]
    pub fn has_repair_level(&self) -> bool {
        let stamp = self.state.disk().feature_level().unwrap_or_default();
        stamp.max(self.state.feature_level()) >= REPAIR_LEVEL
    }

    /// The voters that respond but cannot help a quorum, as during a repair.
    #[doc(hidden)]
    pub fn unfit_members(&self) -> BTreeSet<ReplicaId> {
        let members = self.state.members();
        let mut unfit =
            self.quorum.reachability.unfit(Instant::now(), members.membership.membership());
        unfit.extend(self.doubt().map(|_| self.settings.id));
        unfit
    }

    /// What this replica tells a member.
    pub(super) async fn report(&self, to: ReplicaId) -> Report {
        let members = self.newest_members().await.unwrap_or_default();
        let roster = Roster {
            since: members.log_id().map(position_of),
            voters: members.membership().get_joint_config().clone(),
            urls: members.nodes().map(|(id, it)| (*id, it.peer_url.clone())).collect(),
        };
        // In this order, so that the log has what is applied.
        let applied = self.state.summary().applied;
        let term_ends = self.consensus.term_ends().await.unwrap_or_default();
        let (term, is_suspect) = (self.metrics().current_term, lock(&self.scrubs).is_suspect());
        let (digest, last_applied) = (lock(&self.digests).own, self.state.summary().applied.last);
        let (log, repair) = (lock(&self.log), lock(&self.repair));
        Report {
            doubt: repair.condition.doubt(),
            takes_part: self.takes_part(),
            is_suspect,
            life: self.settings.seed,
            has_served: log.last.map(position_of) != repair.first_last,
            term: log.vote.map_or(0, |vote| vote.leader_id.term).max(term),
            last: log.last.max(last_applied).map(position_of),
            applied: applied.last.map(position_of),
            term_ends,
            roster: if repair.roster.since > roster.since { repair.roster.clone() } else { roster },
            known_count: log.generations.of(to).count,
            resumed_with: repair.resumed_with.clone(),
            digest,
        }
    }

    /// Serves a call. The member that it concerns may ask anybody, who passes it to the leader.
    pub(crate) async fn serve_repair(
        &self,
        from: ReplicaId,
        call: RepairCall,
        deadline: Instant,
    ) -> Result<Reply, NotLeader> {
        let served = match call {
            RepairCall::Report => Ok((RepairReply::Report(self.report(from).await.into()), None)),
            RepairCall::Scrub => {
                lock(&self.scrubs).request(from);
                self.scrub_due.notify_one();
                Ok((RepairReply::Applied(true), None))
            }
            _ if !self.takes_part() => return Err(NotLeader(None)),
            RepairCall::Confirm(id) | RepairCall::Admit { id, .. }
                if id == from && !self.counts_old_vote() =>
            {
                let command = Command::Repair(call);
                let call = |timeout_ms| Call::Execute { command: command.clone(), timeout_ms };
                let reply = self.at_leader(deadline, Lane::Members, call).await;
                return Ok(reply.unwrap_or_else(|refusal| Reply::Executed(Err(refusal))));
            }
            call => timeout_at(deadline, self.lead_repair(call, deadline)).await.unwrap_or_else(
                |_| {
                    Ok(Err(Refusal::Unknown(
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

    async fn lead_repair(&self, call: RepairCall, deadline: Instant) -> Result<Served, NotLeader> {
        let failed = |why: String| Ok(Err(Refusal::Failed(why)));
        let counts_old_vote = self.counts_old_vote();
        if !counts_old_vote {
            self.state.applied(self.confirm_leadership().await?.index).await;
        }
        if let Err(too_low) = self.state.feature_level().require(REPAIR_LEVEL) {
            return failed(too_low.to_string());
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
        let request = Request::Execute(vec![Command::Repair(call)]);
        Ok(self.consensus.propose(request, deadline).await?.map(|written| {
            let is_done =
                |(output, _): &(Output, u64)| *output == Output::Repair(RepairReply::Applied(true));
            let is_done =
                matches!(&written.response, Response::Executed(all) if all.iter().all(is_done));
            (RepairReply::Applied(is_done), Some(written.position))
        }))
    }

    /// `claimed` is the nonce of the store that is about to be admitted.
    async fn give_turn(&self, id: ReplicaId, claimed: Option<Nonce>) -> Result<(), Denial> {
        let cluster = self.peers.cluster().get().expect("a leader has a cluster");
        let (roster, reports) = self.gather_reports(cluster).await;
        if let Some(claimed) = claimed {
            let url = roster.urls.get(&id).ok_or(Denial::NotAtItsUrl)?.clone();
            let there =
                self.identify(&[(id, url)].into()).await.pop().and_then(|(_, identity)| identity);
            there.filter(|identity| identity.nonce == claimed).ok_or(Denial::NotAtItsUrl)?;
        }
        let now = self.started.elapsed();
        let given = lock(&self.turn).request(id, now, (&roster, &reports), &mut lock(&self.scrubs));
        match given {
            Ok(()) if claimed.is_some() => lock(&self.scrubs).forget(id),
            Err(Denial::Verifying) => self.scrub_due.notify_one(),
            Err(Denial::SourceDamaged) => self.hand_over_to_intact(&roster, &reports).await,
            Ok(()) | Err(_) => {}
        }
        given
    }

    /// What a replica in doubt does not serve, and why.
    pub(crate) fn check_fence(&self, call: &Call) -> Result<(), String> {
        let is_served = match call {
            Call::Vote(rpc) | Call::PreVote(rpc) => {
                let last = rpc.last_log_id.map(position_of);
                if !self.is_electable(last) && last >= lock(&self.log).last.map(position_of) {
                    return Err(
                        "another member has applied entries that the candidate lacks".into()
                    );
                }
                lock(&self.repair).condition.may_vote(last)
            }
            Call::TransferLeader(_) => self.doubt().is_none(),
            Call::Announce(_) | Call::Join(_) => lock(&self.repair).condition.is_witness(),
            Call::Append(rpc) if rpc.entries.iter().any(|it| self.is_replaced_by(it)) => {
                self.handle(Event::Rejected(Cause::Replaced));
                false
            }
            _ => true,
        };
        is_served
            .then_some(())
            .ok_or_else(|| format!("replica {} is being repaired", self.settings.id))
    }

    fn is_replaced_by(&self, entry: &Entry) -> bool {
        let Payload::Normal(Request::Execute(commands)) = &entry.payload else { return false };
        let replaces_it = matches!(commands[..], [Command::Repair(RepairCall::Admit { id, replaces, nonce })]
            if id == self.settings.id && replaces != Some(nonce) && replaces == Some(lock(&self.log).nonce));
        // A copy that was made during a repair is admitted again under the nonce that it had.
        replaces_it && Some(position_of(entry.log_id)) > lock(&self.repair).admission
    }
}
