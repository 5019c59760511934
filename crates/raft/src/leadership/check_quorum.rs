//! Makes a leader step down if it loses its quorum, no quorum can call it, or its disk hangs.
//!
//! Raft elects no new leader while heartbeats arrive, even if their sender cannot commit. Two
//! checks prevent that:
//!
//! 1. A leader that has not heard from a quorum for the longest election timeout stops sending
//!    heartbeats and entries, so that its lease expires on the followers. It no longer counts as
//!    the leader (§6.2 of the dissertation: it steps down). It resumes once a quorum responds to
//!    its probes, unless another leader was elected. The same applies if a disk write has been
//!    pending for four times as long: some disks stall at times, and the followers' disks may be no
//!    better.
//! 2. A leader whose heartbeats arrive, but that no quorum can call, or whose disk or memory is
//!    full, hands over to a healthier voter. A follower in that condition lets the others campaign
//!    first. A leader that [keeps losing its quorum](super::flapping), as behind a congested link,
//!    hands over too.
//!
//! So a leader withholds heartbeats only while it cannot commit, and never stops a working quorum.
//!
//! openraft keeps such a leader, and only rejects its appends. Its own setting for the first check
//! (`quorum_loss_probe_interval`) periodically lets heartbeats through.
//!
//! A follower can take over if it has all committed entries, and is in contact with a nearby
//! majority that does not include the leader. If no follower can, the leader stays and serves
//! whenever it has a majority. A follower that lets the others campaign first campaigns itself
//! after two rounds, because it may be the only member with all committed entries.
//!
//! A *probe* is a periodic call between voters, whose reply says whether the receiver can call back
//! and could lead. A leader's *lease* is the time for which followers reject votes after hearing
//! from it.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use identity::{ReplicaId, is_planted};
use os::lock;
use tokio::time::Instant;

use super::callbacks::ExpiryGuard;
use super::flapping::QuorumLosses;
use super::placement::transfers::Placement;
use crate::capacity::Capacity;
use crate::core::Core;
use crate::message::{Call, Lane, Probed, Reply};
use crate::transport::quorum_check::UNREACHED_ELECTIONS;
use crate::transport::reachability::is_quorum;
use crate::trust::Trust;
use crate::types::{Metrics, elapsed_since};

/// The state that the quorum check keeps from one tick to the next.
struct CheckState {
    /// The term in which this replica leads, and when this check first saw it lead in that term.
    leads: Option<(u64, Instant)>,
    outages: QuorumLosses,
    /// When this replica last probed the voters, and its last log index at that time.
    probed: Option<(Instant, Option<u64>)>,
    /// The earliest time at which `check_callable` may start another transfer.
    hands_over_at: Instant,
    /// The end of a forced silence, which only a planted bug sets.
    silent_until: Option<Instant>,
    /// The last leader that was seen.
    leader: Option<ReplicaId>,
    is_stalled: bool,
}

/// Probes the other voters, and runs the two checks.
pub struct QuorumMonitor {
    pub core: Arc<Core>,
    pub capacity: Arc<Capacity>,
    pub trust: Arc<Trust>,
    pub placement: Arc<Placement>,
    pub expiry_guard: Arc<ExpiryGuard>,
}

impl QuorumMonitor {
    /// Checks the quorum periodically until the replica stops.
    pub(crate) async fn check_quorum(self: Arc<Self>) {
        let now = Instant::now();
        let mut state = CheckState {
            leads: None,
            outages: QuorumLosses::default(),
            probed: None,
            hands_over_at: now,
            silent_until: None,
            leader: None,
            is_stalled: false,
        };
        loop {
            let leads = self.core.consensus.elected() == Some(self.core.id);
            self.core.tick(self.core.settings.heartbeat * if leads { 1 } else { 2 }).await;
            let metrics = self.core.metrics();
            if metrics.running_state.is_err() {
                return;
            }
            if let Some(leader) = self.core.leader().filter(|leader| state.leader != Some(*leader))
            {
                state.leader = Some(leader);
                self.core.quorum.leader_changes.fetch_add(1, Ordering::Relaxed);
            }
            let now = Instant::now();
            state.is_stalled = self.check_stall(now, &metrics, state.is_stalled);
            let voters = metrics.membership_config.membership().voter_ids();
            let voters: Vec<ReplicaId> = voters.collect();
            // A replica that is being removed may lead until its removal is committed.
            let me = self.core.id;
            if !voters.contains(&me) && metrics.current_leader != Some(me) {
                continue;
            }
            let is_due = |(at, index)| now >= at + self.probe_interval(&metrics, index);
            if state.probed.is_none_or(is_due) {
                state.probed = Some((now, metrics.last_log_index));
                self.probe(now, &voters);
            }
            self.check_responses(now, &metrics, &mut state);
            self.check_callable(now, &metrics, &mut state).await;
        }
    }

    /// The time between probes. It is longer if all is healthy and the log has not grown since.
    fn probe_interval(&self, metrics: &Metrics, probed_index: Option<u64>) -> Duration {
        let (me, election) = (self.core.id, self.core.settings.election);
        let mut voters = metrics.membership_config.membership().voter_ids();
        let is_idle = metrics.last_log_index == probed_index
            && (self.core.leader() == Some(me)
                || self.core.leader_contact.silence() < election.min)
            && voters.all(|id| id == me || self.core.quorum.reachability.is_healthy(id));
        if is_idle { 2 * election.max } else { election.max / 2 }
    }

    /// Probes all other voters.
    fn probe(&self, now: Instant, voters: &[ReplicaId]) {
        for id in voters.iter().copied().filter(|id| *id != self.core.id) {
            let Some(url) = self.core.consensus.url_of(id) else { continue };
            // A probe may have to connect first.
            let timeout = 2 * self.core.settings.election.max;
            let reply = self.core.peers.call(id, &url, Lane::Control, Call::Probe, timeout);
            self.core.quorum.reachability.note_sent(now, id);
            let quorum = self.core.quorum.clone();
            tokio::task::spawn_local(async move {
                if let Ok(Reply::Probed(said)) = reply.await {
                    quorum.reachability.note_answer(now, id, said);
                }
            });
        }
    }

    /// Responds to another voter's probe.
    pub(crate) fn answer_probe(&self, from: ReplicaId) -> Reply {
        let (now, reachability) = (Instant::now(), &self.core.quorum.reachability);
        let account = self.core.state.disk().account();
        let is_full = account.shortage().is_some();
        Reply::Probed(Probed {
            reaches_prober: reachability.reaches(now, from),
            is_eligible: (!is_full || self.capacity.frees_enough(&account))
                && !self.capacity.disk_hangs()
                && !self.capacity.is_displaced()
                && self.trust.doubt().is_none()
                && self.core.consensus.with_membership(|it| reachability.is_eligible(now, it)),
            is_full,
        })
    }

    /// Checks that a quorum responds to this leader, and that its disk completes writes. Without
    /// acknowledgements the quorum `is_lost`. The leader also withholds heartbeats (`is_silent`) if
    /// no quorum responds to its probes either, or if its disk hangs.
    fn check_responses(&self, now: Instant, metrics: &Metrics, state: &mut CheckState) {
        if is_planted!(HeartbeatsWithoutQuorum) {
            return;
        }
        let (me, longest) = (self.core.id, self.core.settings.election.max);
        let term = metrics.current_term;
        state.leads = match state.leads {
            _ if metrics.current_leader != Some(me) => None,
            Some((known, since)) if known == term => Some((term, since)),
            Some(_) | None => Some((term, now)),
        };
        let membership = metrics.membership_config.membership();
        let is_alone = is_quorum(&[me].into(), membership);
        let leads = state.leads.filter(|_| !is_alone);
        let silence = leads.map_or(Duration::ZERO, |(_, since)| {
            let leading = now.duration_since(since);
            metrics.last_quorum_acked.map_or(leading, |acked| elapsed_since(acked).min(leading))
        });
        let writing_since = lock(&self.core.log).waiting_since().filter(|_| leads.is_some());
        let writing = writing_since.map_or(Duration::ZERO, |since| now.duration_since(since));
        // Allow one more round trip, because `silence` starts when a heartbeat is sent.
        let distance = self.placement.quorum_round_trip();
        let is_lost = silence > longest + distance;
        let hangs = writing > UNREACHED_ELECTIONS * longest;
        let answers =
            self.core.quorum.reachability.reaches_quorum(now - longest - distance, membership);
        match leads {
            Some(_) => self.check_outages(now, silence, distance, state),
            None => {
                state.outages.note_following(metrics.current_leader.is_some());
                state.silent_until = None;
            }
        }
        let is_silent = hangs || (is_lost && !answers) || state.silent_until > Some(now);
        let was_silent = self.core.quorum.set(is_lost || is_silent, is_silent);
        if is_silent && !was_silent {
            let (why, time) = match hangs {
                true => ("its disk has not completed a write", writing),
                false => ("no majority has answered", silence),
            };
            log::warn!(
                "replica {me}: stepping down as leader of term {term} because {why} for {} ms; it \
                 stops its heartbeats so that another member can be elected",
                time.as_millis()
            );
        } else if was_silent && !is_silent {
            log::info!(
                "replica {me}: no longer withholding heartbeats: it has recovered, or another \
                 replica leads"
            );
        }
    }

    /// Starts a transfer if this leader keeps losing its quorum, and a follower can take over.
    fn check_outages(
        &self,
        now: Instant,
        silence: Duration,
        distance: Duration,
        state: &mut CheckState,
    ) {
        let longest = self.core.settings.election.max;
        if is_planted!(FallsSilentForNobody) {
            // A long outage counts again only while a quorum responds to probes.
            let is_counted = || !self.core.quorum.is_silent();
            if state.outages.makes_way(now, silence, distance, longest, is_counted) {
                state.silent_until = Some(now + 8 * longest);
            }
            return;
        }
        let has_replacement = || self.placement.replacement().is_some();
        if state.outages.makes_way(now, silence, distance, longest, has_replacement) {
            let (placement, deadline) =
                (self.placement.clone(), now + self.placement.transfer_time());
            tokio::task::spawn_local(async move { placement.make_way(deadline).await });
        }
    }

    /// Checks that a quorum can call this replica, and that it can store data. If not, and another
    /// voter can lead, this replica lets the others campaign first, and hands over if it leads.
    async fn check_callable(&self, now: Instant, metrics: &Metrics, state: &mut CheckState) {
        if is_planted!(LeadsUnreachable) {
            return;
        }
        let (me, longest) = (self.core.id, self.core.settings.election.max);
        let membership = metrics.membership_config.membership();
        let reachability = &self.core.quorum.reachability;
        let (cut_off, eligible) = (reachability.cut_off(now), reachability.eligible(now));
        // `cut_off` has the members that report that they cannot call this replica. One such report
        // is required, because missing responses alone only show a lost quorum (`check_responses`).
        let is_uncalled = !cut_off.is_empty() && !reachability.is_eligible(now, membership);
        let why_unwritable = self.capacity.why_unwritable();
        let yields = (is_uncalled || why_unwritable.is_some()) && !eligible.is_empty();
        self.core.quorum.allow_campaigns(!yields);
        // A leader that cannot store data waits until its successor has the whole log. A leader
        // that no quorum can call starts the transfer immediately.
        let may_hand_over = is_uncalled || self.placement.is_successor_caught_up();
        if yields && self.core.leader() == Some(me) && now >= state.hands_over_at && may_hand_over {
            state.hands_over_at = now + UNREACHED_ELECTIONS * longest;
            match is_uncalled {
                true => log::warn!(
                    "replica {me}: transferring leadership because no majority can connect to it \
                     (failing: {cut_off:?}); check that {:?} is its peer address and that no \
                     firewall blocks it",
                    self.core.consensus.url_of(me).unwrap_or_default()
                ),
                false => log::warn!(
                    "replica {me}: transferring leadership because {}",
                    why_unwritable.unwrap_or_default()
                ),
            }
            if is_uncalled {
                // Renewals may not have reached this leader, so restart all lease and TTL
                // countdowns.
                self.expiry_guard.restart_all_countdowns().await;
            }
            // The checks continue while the successor catches up.
            let placement = self.placement.clone();
            let deadline = state.hands_over_at;
            tokio::task::spawn_local(async move { placement.hand_over(deadline).await });
        }
    }
}
