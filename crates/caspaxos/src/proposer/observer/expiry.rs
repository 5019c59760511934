//! Expiry without wall clocks.
//!
//! A lease is timed from the moment this proposer first sees it, which is after its client sent
//! the request. The delete applies only if the key still has that lease, so timing a lease that
//! was never chosen, or was replaced, costs a round and nothing else. A timer is dropped only
//! when a later version is known to be chosen.
//!
//! Versions that keep a countdown count as one: they share the timer of the first that was seen,
//! and its delete applies to any of them. So no rate of such writes can postpone an expiry.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::Rng;

use super::commands::{Commands, pending, settling_command};
use super::recent::Recent;
use super::settings::ObserverSettings;
use crate::proposer::context::Context;
use crate::proposer::waiting::Intent;
use crate::{AcceptorId, Ballot, Bug, Hint, Instant, Lease};
use kv::Key;

/// The most deletes in flight.
const MAX_RUNNING: usize = 256;
/// The most versions tracked per key.
const MAX_CANDIDATES: usize = 8;
const ENDED_BYTES: usize = 2 << 20;

/// A version that is or may become the current one, or several that share a countdown.
#[derive(Clone)]
struct Candidate {
    /// The index of the first one that was seen.
    index: u64,
    lease: Option<Lease>,
    seen_at: Instant,
    due: Option<Instant>,
    /// The highest ballot under which it was reported.
    accepted: Ballot,
    /// One bit for each acceptor that reported that ballot.
    holders: u64,
}

impl Candidate {
    fn has_countdown_of(&self, lease: Lease) -> bool {
        self.lease.is_some_and(|own| own.countdown() == lease.countdown())
    }

    fn includes(&self, index: u64, lease: Option<Lease>) -> bool {
        match lease {
            Some(lease) => self.has_countdown_of(lease),
            None => (self.index, self.lease) == (index, None),
        }
    }
}

#[derive(Clone, Default)]
struct Tracked {
    /// In the order of their indices.
    candidates: Vec<Candidate>,
    /// The highest index known to be chosen.
    chosen: u64,
    is_running: bool,
}

impl Tracked {
    fn due(&self) -> Option<Instant> {
        self.candidates.iter().filter_map(|each| each.due).min().filter(|_| !self.is_running)
    }

    fn choose(&mut self, index: u64, lease: Option<Lease>) {
        self.chosen = self.chosen.max(index);
        self.candidates.retain(|it| it.index > index || it.includes(index, lease));
    }

    /// The candidate for the same version as `new`, unless that is obsolete.
    fn add(&mut self, new: Candidate) -> Option<&mut Candidate> {
        let all = &mut self.candidates;
        if let Some(at) = all.iter().position(|it| it.includes(new.index, new.lease)) {
            return all.get_mut(at);
        }
        if new.index <= self.chosen {
            return None;
        }
        if all.len() == MAX_CANDIDATES {
            // The earliest timer stays, and its round finds the current lease.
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
    timers: BTreeSet<(Instant, Key)>,
    running: BTreeMap<u64, (Key, Lease)>,
    /// The chosen indices of keys that lost their TTL, to ignore the hints of slower acceptors.
    ended: Recent<Key, u64>,
    expired: u64,
}

impl Expiry {
    pub fn new(settings: ObserverSettings) -> Self {
        let (keys, timers, running) = Default::default();
        Expiry { settings, keys, timers, running, ended: Recent::new(ENDED_BYTES), expired: 0 }
    }

    pub fn counts(&self) -> (u64, u64) {
        (self.keys.len() as u64, self.expired)
    }

    pub fn seen_at(&self, key: &Key, lease: Lease) -> Option<Instant> {
        let mut candidates = self.keys.get(key)?.candidates.iter();
        candidates.find(|each| each.has_countdown_of(lease)).map(|each| each.seen_at)
    }

    pub fn first_due(&self) -> Option<Instant> {
        self.timers.first().map(|(due, _)| *due)
    }

    /// Polling is fast around an expiry, to notice when another proposer has done it.
    pub fn poll_interval(&self, now: Instant) -> Duration {
        match self.timers.first() {
            Some((due, _)) if *due <= now + self.settings.poll => self.settings.fast_poll,
            Some(_) => self.settings.poll,
            None => self.settings.idle_poll,
        }
    }

    /// Votes under one configuration do not count in another.
    pub fn forget_holders(&mut self) {
        let candidates = self.keys.values_mut().flat_map(|tracked| &mut tracked.candidates);
        candidates.for_each(|candidate| candidate.holders = 0);
    }

    pub fn on_hint(&mut self, from: &AcceptorId, hint: Hint, context: &mut Context) {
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
            // Under a lower ballot it may be another version, which was never chosen.
            if accepted < candidate.accepted {
                return;
            }
            candidate.holders |= holder;
            if candidate.holders.count_ones() as usize >= quorum.size {
                tracked.choose(index, lease);
            }
        });
    }

    pub fn on_chosen(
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

    /// A version that is seen now; `None` if it does not matter for expiry.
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
        let due = lease.map(|lease| context.now + self.wait_for(lease, context));
        let (seen_at, accepted) = (context.now, Ballot::ZERO);
        Some(Candidate { index, lease, seen_at, due, accepted, holders: 0 })
    }

    fn wait_for(&self, lease: Lease, context: &mut Context) -> Duration {
        let margin = match context.is_planted(Bug::IgnoresDrift) {
            true => Duration::ZERO,
            false => (lease.ttl() / 1_000_000).saturating_mul(self.settings.drift_ppm),
        };
        let stagger = match lease.ballot.proposer == context.last.proposer {
            true => Duration::ZERO,
            false => self.settings.takeover.mul_f64(context.random.random_range(1.0..2.0)),
        };
        lease.ttl() + margin + stagger
    }

    /// Starts the deletes that are due. Returns when the next one is.
    pub fn start_due(&mut self, commands: &mut Commands, context: &mut Context) -> Option<Instant> {
        while self.running.len() < MAX_RUNNING {
            let (due, key) = self.timers.first()?.clone();
            if due > context.now {
                return Some(due);
            }
            let candidate = self.keys[&key].candidates.iter().find(|it| it.due == Some(due));
            let lease = candidate.and_then(|it| it.lease).expect("a timer belongs to a lease");
            self.update(&key, |tracked| tracked.is_running = true);
            let (id, deadline) = (context.next_round(), context.now + self.settings.timeout);
            self.running.insert(id, (key.clone(), lease));
            let intent = Intent::Expire(Box::new(lease));
            commands.push((key, pending(id, settling_command(), intent, deadline)));
        }
        None
    }

    pub fn on_ended(&mut self, id: u64, has_changed: Option<bool>, now: Instant) {
        let Some((key, lease)) = self.running.remove(&id) else { return };
        self.expired += u64::from(has_changed == Some(true));
        let retry_at = now + self.settings.poll;
        self.update(&key, |tracked| {
            tracked.is_running = false;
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
        change(tracked);
        let after = tracked.due();
        if before != after {
            if let Some(due) = before {
                self.timers.remove(&(due, key.clone()));
            }
            self.timers.extend(after.map(|due| (due, key.clone())));
        }
        if after.is_none() && !tracked.is_running {
            self.ended.insert(key.clone(), tracked.chosen, key.as_str().len());
            self.keys.remove(key);
        }
    }
}
