//! Transfers of leadership: on request, before a leader stops, and to a better member.
//!
//! [`placement`](super::placement) decides. This file collects the facts and acts on its advice.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use tokio::task::spawn_local;
use tokio::time::{Instant, timeout, timeout_at};

use super::placement::{Advice, DEFAULT_PRIORITY, Placement, Reason, Voter, Voters};
use super::preferences::REPORT_INTERVAL;
use crate::machine::command::{Command, LeadershipCall};
use crate::machine::receipts::Receipts;
use crate::message::{Call, Lane, Reply};
use crate::replica::Replica;
use crate::support::levels::LEVEL_5;
use crate::support::lock::lock;
use crate::transport::reachability::is_quorum;
use crate::types::Metrics;
use identity::ReplicaId;

/// How often a leader appends an empty entry while a preferred voter's disk is slow or unknown.
/// The interval is a tenth of the time for which that has lasted, within these bounds.
const MIN_MEASURE_INTERVAL: Duration = Duration::from_millis(500);
const MAX_MEASURE_INTERVAL: Duration = Duration::from_secs(30);
/// How long a transfer waits for the entries in flight, and for each call to the successor.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);
/// A transfer that fails causes an election, so it is not repeated sooner.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

impl Replica {
    /// Hands leadership to another member, if this replica leads and there is
    /// one that is up to date; waits until that has happened.
    pub fn hand_over(&self, deadline: Instant) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            lock(&self.preferences).note_yield(Instant::now());
            let (me, Some(to)) = (self.settings.id, self.successor(&self.metrics())) else {
                return;
            };
            log::info!("replica {me}: handing leadership to replica {}", to.id);
            if self.consensus.start_transfer(to.id).await.is_err() {
                return;
            }
            let changed =
                self.consensus.until_elected(|leader| leader.is_some_and(|leader| leader != me));
            if timeout_at(deadline, changed).await.is_err() {
                log::warn!("replica {} did not take leadership over in time", to.id);
            }
        })
    }

    /// Asks the voter `to` to take over from this leader. Returns whether it leads by the deadline.
    /// It then stays for five minutes, whatever its priority and the speed of its disk.
    pub fn transfer_leadership(
        &self,
        to: ReplicaId,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, bool> {
        Box::pin(async move {
            let me = self.settings.id;
            if to == me {
                self.note_leadership_call(me, LeadershipCall::Pin(self.term()));
            } else {
                log::info!("replica {me}: handing leadership to replica {to} on request");
                let _ =
                    timeout_at(deadline, self.tell(to, LeadershipCall::Pin(self.term() + 1))).await;
            }
            self.transfer_to(to, deadline).await
        })
    }

    /// Transfers leadership once the entries in flight are applied, so that no write is left in
    /// doubt at any feature level. Returns whether `to` leads by the deadline.
    pub(crate) async fn transfer_to(&self, to: ReplicaId, deadline: Instant) -> bool {
        if to != self.settings.id {
            let patience = STEP_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()) / 2);
            let _drained = timeout(patience, self.appending.write()).await;
            if self.consensus.start_transfer(to).await.is_err() {
                return false;
            }
        }
        timeout_at(deadline, self.consensus.until_elected(|leader| leader == Some(to)))
            .await
            .is_ok()
    }

    /// Whether the voter that would lead next has the whole log of this leader.
    pub(crate) fn is_successor_caught_up(&self) -> bool {
        let metrics = self.metrics();
        let matched = self.successor(&metrics).and_then(|it| it.matched);
        matched.is_some() && matched == metrics.last_log_index
    }

    /// The priority that this replica was given.
    pub(crate) fn priority(&self) -> u32 {
        self.options.priority.unwrap_or(DEFAULT_PRIORITY)
    }

    /// Records what a member says.
    pub(super) fn note_leadership_call(&self, from: ReplicaId, call: LeadershipCall) {
        let (mut preferences, now) = (lock(&self.preferences), Instant::now());
        match call {
            LeadershipCall::Priority(priority) => preferences.note_priority(now, from, priority),
            LeadershipCall::Pin(term) => preferences.pin(now, term),
        }
    }

    /// Reports its priority while it follows, and looks for a better leader while it leads.
    pub(crate) async fn keep_best_leader(self) {
        let (mut placement, mut reported) = (Placement::default(), None);
        let (mut retry_at, mut measured_at) = (Instant::now(), Instant::now());
        let mut measuring_since = Instant::now();
        while !self.peers.has_ended() {
            self.tick(2 * self.settings.heartbeat).await;
            let (now, leader) = (Instant::now(), self.leader());
            let advice = match leader == Some(self.settings.id) && now >= retry_at {
                true => self.advice(now, &mut placement),
                false => None,
            };
            if advice != Some(Advice::Measure) {
                measuring_since = now;
            }
            let interval =
                ((now - measuring_since) / 10).clamp(MIN_MEASURE_INTERVAL, MAX_MEASURE_INTERVAL);
            match advice {
                None => placement.reset(),
                Some(Advice::Measure) if now - measured_at >= interval => {
                    measured_at = now;
                    let nothing = Command::Receipts(Receipts::default());
                    let _ = self.write(nothing, None, now + STEP_TIMEOUT).await;
                }
                Some(Advice::Stay | Advice::Measure) => {}
                Some(Advice::HandOver(to, reason)) => {
                    placement.reset();
                    if self.can_take_over(to).await && !self.hand_over_because(to, reason).await {
                        retry_at = Instant::now() + RETRY_INTERVAL;
                    }
                }
            }
            if let Some(leader) = leader.filter(|id| *id != self.settings.id) {
                self.report_priority(now, leader, &mut reported);
            }
        }
    }

    /// `None` while an operator's choice holds, or the members are being changed.
    fn advice(&self, now: Instant, placement: &mut Placement) -> Option<Advice> {
        let metrics = self.metrics();
        lock(&self.preferences).note_last_index(now, metrics.last_log_index);
        let is_pinned = lock(&self.preferences).is_pinned(now, metrics.current_term);
        if is_pinned || self.changing.try_lock().is_err() {
            return None;
        }
        self.with_voters(&metrics, |voters| placement.advise(now, voters))
    }

    /// The successor must respond now, because a transfer to one that has just failed stops writes.
    async fn can_take_over(&self, to: ReplicaId) -> bool {
        let Some(url) = self.consensus.url_of(to) else { return false };
        let reply = self.peers.call(to, &url, Lane::Control, Call::Probe, STEP_TIMEOUT).await;
        matches!(reply, Ok(Reply::Probed(said)) if said.is_eligible)
    }

    async fn hand_over_because(&self, to: ReplicaId, reason: Reason) -> bool {
        let (me, now) = (self.settings.id, Instant::now());
        match reason {
            Reason::SlowDisk => {
                lock(&self.preferences).note_yield(now);
                let took = self.own_append_time(now).0.unwrap_or_default().as_millis();
                log::warn!(
                    "replica {me}: transferring leadership to replica {to} because its own disk \
                     takes {took} ms for a write, much longer than those of a majority"
                );
            }
            Reason::Priority => log::info!(
                "replica {me}: transferring leadership to replica {to}, which has a higher priority"
            ),
        }
        self.transfer_to(to, now + 2 * STEP_TIMEOUT + self.settings.election.1).await
    }

    /// `reported` is the last report: to whom, which priority, and when.
    fn report_priority(
        &self,
        now: Instant,
        leader: ReplicaId,
        reported: &mut Option<(ReplicaId, u32, Instant)>,
    ) {
        let has_yielded = lock(&self.preferences).has_yielded(now);
        let is_unwilling = has_yielded || lock(&self.scrubs).has_found_damage();
        let priority = if is_unwilling { 0 } else { self.priority() };
        let is_known = match *reported {
            Some((to, told, at)) if to == leader && told == priority => {
                priority == DEFAULT_PRIORITY || now - at < REPORT_INTERVAL
            }
            Some(_) => false,
            None => priority == DEFAULT_PRIORITY,
        };
        if !is_known {
            *reported = Some((leader, priority, now));
            let replica = self.clone();
            spawn_local(
                async move { replica.tell(leader, LeadershipCall::Priority(priority)).await },
            );
        }
    }

    async fn tell(&self, to: ReplicaId, call: LeadershipCall) {
        if let Some(url) =
            self.consensus.url_of(to).filter(|_| self.state.feature_level() >= LEVEL_5)
        {
            let call = Call::Execute { command: Command::Leadership(call), timeout_ms: 0 };
            // A priority is repeated, and a transfer works without its pin.
            let _ = self.peers.call(to, &url, Lane::Control, call, STEP_TIMEOUT).await;
        }
    }

    fn successor(&self, metrics: &Metrics) -> Option<Voter> {
        self.with_voters(metrics, |voters| voters.successor().copied())?
    }

    /// How long its own disk takes or has been taking, and when that was observed.
    fn own_append_time(&self, now: Instant) -> (Option<Duration>, Option<Instant>) {
        let log = lock(&self.log);
        let (typical, writing) = (log.sync_times.median(), log.waiting_since().map(|it| now - it));
        if writing > typical { (writing, Some(now)) } else { (typical, log.synced_at) }
    }

    /// `None` unless this replica leads.
    fn with_voters<T>(&self, metrics: &Metrics, look: impl FnOnce(&Voters<'_>) -> T) -> Option<T> {
        let (me, now, reachability) = (self.settings.id, Instant::now(), &self.quorum.reachability);
        let (replication, membership) =
            (metrics.replication.as_ref()?, metrics.membership_config.membership());
        let (eligible, preferences) = (reachability.eligible(now), lock(&self.preferences));
        let follower = |id| {
            let matched = replication.get(&id).copied().flatten().map(|it| it.index);
            Voter {
                id,
                priority: preferences.priority_of(now, id),
                append_time: self.thrifty.append_time(now, id, metrics.current_term),
                distance: reachability.distance(id),
                is_eligible: eligible.contains(&id) && reachability.is_responsive(now, id),
                is_caught_up: preferences.is_caught_up(matched),
                matched,
            }
        };
        let followers = membership.voter_ids().filter(|id| *id != me).map(follower).collect();
        drop(preferences);
        let (append_time, observed_at) = self.own_append_time(now);
        // Below that level, it would take every follower for one with the default priority.
        let knows_priorities = self.state.feature_level() >= LEVEL_5;
        let leader = Voter {
            id: me,
            priority: if knows_priorities { self.priority() } else { DEFAULT_PRIORITY },
            append_time,
            distance: Duration::ZERO,
            is_eligible: true,
            is_caught_up: true,
            matched: metrics.last_log_index,
        };
        let is_quorum = |voters: &_| is_quorum(voters, membership);
        Some(look(&Voters { leader, observed_at, followers, is_quorum: &is_quorum }))
    }
}
