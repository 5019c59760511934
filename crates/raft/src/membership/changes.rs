//! Adds, removes and moves members, one at a time.
//!
//! A new member starts as a learner, which gets the log but does not vote (§4.2.1 of the
//! dissertation); the leader makes it a voter once it has caught up, however often the leader
//! changes meanwhile, unless its [`Admission`] leaves that to an operator. Voters change through
//! joint consensus (§6). A member that is removed no longer hears from the leader. It asks its
//! peers, and learns of its removal from one that has applied it.
//!
//! Start at `change_members`, which runs on the leader. `serve_member_request` has the changes that
//! only etcd's v3 API makes. A change that would be unsafe, or that contradicts the membership,
//! ends as a `conflict`. *Retired* IDs belong to removed members. A member has a *nonce*, the
//! random ID of its store, once it has started.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use identity::ReplicaId;
use kv::RequestError;
use tokio::time::{Instant, sleep, timeout_at};

use crate::core::Core;
use crate::feature_levels::{LEARNER_LEVEL, TREE_LEVEL};
use crate::leadership::placement::transfers::Placement;
use crate::message::{Call, ChangeError, Changed, Lane, MemberChange, NotLeader, Reply};
use crate::reads::Reads;
use crate::state_machine::state::Members;
use crate::transport::peers::RpcError;
use crate::types::admission::{Admission, MAX_LEARNERS, MemberRequest};
use crate::types::{Member, Membership, MembershipChange, Metrics, elapsed_since};

/// How often to check whether a member has caught up or responds.
const TICK: Duration = Duration::from_millis(100);
/// How long a change waits for members to respond.
const NEWCOMER_TIMEOUT: Duration = Duration::from_secs(1);
/// A learner counts as caught up if it lacks at most this many entries, which are quick to send.
const CAUGHT_UP_ENTRIES: u64 = 200;

/// The outcome of a membership change. The outer error means that this replica does not lead.
type ChangeResult = Result<Result<Changed, ChangeError>, NotLeader>;

/// The leader's side of a membership change.
pub struct MemberChanges {
    core: Arc<Core>,
    reads: Arc<Reads>,
    placement: Arc<Placement>,
    /// Held during a membership change, so that only one runs at a time.
    changing: tokio::sync::Mutex<()>,
}

impl MemberChanges {
    pub(crate) fn new(core: Arc<Core>, reads: Arc<Reads>, placement: Arc<Placement>) -> Self {
        MemberChanges { core, reads, placement, changing: Default::default() }
    }

    /// Whether this replica is changing the members.
    pub(crate) fn is_in_progress(&self) -> bool {
        self.changing.try_lock().is_err()
    }

    /// Adds, removes or moves a member, on the leader.
    pub(crate) async fn change_members(
        &self,
        change: &MemberChange,
        deadline: Instant,
    ) -> ChangeResult {
        self.in_turn(deadline, async |members| match change {
            MemberChange::Add { id, peer_url } => {
                let member = Member::new(peer_url.clone(), Admission::Automatic);
                self.add(*id, member, members, deadline).await
            }
            MemberChange::Remove { id } => self.remove(*id, members, deadline).await,
            MemberChange::Update { id, peer_url } => {
                self.update(*id, peer_url, members, deadline).await
            }
        })
        .await
    }

    pub(crate) async fn serve_member_request(
        &self,
        request: &MemberRequest,
        deadline: Instant,
    ) -> ChangeResult {
        self.in_turn(deadline, async |members| {
            if let Err(too_low) = self.core.state.feature_level().require(LEARNER_LEVEL) {
                return conflict(&too_low.to_string());
            }
            match request {
                MemberRequest::Add { id, peer_url, admission } => {
                    self.add(*id, Member::new(peer_url.clone(), *admission), members, deadline)
                        .await
                }
                MemberRequest::Promote { id } => self.promote_learner(*id, members, deadline).await,
            }
        })
        .await
    }

    /// Runs a change on the committed members, once no other change is in progress.
    async fn in_turn(
        &self,
        deadline: Instant,
        change: impl AsyncFnOnce(&Members) -> ChangeResult,
    ) -> ChangeResult {
        let Ok(_turn) = timeout_at(deadline, self.changing.lock()).await else {
            return conflict("another membership change is in progress; try again later");
        };
        // The changes that earlier leaders committed must be applied here first.
        let Ok(position) = timeout_at(deadline, self.reads.confirm_leadership()).await else {
            return Err(NotLeader(None));
        };
        let position = position?;
        if timeout_at(deadline, self.core.state.applied(position.index)).await.is_err() {
            let why = "timed out reading the current membership; try again";
            return Ok(Err(RequestError::Failed(why.into()).into()));
        }
        if is_joint(self.core.state.members().membership.membership())
            && self.finish_change(deadline).await?.is_err()
        {
            return conflict("an earlier membership change is in progress; try again later");
        }
        let members = self.core.state.members();
        if members.url(self.core.id).is_none() {
            // The earlier change removed this replica, so it no longer leads.
            return Err(NotLeader(None));
        }
        change(&members).await
    }

    async fn add(
        &self,
        id: ReplicaId,
        new: Member,
        members: &Members,
        deadline: Instant,
    ) -> ChangeResult {
        let (peer_url, admission) = (&new.peer_url, new.admission());
        let membership = members.membership.membership();
        if members.retired.contains(&id) {
            return conflict(&format!("member {id} was removed; use an id that was never used"));
        }
        let same_url = |(_, member): &(&ReplicaId, &Member)| member.is_at(peer_url);
        match membership.nodes().find(same_url) {
            Some((other, _)) if *other != id => {
                return conflict(&format!("{peer_url} is member {other} already"));
            }
            // This may be a retry after a lost response.
            Some(_)
                if admission == Admission::Automatic
                    && membership.voter_ids().any(|voter| voter == id) =>
            {
                return Ok(Ok(Changed::Done));
            }
            Some((_, old)) if old.admission() == Admission::Learner => {
                return conflict(&format!("member {id} is a learner; promote it with etcdctl"));
            }
            Some(_) if admission != Admission::Automatic => {
                return conflict(&format!("{peer_url} is member {id} already"));
            }
            Some(_) => {}
            None if membership.get_node(&id).is_some() => {
                return conflict(&format!("member {id} already exists, with another address"));
            }
            None if admission == Admission::Learner && members.learner_count() >= MAX_LEARNERS => {
                return conflict(&format!("the cluster has {MAX_LEARNERS} learners already"));
            }
            None => {
                let change = MembershipChange::AddNodes(BTreeMap::from([(id, new.clone())]));
                if let Err(error) = self.commit_change(change, deadline).await? {
                    return Ok(Err(error));
                }
            }
        }
        Ok(Ok(match admission {
            Admission::Automatic => self.promote_newcomer(id, peer_url, deadline).await,
            Admission::Voter | Admission::Learner => Changed::Done,
        }))
    }

    /// Makes a learner a voter. The learner must be running, as the new quorum may depend on it.
    async fn promote_learner(
        &self,
        id: ReplicaId,
        members: &Members,
        deadline: Instant,
    ) -> ChangeResult {
        if !members.is_learner(id) {
            return conflict(&format!("member {id} is not a learner"));
        }
        if self.count_alive(&[id].into(), deadline).await == 0 {
            return conflict(&format!("member {id} is not running or has not caught up"));
        }
        self.commit_change(MembershipChange::AddVoterIds([id].into()), deadline).await
    }

    /// Waits for a new learner to catch up, and promotes it. Returns early if it does not respond.
    async fn promote_newcomer(&self, id: ReplicaId, peer_url: &str, deadline: Instant) -> Changed {
        let timeout = NEWCOMER_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));
        let hello = self.core.peers.call(id, peer_url, Lane::Control, Call::Hello, timeout).await;
        if let Err(RpcError::NotSent(why) | RpcError::MaybeDelivered(why)) = hello {
            return Changed::Learner {
                why: format!("{why}; start it with --join, it votes when it has caught up"),
            };
        }
        loop {
            if caught_up(&self.core.metrics()).contains(&id) && self.promote(id, deadline).await {
                return Changed::Done;
            }
            if Instant::now() + TICK >= deadline {
                return Changed::Learner { why: "it has not caught up yet".into() };
            }
            sleep(TICK).await;
        }
    }

    async fn promote(&self, id: ReplicaId, deadline: Instant) -> bool {
        let change = MembershipChange::AddVoterIds(BTreeSet::from([id]));
        let is_done = matches!(self.commit_change(change, deadline).await, Ok(Ok(Changed::Done)));
        if is_done {
            log::info!("member {id} has caught up and votes now");
        }
        is_done
    }

    async fn remove(&self, id: ReplicaId, members: &Members, deadline: Instant) -> ChangeResult {
        let membership = members.membership.membership();
        if members.retired.contains(&id) {
            // This may be a retry of a removal that another leader has completed.
            return Ok(Ok(Changed::Done));
        }
        if membership.get_node(&id).is_none() {
            return Ok(Err(ChangeError::NotFound(format!("there is no member {id}"))));
        }
        let mut rest: BTreeSet<ReplicaId> = membership.voter_ids().collect();
        if !rest.remove(&id) {
            let change = MembershipChange::RemoveNodes(BTreeSet::from([id]));
            return self.commit_change(change, deadline).await;
        }
        if rest.is_empty() {
            return conflict(&format!("member {id} is the last one"));
        }
        let count = self.count_alive(&rest, deadline).await;
        if count <= rest.len() / 2 {
            return conflict(&format!(
                "only {count} of the other {} voters are reachable and up to date, which is not a \
                 majority; start them, or first remove those that are gone",
                rest.len()
            ));
        }
        if id == self.core.id {
            // A successor removes this replica, so that the cluster is not left without a leader.
            self.step_down(deadline).await;
            if let Some(leader) = self.core.leader().filter(|leader| *leader != id) {
                return Err(NotLeader(Some(leader)));
            }
        }
        // List the members that were added as voters, but are still catching up, as learners.
        // Otherwise the member list would suggest that one of them already replaces the removed
        // voter.
        let pending = membership.nodes().filter(|(other, member)| {
            **other != id && !rest.contains(other) && member.admission() == Admission::Voter
        });
        let as_learner =
            |member: &Member| Member::new(member.peer_url.clone(), Admission::Automatic);
        let learners =
            BTreeMap::from_iter(pending.map(|(other, member)| (*other, as_learner(member))));
        if !learners.is_empty()
            && let Err(error) =
                self.commit_change(MembershipChange::SetNodes(learners), deadline).await?
        {
            return Ok(Err(error));
        }
        self.commit_change(MembershipChange::RemoveVoters(BTreeSet::from([id])), deadline).await
    }

    async fn step_down(&self, deadline: Instant) {
        let deadline = deadline.min(Instant::now() + self.placement.transfer_time());
        Box::pin(self.placement.hand_over(deadline)).await;
    }

    async fn responds_at(&self, id: ReplicaId, url: &str) -> bool {
        let reply =
            self.core.peers.call(id, url, Lane::Control, Call::Probe, NEWCOMER_TIMEOUT).await;
        matches!(reply, Ok(Reply::Probed(_)))
    }

    /// How many of these members respond at the URLs that the member list has for them.
    async fn count_at_their_urls(&self, ids: &BTreeSet<ReplicaId>) -> usize {
        let responds = async |id: &ReplicaId| match self.core.consensus.url_of(*id) {
            Some(url) => *id == self.core.id || self.responds_at(*id, &url).await,
            None => false,
        };
        let responses = futures::future::join_all(ids.iter().map(responds)).await;
        responses.into_iter().filter(|it| *it).count()
    }

    /// Changes a member's address. The other voters must form a quorum until the member has moved.
    /// Unless `ignores_address` is set, the member must also be running, so that it receives the
    /// entry. A member refuses to start at an unregistered address.
    async fn update(
        &self,
        id: ReplicaId,
        peer_url: &str,
        members: &Members,
        deadline: Instant,
    ) -> ChangeResult {
        if let Err(too_low) = self.core.state.feature_level().require(TREE_LEVEL) {
            return conflict(&too_low.to_string());
        }
        let membership = members.membership.membership();
        let Some(member) = membership.get_node(&id) else {
            return Ok(Err(ChangeError::NotFound(format!("there is no member {id}"))));
        };
        match membership.nodes().find(|(_, member)| member.is_at(peer_url)) {
            Some((other, _)) if *other != id => {
                return conflict(&format!("{peer_url} is member {other} already"));
            }
            Some(_) if member.peer_url == peer_url => return Ok(Ok(Changed::Done)),
            Some(_) | None => {}
        }
        let must_learn_it = !self.core.settings.ignores_address && members.nonces.contains_key(&id);
        // A member whose URL was mistyped gets no entries, so also probe it at the new URL.
        if must_learn_it
            && self.count_alive(&[id].into(), deadline).await == 0
            && !self.responds_at(id, peer_url).await
        {
            return conflict(&format!(
                "member {id} must be running to learn its new address; start it at {member}, or \
                 remove it and add a new member"
            ));
        }
        let voters = membership.voter_ids().count();
        let rest: BTreeSet<ReplicaId> = membership.voter_ids().filter(|it| *it != id).collect();
        // With two voters, moving either loses the quorum, and etcd's procedure accepts that
        // outage. The change itself commits, because the leader uses the old address until a call
        // fails.
        let is_pair = self.core.settings.ignores_address && voters == 2 && rest.len() == 1;
        let needed = if is_pair { membership.voter_ids().collect() } else { rest };
        // A member that has just been given a new URL still gets entries at the previous one, so it
        // looks alive even if it has yet to move. Hence the members are also probed at their URLs.
        if !needed.is_empty()
            && (self.count_alive(&needed, deadline).await <= voters / 2
                || voters > 2 && self.count_at_their_urls(&needed).await <= voters / 2)
        {
            return conflict(&format!("the cluster would have no quorum while member {id} moves"));
        }
        if id == self.core.id {
            self.step_down(deadline).await;
            if let Some(leader) = self.core.leader().filter(|leader| *leader != id) {
                return Err(NotLeader(Some(leader)));
            }
        }
        let moved = Member { peer_url: peer_url.into(), nonce: member.nonce };
        let changed =
            self.commit_change(MembershipChange::SetNodes([(id, moved)].into()), deadline).await?;
        if changed.is_ok() && must_learn_it && !self.receives_applied(id, deadline).await {
            let why = format!(
                "the address was changed, but member {id} may not have learned it; restart it at \
                 {peer_url} while the other members are running"
            );
            return Ok(Err(RequestError::Unknown(why).into()));
        }
        Ok(changed)
    }

    /// Waits until a member has all entries that are applied here; false at the deadline.
    async fn receives_applied(&self, id: ReplicaId, deadline: Instant) -> bool {
        let applied = self.core.state.summary().applied.last;
        let matched = || self.core.metrics().replication?.get(&id).copied().flatten();
        while matched() < applied && Instant::now() + TICK < deadline {
            sleep(TICK).await;
        }
        matched() >= applied
    }

    /// Counts the live members among `voters`. A new or busy leader may not have heard from them
    /// lately, so this waits briefly for a majority of them.
    async fn count_alive(&self, voters: &BTreeSet<ReplicaId>, deadline: Instant) -> usize {
        let soon = deadline.min(Instant::now() + NEWCOMER_TIMEOUT);
        loop {
            let count = voters.intersection(&self.alive()).count();
            if count > voters.len() / 2 || Instant::now() + TICK >= soon {
                return count;
            }
            sleep(TICK).await;
        }
    }

    /// The members that have responded to this leader within an election timeout, and could accept
    /// its next entry. So a member that is out of space counts only if it has the whole log.
    fn alive(&self) -> BTreeSet<ReplicaId> {
        let metrics = self.core.metrics();
        let full = self.core.quorum.reachability.full(Instant::now());
        let heard = metrics.heartbeat.clone().unwrap_or_default();
        let answers = heard.into_iter().filter(|(id, last)| {
            let last = last.map(elapsed_since);
            let may_lack = if full.contains(id) { 0 } else { CAUGHT_UP_ENTRIES };
            last.is_some_and(|silence| silence < self.core.settings.election.max)
                && has_log(&metrics, *id, may_lack)
        });
        answers.map(|(id, _)| id).chain([self.core.id]).collect()
    }

    /// Leaves joint consensus, completing a change whose leader died after entering it.
    async fn finish_change(&self, deadline: Instant) -> ChangeResult {
        self.commit_change(MembershipChange::AddVoterIds(BTreeSet::new()), deadline).await
    }

    async fn commit_change(&self, change: MembershipChange, deadline: Instant) -> ChangeResult {
        // A leadership transfer waits for this guard, and delays new entries while it runs.
        let _in_flight = self.placement.handover.admit_entry_by(deadline).await?;
        Ok(match self.core.consensus.change_members(change, deadline).await? {
            Ok(_) => Ok(Changed::Done),
            Err(RequestError::Failed(why)) => Err(ChangeError::Conflict(why)),
            Err(rejection) => Err(rejection.into()),
        })
    }

    /// The leader's periodic membership work: it completes a half-done change, or promotes a
    /// learner that has caught up.
    pub(crate) async fn tend_members(&self, metrics: &Metrics) {
        let Ok(_turn) = self.changing.try_lock() else { return };
        let soon = Instant::now() + Duration::from_secs(1);
        if is_joint(metrics.membership_config.membership()) {
            if let Ok(Err(error)) = self.finish_change(soon).await {
                log::debug!("the change of members that is under way is not done: {error}");
            }
        } else if let Some(id) = caught_up(metrics).first() {
            self.promote(*id, soon).await;
        }
    }
}

fn conflict(why: &str) -> ChangeResult {
    Ok(Err(ChangeError::Conflict(why.into())))
}

/// Whether the membership is a joint configuration, with both the old and the new voters (§6).
fn is_joint(membership: &Membership) -> bool {
    membership.get_joint_config().len() > 1
}

/// The learners that have nearly all of the log, and do not wait for an operator.
fn caught_up(metrics: &Metrics) -> Vec<ReplicaId> {
    let membership = metrics.membership_config.membership();
    let is_kept =
        |id| membership.get_node(&id).is_some_and(|it| it.admission() == Admission::Learner);
    let learners = membership.non_write_voter_ids().filter(|id| !is_kept(*id));
    learners.filter(|id| has_log(metrics, *id, CAUGHT_UP_ENTRIES)).collect()
}

/// Whether another member has this leader's log, except for at most `may_lack` entries.
fn has_log(metrics: &Metrics, id: ReplicaId, may_lack: u64) -> bool {
    let replication = metrics.replication.as_ref();
    let matched = replication.and_then(|all| all.get(&id).copied().flatten());
    let last = metrics.last_log_index.unwrap_or(0);
    matched.is_some_and(|matched| matched.index + may_lack >= last)
}
