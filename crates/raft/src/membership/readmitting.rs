//! What the other members do for one that is being [repaired](super::repair).

use std::collections::BTreeSet;
use std::time::Duration;

use openraft::{EntryPayload, RaftState};
use tokio::time::{Instant, timeout_at};

use super::doubt::{Doubt, Position, RepairCall, RepairReply, Report, Roster};
use crate::machine::command::{Command, Output};
use crate::machine::state::position;
use crate::message::{Call, Lane, NotLeader, Reply};
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::support::levels::REPAIR_LEVEL;
use crate::support::lock::lock;
use crate::transport::peers::End;
use crate::types::{Entry, Request, Response, Types, position_of};
use identity::ReplicaId;
use kv::v2::Indexed;
use kv::{LogPosition, Refusal};

/// How long a member whose turn it is may take to show that it is fetching.
const ADMISSION_TIME: Duration = Duration::from_secs(2);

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
        let term_ends = self.raft.with_raft_state(term_ends).await.unwrap_or_default();
        let (applied, term) = (self.state.summary().applied, self.metrics().current_term);
        let (log, fence) = (lock(&self.log), lock(&self.fence));
        Report {
            doubt: fence.doubt,
            takes_part: self.takes_part(),
            is_suspect: fence.has_found_damage || fence.is_scrubbing || fence.is_scrub_wanted,
            life: self.settings.seed,
            has_served: log.last.map(position_of) != fence.first_last,
            term: log.vote.map_or(0, |vote| vote.leader_id.term).max(term),
            last: log.last.max(applied.last).map(position_of),
            applied: applied.last.map(position_of),
            term_ends,
            roster: if fence.roster.since > roster.since { fence.roster.clone() } else { roster },
            known_count: log.generations.of(to).count,
            resumed_with: fence.resumed_with.clone(),
            digest: fence.digest,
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
                lock(&self.fence).is_scrub_wanted = true;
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
            // A member that keeps its store needs no turn.
            let known = members.nonces.get(&id).copied();
            let keeps_store =
                matches!(call, RepairCall::Admit { nonce, .. } if Some(nonce) == known);
            if !keeps_store && let Some(other) = self.who_is_repaired(id).await {
                return failed(format!("member {other} is being repaired first"));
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
        let proposed = self.raft.client_write(Request::Execute(vec![Command::Repair(call)]));
        Ok(self.commit(proposed, deadline).await?.map(|written| {
            let is_done =
                |(output, _): &(Output, u64)| *output == Output::Repair(RepairReply::Applied(true));
            let is_done =
                matches!(&written.data, Response::Executed(all) if all.iter().all(is_done));
            (RepairReply::Applied(is_done), Some(position(&written.log_id)))
        }))
    }

    /// Another member that is fetching its data. If there is none, this one takes the turn.
    async fn who_is_repaired(&self, id: ReplicaId) -> Option<ReplicaId> {
        let (_, reports) = self.gather_reports(self.peers.cluster().get()?).await;
        if reports.get(&id).is_some_and(|it| it.doubt == Some(Doubt::Torn)) {
            return None;
        }
        let is_fetching = |it: &Report| it.doubt == Some(Doubt::Emptied) && it.takes_part;
        let fetching = reports.iter().filter(|(_, it)| is_fetching(it)).map(|(id, _)| *id);
        let is_done = |id| reports.get(&id).is_some_and(|it| it.doubt.is_none());
        let mut fence = lock(&self.fence);
        let latest =
            fence.admitted.filter(|(id, at)| at.elapsed() < ADMISSION_TIME && !is_done(*id));
        let other = fetching.chain(latest.map(|it| it.0)).find(|other| *other != id);
        if other.is_none() {
            fence.admitted = Some((id, Instant::now()));
        }
        other.filter(|_| !ShortcutBug::RepairsTwoAtOnce.is_planted())
    }

    /// What a replica in doubt does not serve, and why.
    pub(crate) fn check_fence(&self, call: &Call) -> Result<(), String> {
        let is_served = match call {
            Call::Vote(rpc) | Call::PreVote(rpc) => {
                lock(&self.fence).may_vote(rpc.last_log_id.map(position_of))
            }
            Call::TransferLeader(_) => lock(&self.fence).doubt.is_none(),
            Call::Announce(_) | Call::Join(_) => !lock(&self.fence).knows_nothing(),
            Call::Append(rpc) if rpc.entries.iter().any(|it| self.is_replaced_by(it)) => {
                let why = "another process has taken its place in the cluster, with a new store";
                self.peers.set_confirmed(false);
                self.peers.end(End::Refused(why.into()));
                false
            }
            _ => true,
        };
        is_served
            .then_some(())
            .ok_or_else(|| format!("replica {} is being repaired", self.settings.id))
    }

    fn is_replaced_by(&self, entry: &Entry) -> bool {
        let EntryPayload::Normal(Request::Execute(commands)) = &entry.payload else { return false };
        let replaces_it = matches!(commands[..], [Command::Repair(RepairCall::Admit { id, replaces, nonce })]
            if id == self.settings.id && replaces != Some(nonce) && replaces == Some(lock(&self.log).nonce));
        // A copy that was made during a repair is admitted again under the nonce that it had.
        replaces_it && Some(position_of(entry.log_id)) > lock(&self.fence).admission
    }
}

/// See [`Report::term_ends`].
fn term_ends(state: &RaftState<Types>) -> Vec<Position> {
    const MAX_TERMS: usize = 64;
    let (ids, mut ends) = (&state.log_ids, Vec::new());
    let mut next = ids.last().copied().map(position_of);
    while let Some((term, index)) = next.filter(|_| ends.len() < MAX_TERMS) {
        ends.push((term, index));
        let (mut low, mut high) = (ids.purged().map_or(0, |it| it.index), index);
        next = None;
        while low < high {
            let middle = low.midpoint(high);
            match ids.get(middle).map(position_of).filter(|it| it.0 < term) {
                Some(earlier) => (next, low) = (Some(earlier), middle + 1),
                None => high = middle,
            }
        }
    }
    if next.is_none() {
        ends.push(ids.purged().copied().or(ids.get(0)).map(position_of).unwrap_or_default());
    }
    ends.reverse();
    ends
}
