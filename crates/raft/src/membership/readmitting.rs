//! What the other members do for one that is being [repaired](super::repair).

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use openraft::{EntryPayload, RaftState};
use tokio::time::{Instant, timeout_at};

use super::doubt::{Doubt, Position, RepairCall, RepairReply, Report, Roster};
use super::repair::REPORT_TIMEOUT;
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

    /// Takes note of its store's scrub, for the others.
    #[doc(hidden)]
    pub fn note_scrub(&self, is_running: bool, has_found_damage: bool) {
        let mut fence = lock(&self.fence);
        (fence.is_scrubbing, fence.has_found_damage) = (is_running, has_found_damage);
    }

    /// Whether the others are a quorum without this damaged member, none is being repaired, and the
    /// data would come from an intact one. A leader that cannot be spared hands over to such a one.
    #[doc(hidden)]
    pub fn can_be_spared(&self) -> LocalBoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(cluster) = self.peers.cluster().get() else { return false };
            let (roster, mut reports) = self.gather_reports_within(cluster, REPORT_TIMEOUT).await;
            reports.remove(&self.settings.id);
            let serves = |id: &ReplicaId| reports.get(id).is_some_and(|it| it.takes_part);
            let is_intact = |id: &ReplicaId| serves(id) && reports[id].is_intact();
            let has_intact_leader = self.leader().as_ref().is_some_and(is_intact);
            let is_spared = reports.values().all(|it| it.doubt.is_none())
                && (roster.is_quorum(is_intact) || (has_intact_leader && roster.is_quorum(serves)));
            if !is_spared
                && self.leader() == Some(self.settings.id)
                && let Some(to) = roster.all_voters().into_iter().find(is_intact)
            {
                self.transfer_leadership(to, Instant::now() + self.election_timeout()).await;
            }
            is_spared
        })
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
            is_suspect: fence.has_found_damage || fence.is_scrubbing,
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
        replaces_it && Some(position_of(entry.log_id)) > self.admitted_through()
    }

    /// Admissions up to here are superseded: a copy that was made during a repair is admitted again
    /// under the nonce that one of them has replaced.
    fn admitted_through(&self) -> Option<Position> {
        let admission = {
            let fence = lock(&self.fence);
            fence.floor.flatten().filter(|_| fence.doubt == Some(Doubt::Emptied))
        };
        admission.max(self.state.summary().applied.last.map(position_of))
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
