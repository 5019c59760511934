//! Starts transfers of leadership: on request, before a leader stops, and to a better member.
//! `Placement` collects each voter's priority, latency and connectivity for `policy.rs`, and runs
//! the transfer with `handover.rs`. To *pin* a leader is to record that an operator chose it. A
//! follower's *standing* is what it reports to its leader: its priority, and the number of voters
//! with which it lacks two-way contact (`unreached`).
//!
//! A leader *yields* when it calls `hand_over`, as before it stops, or hands over because of a slow
//! disk. It then reports priority 0 for a while, so that leadership does not come straight back.
//!
//! A *feature level* says which messages the cluster's members may use. `thrifty` delays entries to
//! the followers that a quorum does not need, and measures each follower's append time.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::join;
use identity::{ReplicaId, is_planted};
use os::lock;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout_at};

use super::handover::{Handover, STEP_TIMEOUT};
use super::policy::{Advice, Policy, Reason, Voter, Voters};
use super::preferences::{FollowerReport, Preferences};
use crate::consensus::Consensus;
use crate::core::Core;
use crate::feature_levels::{LEVEL_5, LEVEL_6};
use crate::message::{Call, Lane, LeadershipCall, PeerRequest, Reply};
use crate::settings::DEFAULT_PRIORITY;
use crate::state_machine::state::State;
use crate::storage::log::SharedLog;
use crate::transport::network::Network;
use crate::transport::peers::OwnPeers;
use crate::transport::quorum_check::QuorumCheck;
use crate::transport::reachability::is_quorum;
use crate::transport::thrifty::Thrifty;
use crate::types::{Membership, Metrics};

const PROBE_INTERVAL: Duration = Duration::from_millis(50);

/// Moves leadership away from this replica, and reports its priority while it follows.
pub struct Placement {
    id: ReplicaId,
    priority: u32,
    election_timeout: Duration,
    consensus: Consensus,
    state: State,
    log: SharedLog,
    peers: OwnPeers,
    quorum: Arc<QuorumCheck>,
    thrifty: Arc<Thrifty>,
    /// Lock order: the locks of `quorum` and `thrifty` may be taken while this one is held.
    preferences: Mutex<Preferences>,
    pub handover: Handover,
}

impl Placement {
    pub fn new(core: &Core, network: &Network) -> Placement {
        let Core { settings, consensus, log, .. } = core;
        Placement {
            id: settings.id,
            priority: settings.priority(),
            election_timeout: settings.election.max,
            consensus: consensus.clone(),
            state: network.state.clone(),
            log: log.clone(),
            peers: network.peers.clone(),
            quorum: network.quorum.clone(),
            thrifty: network.thrifty.clone(),
            preferences: Mutex::default(),
            handover: Handover::new(
                settings.election.max,
                consensus.clone(),
                network.peers.clone(),
            ),
        }
    }

    /// Hands leadership to the best follower, if this replica leads, and waits for a new leader.
    pub(crate) async fn hand_over(&self, deadline: Instant) {
        lock(&self.preferences).note_yield(Instant::now());
        let me = self.id;
        let Some(to) = self.successor(&self.consensus.metrics()) else { return };
        log::info!("replica {me}: handing leadership to replica {}", to.id);
        self.transfer_to(to.id, deadline).await;
    }

    /// Like [`Placement::transfer_to`], for a leader that an operator chose. For five minutes, that
    /// leader then does not hand over because of priorities or a slow disk.
    pub(crate) async fn transfer_and_pin(&self, to: ReplicaId, deadline: Instant) -> bool {
        let (me, term) = (self.id, self.consensus.term());
        if to == me {
            self.pin(term);
            return timeout_at(deadline, self.consensus.until_leading()).await.is_ok();
        }
        log::info!("replica {me}: handing leadership to replica {to} on request");
        let pin = || self.tell(to, PeerRequest::Pin(term + 1), LeadershipCall::Pin(term + 1));
        let prepare = async {
            // Probes and pins concurrently: a distant member has time for only one round trip.
            while !join(self.can_take_over(to), pin()).await.0 && !is_planted!(TransfersBlindly) {
                sleep(PROBE_INTERVAL).await;
            }
        };
        if timeout_at(deadline, prepare).await.is_err() {
            log::warn!(
                "replica {me}: replica {to} cannot take leadership over; check its network and disk"
            );
            return false;
        }
        self.transfer_to(to, deadline).await
    }

    /// Transfers leadership to a follower. Returns whether `to` leads by the deadline.
    pub async fn transfer_to(&self, to: ReplicaId, deadline: Instant) -> bool {
        // Stop delaying entries to the successor, because writes will wait until it has them all.
        self.thrifty.note_successor(to, deadline);
        let append_time = self.thrifty.append_time(Instant::now(), to, self.consensus.term());
        let usual = self.quorum.reachability.distance(to).max(append_time.unwrap_or_default());
        let longest = self.election_timeout + self.quorum_round_trip();
        // `round` is the time that `to` gets to fetch the entries that it lacks: twice its usual
        // latency, but bounded, because writes are paused during the last round.
        let round = (2 * usual).clamp(self.election_timeout / 2, longest);
        let has_moved = self.handover.run(to, round, deadline).await;
        if !has_moved {
            log::warn!("replica {to} did not take leadership over in time; it may be lagging");
        }
        has_moved
    }

    /// How long to wait for a transfer of leadership to a member that keeps up.
    pub(crate) fn transfer_time(&self) -> Duration {
        /// The round trips for catching up, draining entries, the request, votes and a heartbeat.
        const ROUND_TRIPS: u32 = 6;
        STEP_TIMEOUT + ROUND_TRIPS * self.quorum_round_trip()
    }

    /// The round trip to the nearest majority, at most an election timeout; zero if none responds.
    pub(crate) fn quorum_round_trip(&self) -> Duration {
        let members = self.state.members();
        let voters = members.membership.voter_ids();
        let distance = self.quorum.reachability.quorum_distance(Instant::now(), voters);
        distance.unwrap_or_default().min(self.election_timeout)
    }

    /// The follower that can replace this leader without its help, if there is one.
    pub fn replacement(&self) -> Option<ReplicaId> {
        let metrics = self.consensus.metrics();
        let committed = metrics.cluster_committed.map(|id| id.index);
        self.with_voters(&metrics, |voters| voters.replacement(committed).map(|it| it.id))?
    }

    /// Hands leadership to the [replacement](Placement::replacement). A bad link may keep that
    /// follower from catching up by the deadline. If it still responds then, it is asked to
    /// campaign with the log that it has.
    pub(crate) async fn make_way(&self, deadline: Instant) {
        let (me, vote) = (self.id, self.consensus.vote());
        let Some(to) = self.replacement() else { return };
        log::warn!(
            "replica {me}: transferring leadership to replica {to} because it keeps losing its \
             majority; check the network between the members"
        );
        if !self.transfer_to(to, deadline).await && self.can_take_over(to).await {
            self.handover.force(vote, to).await;
        }
    }

    /// Whether the voter that would lead next has the whole log of this leader.
    pub(crate) fn is_successor_caught_up(&self) -> bool {
        let metrics = self.consensus.metrics();
        let matched = self.successor(&metrics).and_then(|it| it.matched);
        matched.is_some() && matched == metrics.last_log_index
    }

    /// Records a follower's reported priority and connectivity.
    pub(crate) fn note_report(&self, from: ReplicaId, standing: FollowerReport) {
        lock(&self.preferences).note_report(Instant::now(), from, standing);
    }

    /// Records that an operator has chosen this replica to lead a term.
    pub(crate) fn pin(&self, term: u64) {
        lock(&self.preferences).pin(Instant::now(), term);
    }

    /// Records where this leader's log ends, by which it judges whether a follower keeps up.
    pub(crate) fn note_last_index(&self, now: Instant) {
        lock(&self.preferences).note_last_index(now, self.consensus.metrics().last_log_index);
    }

    /// Returns the policy's advice, or `None` unless this replica leads.
    pub(crate) fn advice(&self, now: Instant, policy: &mut Policy) -> Option<Advice> {
        let metrics = self.consensus.metrics();
        self.with_voters(&metrics, |voters| policy.advise(now, voters))
    }

    /// Probes the successor, because a transfer to a member that has just failed delays writes.
    pub(crate) async fn can_take_over(&self, to: ReplicaId) -> bool {
        let Some(url) = self.consensus.url_of(to) else { return false };
        let reply = self.peers.call(to, &url, Lane::Control, Call::Probe, STEP_TIMEOUT).await;
        let Ok(Reply::Probed(said)) = reply else { return false };
        // A member that is out of space qualifies only if this leader is out of space too.
        said.can_lead() || said.is_full && self.state.disk().rejects_growth()
    }

    /// Logs the reason, and transfers leadership. Returns whether `to` has taken over.
    pub(crate) async fn hand_over_because(&self, to: ReplicaId, reason: Reason) -> bool {
        let (me, now) = (self.id, Instant::now());
        assert_ne!(to, me, "a successor is a follower");
        match reason {
            Reason::SlowDisk => {
                lock(&self.preferences).note_yield(now);
                let took = self.own_append_time(now).0.unwrap_or_default().as_millis();
                log::warn!(
                    "replica {me}: transferring leadership to replica {to} because its own disk \
                     takes {took} ms for a write, much longer than those of a majority"
                );
            }
            Reason::Reach => log::warn!(
                "replica {me}: transferring leadership to replica {to}, which is in contact with \
                 more members; check the network between the members"
            ),
            Reason::Priority => log::info!(
                "replica {me}: transferring leadership to replica {to}, which has a higher priority"
            ),
        }
        self.transfer_to(to, now + 2 * (STEP_TIMEOUT + self.election_timeout)).await
    }

    /// Sends this follower's `FollowerReport` to the leader, if due. A corrupt member reports
    /// priority 0.
    pub(crate) fn report_to_leader(&self, now: Instant, leader: ReplicaId, is_damaged: bool) {
        // If the round trip to a majority takes half an election timeout, this member's heartbeats
        // would be acknowledged too rarely for it to lead. So it reports all voters as unreached.
        let is_remote = self.quorum_round_trip() >= self.election_timeout / 2;
        let unreached = self.consensus.with_membership(|it| match is_remote {
            true => peer_count(it),
            false => self.quorum.reachability.unreached(now, it),
        });
        let mut preferences = lock(&self.preferences);
        let is_unwilling = is_damaged || preferences.has_yielded(now);
        let priority = if is_unwilling { 0 } else { self.priority };
        if preferences.take_report(now, leader, FollowerReport { priority, unreached }) {
            let request = PeerRequest::Standing { priority, unreached };
            spawn_local(self.tell(leader, request, LeadershipCall::Priority(priority)));
        }
    }

    /// Sends `request`, or the older form `call` at feature level 5. A failure is ignored: reports
    /// are repeated, and a transfer works even if the successor never learns that it was chosen.
    fn tell(
        &self,
        to: ReplicaId,
        request: PeerRequest,
        call: LeadershipCall,
    ) -> impl Future<Output = ()> + use<> {
        let (peers, url, level) =
            (self.peers.clone(), self.consensus.url_of(to), self.state.feature_level());
        async move {
            let Some(url) = url else { return };
            if level >= LEVEL_6 {
                let _ = peers.request(to, &url, Lane::Control, request, STEP_TIMEOUT).await;
            } else if level >= LEVEL_5 {
                let call = Call::Execute { request: PeerRequest::Leadership(call), timeout_ms: 0 };
                let _ = peers.call(to, &url, Lane::Control, call, STEP_TIMEOUT).await;
            }
        }
    }

    fn successor(&self, metrics: &Metrics) -> Option<Voter> {
        self.with_voters(metrics, |voters| voters.successor().copied())?
    }

    /// The median sync latency of this replica's disk, or the age of a pending write if that is
    /// longer. Also returns when the value was observed.
    fn own_append_time(&self, now: Instant) -> (Option<Duration>, Option<Instant>) {
        let log = lock(&self.log);
        let (typical, writing) = (log.sync_times.median(), log.waiting_since().map(|it| now - it));
        if writing > typical { (writing, Some(now)) } else { (typical, log.synced_at) }
    }

    /// Calls `look` with the state of all voters. Returns `None` unless this replica leads.
    fn with_voters<T>(&self, metrics: &Metrics, look: impl FnOnce(&Voters<'_>) -> T) -> Option<T> {
        let (me, now, reachability) = (self.id, Instant::now(), &self.quorum.reachability);
        let (replication, membership) =
            (metrics.replication.as_ref()?, metrics.membership_config.membership());
        // These three come from the members' recent replies to this leader's probes. The `eligible`
        // ones can lead: they are in contact with a quorum, and are not full. `own_unreached`
        // counts the voters that have not confirmed that they can call this leader. The `cut_off`
        // ones say that they cannot, so their reports do not arrive either.
        let (eligible, preferences) = (reachability.eligible(now), lock(&self.preferences));
        let own_unreached = reachability.unreached(now, membership);
        let cut_off = reachability.cut_off(now);
        let has_reports = self.state.feature_level() >= LEVEL_6;
        let can_report = |id| has_reports && !cut_off.contains(&id);
        // A *remote* follower reports all voters as unreached, as it does if it is too far from a
        // majority to lead (see `report_to_leader`).
        let is_remote = |id| preferences.standing_of(now, id).unreached >= peer_count(membership);
        let remote = membership.voter_ids().filter(|id| *id != me && is_remote(*id)).count() as u32;
        let follower = |id| {
            let matched = replication.get(&id).copied().flatten().map(|it| it.index);
            let FollowerReport { priority, unreached } = preferences.standing_of(now, id);
            // To judge `needs_leader`, assume that the follower cannot reach the remote voters.
            // Without reports, assume that it misses as many voters as this leader does.
            let assumed = if has_reports { remote } else { own_unreached };
            let needs_leader = needs_leader(membership, me, unreached.max(assumed));
            // A follower that is far from a majority reports all voters as unreached. Ignore that,
            // so that distance does not override priorities. `is_eligible` covers lost contact.
            let unreached =
                if unreached < peer_count(membership) { unreached } else { own_unreached };
            Voter {
                id,
                priority,
                // A follower that cannot report must not look better connected than this leader.
                unreached: if can_report(id) { unreached } else { unreached.max(own_unreached) },
                append_time: self.thrifty.append_time(now, id, metrics.current_term),
                distance: reachability.distance(id),
                // A recent reply is not enough: no later probe may be overdue (`is_responsive`).
                is_eligible: eligible.contains(&id) && reachability.is_responsive(now, id),
                needs_leader,
                is_caught_up: preferences.is_caught_up(matched),
                matched,
            }
        };
        let followers = membership.voter_ids().filter(|id| *id != me).map(follower).collect();
        let is_pinned = preferences.is_pinned(now, metrics.current_term);
        drop(preferences);
        let (append_time, observed_at) = self.own_append_time(now);
        // Below level 5 followers report no priorities, so the leader ignores its own too.
        let knows_priorities = self.state.feature_level() >= LEVEL_5;
        let leader = Voter {
            id: me,
            priority: if knows_priorities { self.priority } else { DEFAULT_PRIORITY },
            append_time,
            distance: Duration::ZERO,
            is_eligible: true,
            unreached: own_unreached,
            needs_leader: true,
            is_caught_up: true,
            matched: metrics.last_log_index,
        };
        let is_quorum = |voters: &_| is_quorum(voters, membership);
        Some(look(&Voters {
            leader,
            observed_at,
            followers,
            is_pinned,
            election_timeout: self.election_timeout,
            is_quorum: &is_quorum,
        }))
    }
}

/// How many other voters a voter has.
fn peer_count(membership: &Membership) -> u32 {
    membership.voter_ids().skip(1).count() as u32
}

/// Whether a follower that cannot reach `unreached` voters may need `leader` to form a majority.
/// It does if the followers that remain, itself included, are at most half of a set of voters.
fn needs_leader(membership: &Membership, leader: ReplicaId, unreached: u32) -> bool {
    membership.get_joint_config().iter().any(|voters| {
        let followers = voters.iter().filter(|id| **id != leader).count();
        followers.saturating_sub(unreached as usize) <= voters.len() / 2
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::types::Member;

    #[test]
    fn a_follower_needs_its_leader_once_as_many_voters_are_missing_as_may_fail() {
        for (voters, missing) in [(2, 0), (3, 1), (4, 1), (5, 2), (7, 3)] {
            let nodes = BTreeMap::from_iter((1..=voters).map(|id| (id, Member::default())));
            let membership = Membership::new(vec![(1..=voters).collect()], nodes).unwrap();
            let fewest = (0..).find(|unreached| needs_leader(&membership, 1, *unreached));
            assert_eq!(fewest, Some(missing), "of {voters}");
        }
    }
}
