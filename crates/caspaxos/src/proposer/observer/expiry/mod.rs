//! Deletes keys whose TTL (*lease*) has run out, using timers (*countdowns*) on a monotonic clock.
//!
//! A lease is timed from the moment this proposer first sees it, which is after its client sent
//! the request. The delete applies only if the key still has that lease, so timing a lease that
//! was never chosen, or was replaced, costs a round and nothing else. A timer is dropped only
//! when a later version is known to be chosen.
//!
//! A write can leave the key's TTL running. The versions that such writes create share one timer,
//! whose delete applies to any of them. So no rate of such writes can postpone an expiry.
//!
//! A client's command does not wait for the timer of an overdue key: the delete joins its round.
//! A proposer that restarts takes over the time that its peers have counted ([`countdowns`]).
//! A lease with an absolute deadline also ends by the clocks of a majority ([`deadlines`]).
//!
//! Leases are learned from this proposer's own rounds, and from *hints*: acceptors' reports of
//! values that they have accepted, which may never be chosen. One proposer of each node times every
//! lease, but the lease's writer gets a head start. `is_planted!` marks deliberate bugs that only
//! tests turn on.

mod countdowns;
mod deadlines;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

pub use countdowns::Countdown;
use identity::is_planted;
use kv::Key;
use rand::RngExt;

use self::deadlines::Deadlines;
use super::commands::{Commands, pending};
use super::recent::Recent;
use super::settings::ObserverSettings;
use crate::ballot::Ballot;
use crate::configuration::AcceptorId;
use crate::message::observe::Hint;
use crate::proposer::context::Context;
use crate::proposer::event::Instant;
use crate::proposer::round::queue::{Intent, Pending};
use crate::register::annotation::Lease;
use crate::register::change_function::rewrite;

/// Expiry may have this many deletes in flight, plus one for each other key that the proposer works
/// on. So it gets at least as large a share of the acceptors as the writers do.
const MAX_RUNNING: usize = 256;
/// The bounds of `Expiry::window`, which limits the deletes in flight. Without that limit, deletes
/// that time out and are sent again can keep slow acceptors from ever answering in time.
const WINDOW: RangeInclusive<usize> = 16..=8192;
/// When deletes queue up, leases that other proposers wrote rank as if they were due this much
/// later. Otherwise all proposers would compete for the same keys.
const OWN_LEAD: Duration = Duration::from_secs(2);
/// The most versions of one key that are tracked at a time.
const MAX_CANDIDATES: usize = 8;
const ENDED_BYTES: usize = 2 << 20;

/// A version of a key that is or may become current. Versions with one countdown share an entry.
#[derive(Clone)]
struct Candidate {
    /// The modified index of the first version that was seen with this countdown.
    index: u64,
    lease: Option<Lease>,
    /// The time from which the lease has certainly expired, allowing for clock drift.
    overdue_at: Instant,
    /// When to delete the key; `None` without a lease. If another proposer wrote the lease, this is
    /// later than `overdue_at`.
    due: Option<Instant>,
    /// The lease's absolute deadline as a Unix time; `None` once it has been applied to the timer.
    deadline: Option<Duration>,
    /// Whether this proposer wrote the lease.
    is_own: bool,
    /// The highest ballot under which an acceptor has reported this version.
    accepted: Ballot,
    /// One bit for each acceptor that reported that ballot.
    holders: u64,
}

impl Candidate {
    fn shorten_to(&mut self, overdue_at: Instant) {
        let gain = self.overdue_at.saturating_sub(overdue_at);
        self.overdue_at -= gain;
        self.due = self.due.map(|due| due.saturating_sub(gain));
    }

    /// Applies the lease's absolute deadline, which passes at `at` on the proposer's clock.
    fn time_deadline(&mut self, at: Instant) {
        self.deadline = None;
        self.shorten_to(at);
    }

    fn has_countdown_of(&self, lease: Lease) -> bool {
        self.lease.is_some_and(|own| own.countdown() == lease.countdown())
    }

    /// Whether this entry stands for the version. A version with a lease is matched by its
    /// countdown alone, so its index may differ from the entry's.
    fn includes(&self, index: u64, lease: Option<Lease>) -> bool {
        match lease {
            Some(lease) => self.has_countdown_of(lease),
            None => (self.index, self.lease) == (index, None),
        }
    }
}

/// The expiry state of one key.
#[derive(Clone, Default)]
struct Tracked {
    /// The versions that are or may become current, ordered by index.
    candidates: Vec<Candidate>,
    /// The highest index known to be chosen.
    chosen: u64,
    /// The number of deletes of this key that are in flight.
    running: u8,
}

impl Tracked {
    /// When the key's next delete is due, and whether this proposer wrote that lease.
    fn due(&self) -> Option<(Instant, bool)> {
        let timers = self.candidates.iter().filter_map(|each| Some((each.due?, each.is_own)));
        timers.min().filter(|_| self.running == 0)
    }

    fn first_deadline(&self) -> Option<Duration> {
        self.candidates.iter().filter_map(|each| each.deadline).min()
    }

    /// Records that the version at `index` is chosen, and drops the candidates that it supersedes.
    fn choose(&mut self, index: u64, lease: Option<Lease>) {
        self.chosen = self.chosen.max(index);
        self.candidates.retain(|it| it.index > index || it.includes(index, lease));
    }

    /// Returns the entry for `new`'s version, adding it if needed; `None` if it is superseded.
    fn add(&mut self, new: Candidate) -> Option<&mut Candidate> {
        let all = &mut self.candidates;
        if let Some(at) = all.iter().position(|it| it.includes(new.index, new.lease)) {
            return all.get_mut(at);
        }
        if new.index <= self.chosen {
            return None;
        }
        if all.len() == MAX_CANDIDATES {
            // Evict the oldest version, or the second oldest if the oldest is due first. The delete
            // that this timer starts will reveal the key's current lease.
            let earliest = all.iter().filter_map(|each| each.due).min();
            all.remove(usize::from(all[0].due == earliest));
        }
        let at = all.partition_point(|each| each.index <= new.index);
        all.reserve_exact(1);
        all.insert(at, new);
        all.get_mut(at)
    }
}

#[derive(Clone)]
pub struct Expiry {
    settings: ObserverSettings,
    keys: BTreeMap<Key, Tracked>,
    /// Two queues: timers for other proposers' leases, then timers for this proposer's leases.
    timers: [BTreeSet<(Instant, Key)>; 2],
    deadlines: Deadlines,
    /// The deletes in flight, by command ID.
    running: BTreeMap<u64, (Key, Lease)>,
    /// Limits `running`. It grows with each delete that succeeds, and shrinks with each that fails.
    window: usize,
    /// For each key that lost its TTL, the last chosen index. Late hints up to it are ignored.
    ended: Recent<Key, u64>,
    expired: u64,
}

impl Expiry {
    pub fn new(settings: ObserverSettings) -> Self {
        let (keys, timers, deadlines, running) = Default::default();
        let (window, ended) = (MAX_RUNNING, Recent::new(ENDED_BYTES));
        Expiry { settings, keys, timers, deadlines, running, window, ended, expired: 0 }
    }

    /// How many keys are tracked, and how many this proposer has expired.
    pub fn counts(&self) -> (u64, u64) {
        (self.keys.len() as u64, self.expired)
    }

    /// When the TTL ends on this clock, without the margin for drift, or when the lease's absolute
    /// deadline passes if that is earlier.
    pub(crate) fn ends_at(&self, key: &Key, lease: Lease) -> Option<Instant> {
        let mut candidates = self.keys.get(key)?.candidates.iter();
        let candidate = candidates.find(|each| each.has_countdown_of(lease))?;
        let ends_at = candidate.overdue_at.saturating_sub(self.margin(lease));
        let passes_at = lease.deadline().and_then(|deadline| self.deadlines.passes_at(deadline));
        Some(match (passes_at, candidate.deadline) {
            (Some(passes_at), Some(_)) => passes_at.min(ends_at),
            // The deadline has been applied, so `overdue_at` may be its time. That time does not
            // include the TTL's margin, which therefore must not be subtracted.
            (Some(passes_at), None) => passes_at.min(candidate.overdue_at),
            (None, _) => ends_at,
        })
    }

    pub(crate) fn first_due(&self) -> Option<Instant> {
        self.timers.iter().filter_map(|timers| Some(timers.first()?.0)).min()
    }

    /// Whether a key may be overdue by the next poll.
    pub(crate) fn expires_soon(&self, now: Instant) -> bool {
        let horizon = now + self.settings.takeover * 2 + self.settings.poll;
        !self.running.is_empty() || self.first_due().is_some_and(|due| due <= horizon)
    }

    /// The leases of a key that have run out.
    pub(crate) fn overdue(&self, key: &Key, context: &Context) -> Vec<Lease> {
        let has_run_out = |candidate: &Candidate, lease| {
            let ignores_drift = is_planted!(OverdueIgnoresDrift);
            let early = if ignores_drift { self.margin(lease) } else { Duration::ZERO };
            candidate.overdue_at <= context.now + early
        };
        let candidates = self.keys.get(key).into_iter().flat_map(|tracked| &tracked.candidates);
        candidates.filter_map(|it| it.lease.filter(|lease| has_run_out(it, *lease))).collect()
    }

    /// How often to poll the feeds: fast around an expiry, to notice another proposer's delete.
    pub(crate) fn poll_interval(&self, now: Instant) -> Duration {
        match self.first_due() {
            Some(due) if due <= now + self.settings.poll => self.settings.fast_poll,
            Some(_) => self.settings.poll,
            None => self.settings.idle_poll,
        }
    }

    /// Forgets which acceptors hold each version: their votes do not count in a new configuration.
    pub(crate) fn forget_holders(&mut self) {
        let candidates = self.keys.values_mut().flat_map(|tracked| &mut tracked.candidates);
        candidates.for_each(|candidate| candidate.holders = 0);
    }

    /// Starts timing a version that an acceptor has reported. It counts as chosen once an accept
    /// quorum has reported it under the same ballot.
    pub(crate) fn on_hint(&mut self, from: &AcceptorId, hint: Hint, context: &mut Context) {
        let Hint { key, accepted, index, lease } = hint;
        let Some(new) = self.candidate(&key, index, lease, context) else { return };
        let quorum = &context.configuration.accept;
        let position = quorum.acceptors.iter().position(|id| id == from);
        let holder = position.and_then(|at| 1u64.checked_shl(at as u32)).unwrap_or(0);
        self.update(&key, |tracked| {
            let Some(candidate) = tracked.add(new) else { return };
            if accepted > candidate.accepted {
                (candidate.accepted, candidate.holders) = (accepted, 0);
            }
            // Ignore a report under a lower ballot: it may be a version that was never chosen.
            if accepted < candidate.accepted {
                return;
            }
            candidate.holders |= holder;
            if candidate.holders.count_ones() as usize >= quorum.size {
                tracked.choose(index, lease);
            }
        });
    }

    pub(crate) fn on_chosen(
        &mut self,
        key: &Key,
        index: u64,
        lease: Option<Lease>,
        context: &mut Context,
    ) {
        let Some(new) = self.candidate(key, index, lease, context) else { return };
        self.update(key, |tracked| {
            tracked.add(new);
            tracked.choose(index, lease);
        });
    }

    /// Takes the time that a majority's clocks have reached, and sets the timers of the deadlines
    /// that are near. Returns whether there were any.
    pub(crate) fn on_majority_time(&mut self, now: Instant, time: Duration) -> bool {
        let near = self.deadlines.read(now, time);
        for (deadline, key) in &near {
            let at = self.deadlines.timer_for(*deadline, &self.settings).expect("it is near");
            self.update(key, |tracked| {
                let timed =
                    tracked.candidates.iter_mut().filter(|it| it.deadline == Some(*deadline));
                timed.for_each(|candidate| candidate.time_deadline(at));
            });
        }
        !near.is_empty()
    }

    /// Builds the timer entry for a version seen now; `None` if it does not matter for expiry.
    fn candidate(
        &self,
        key: &Key,
        index: u64,
        lease: Option<Lease>,
        context: &mut Context,
    ) -> Option<Candidate> {
        if key.is_reserved() || (lease.is_none() && !self.keys.contains_key(key)) {
            return None;
        }
        let wait = lease.map_or_default(|lease| match is_planted!(IgnoresDrift) {
            true => lease.ttl(),
            false => lease.ttl() + self.margin(lease),
        });
        let is_own = lease.is_none_or(|lease| lease.ballot.proposer == context.last.proposer);
        let stagger = match is_own {
            true => Duration::ZERO,
            false => self.settings.takeover.mul_f64(context.random.random_range(1.0..2.0)),
        };
        let (overdue_at, accepted) = (context.now + wait, Ballot::ZERO);
        let due = lease.map(|_| overdue_at + stagger);
        let deadline = lease.and_then(|lease| lease.deadline());
        let mut candidate =
            Candidate { index, lease, overdue_at, due, deadline, is_own, accepted, holders: 0 };
        if let Some(at) = deadline.and_then(|it| self.deadlines.timer_for(it, &self.settings)) {
            candidate.time_deadline(at);
        }
        Some(candidate)
    }

    fn margin(&self, lease: Lease) -> Duration {
        self.settings.margin(lease.ttl())
    }

    /// Starts the deletes that are due, while the proposer works on `works` keys. Returns when the
    /// next delete is due.
    pub(crate) fn start_due(
        &mut self,
        works: usize,
        commands: &mut Commands,
        context: &mut Context,
    ) -> Option<Instant> {
        let limit = self.window.min(MAX_RUNNING + works.saturating_sub(self.running.len()));
        // Scale the timeout with the round trip, or on a slow disk it would end during the prepare.
        let deadline = context.now + self.settings.timeout.max(context.round_trip * 8);
        while self.running.len() < limit {
            let firsts = self.timers.iter().zip([OWN_LEAD, Duration::ZERO]);
            let firsts = firsts.filter_map(|(timers, lead)| Some((timers.first()?, lead)));
            let ripe = firsts.filter(|((due, _), _)| *due <= context.now);
            let Some((first, _)) = ripe.min_by_key(|((due, _), lead)| *due + *lead) else {
                return self.first_due();
            };
            let (due, key) = first.clone();
            let candidate = self.keys[&key].candidates.iter().find(|it| it.due == Some(due));
            let lease = candidate.and_then(|it| it.lease).expect("a timer belongs to a lease");
            let delete = self.start(&key, lease, deadline, context);
            commands.push((key, delete));
        }
        None
    }

    /// Starts the deletes that must precede a client's command, unless they are in flight.
    pub(crate) fn start_overdue(
        &mut self,
        key: &Key,
        deadline: Instant,
        context: &mut Context,
    ) -> Vec<Pending> {
        if !self.expires_soon(context.now) || self.keys.get(key).is_none_or(|it| it.running > 0) {
            return Vec::new();
        }
        let overdue = self.overdue(key, context).into_iter();
        overdue.map(|lease| self.start(key, lease, deadline, context)).collect()
    }

    fn start(
        &mut self,
        key: &Key,
        lease: Lease,
        deadline: Instant,
        context: &mut Context,
    ) -> Pending {
        self.update(key, |tracked| tracked.running += 1);
        let id = context.next_round();
        self.running.insert(id, (key.clone(), lease));
        pending(id, rewrite(), Intent::Expire(Box::new(lease)), deadline)
    }

    /// Handles the end of a delete. `has_changed` is `None` if it failed, and it is then retried.
    pub(crate) fn on_ended(&mut self, id: u64, has_changed: Option<bool>, now: Instant) {
        let Some((key, lease)) = self.running.remove(&id) else { return };
        self.expired += u64::from(has_changed == Some(true));
        let window = match has_changed {
            Some(_) => self.window + 1,
            None => self.window.min(self.running.len()),
        };
        self.window = window.clamp(*WINDOW.start(), *WINDOW.end());
        let retry_at = now + self.settings.poll;
        self.update(&key, |tracked| {
            tracked.running -= 1;
            let candidates = &mut tracked.candidates;
            let Some(at) = candidates.iter().position(|it| it.has_countdown_of(lease)) else {
                return;
            };
            match has_changed {
                Some(_) => drop(candidates.remove(at)),
                None => candidates[at].due = Some(retry_at),
            }
        });
    }

    /// Changes the entry of a key and keeps its timer consistent.
    fn update(&mut self, key: &Key, change: impl FnOnce(&mut Tracked)) {
        let tracked = self.keys.entry(key.clone()).or_insert_with(|| Tracked {
            chosen: self.ended.remove(key).unwrap_or(0),
            ..Tracked::default()
        });
        let before = tracked.due();
        let deadline_before = tracked.first_deadline();
        change(tracked);
        let after = tracked.due();
        self.deadlines.replace(key, deadline_before, tracked.first_deadline());
        if before != after {
            if let Some((due, is_own)) = before {
                self.timers[usize::from(is_own)].remove(&(due, key.clone()));
            }
            if let Some((due, is_own)) = after {
                self.timers[usize::from(is_own)].insert((due, key.clone()));
            }
        }
        if after.is_none() && tracked.running == 0 {
            self.ended.insert(key.clone(), tracked.chosen, key.as_str().len());
            self.keys.remove(key);
        }
    }
}
