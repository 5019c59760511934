//! Clients that take locks with a TTL, under proposers whose clocks drift.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use caspaxos::{CommandId, Event, Failure, Lifetime, ObserverSettings};
use identity::FeatureLevel;
use kv::{Command, Compare, Key, Outcome, Record, Verdict};
use rand::RngExt;
use seeds::pick;

use super::{Happening, World};

/// Far more than real clocks drift, so that it shows within a short TTL.
pub const DRIFT_PPM: u32 = 200_000;
pub const LOCKERS: usize = 3;
pub const LONGEST_TTL: u64 = 200_000;
pub const LOCK: &str = "d/lock";
pub const PERMANENT: [&str; 2] = ["d/a", "d/b"];

pub fn observer_settings() -> ObserverSettings {
    let mut settings = ObserverSettings::default();
    let ms = Duration::from_millis;
    (settings.idle_poll, settings.poll, settings.fast_poll) = (ms(120), ms(60), ms(30));
    (settings.takeover, settings.timeout, settings.linger) = (ms(10), ms(80), ms(100));
    settings.drift_ppm = DRIFT_PPM;
    settings
}

/// A lock as its holder sees it.
#[derive(Clone)]
struct Hold {
    value: Bytes,
    token: u64,
    /// When the request was sent, plus its TTL.
    until: u64,
}

struct Request {
    locker: usize,
    key: Key,
    lifetime: Lifetime,
    sent_at: u64,
    /// The highest token that was granted before it was sent.
    least_token: u64,
}

#[derive(Default)]
pub struct Locking {
    holds: BTreeMap<usize, Hold>,
    requests: BTreeMap<CommandId, Request>,
    highest_token: u64,
    /// Until when each version of the lock must live, by index.
    promised: BTreeMap<u64, u64>,
    /// The values that clients and watchers have seen.
    chosen: BTreeMap<(Key, u64), Bytes>,
    /// What the last request on each key left, if it got a result.
    pub last_results: BTreeMap<Key, Record>,
}

impl Locking {
    pub fn lifetime_of(&self, id: CommandId) -> Option<Lifetime> {
        self.requests.get(&id).map(|request| request.lifetime)
    }

    pub fn is_idle(&self) -> bool {
        self.requests.is_empty()
    }

    pub fn check_chosen(&mut self, key: &Key, index: u64, value: &Bytes) -> Result<(), String> {
        let known = self.chosen.entry((key.clone(), index)).or_insert_with(|| value.clone());
        match known == value {
            true => Ok(()),
            false => Err(format!("a value was not chosen: {key} #{index}: {known:?}, {value:?}")),
        }
    }

    pub fn check_expiry(&self, index: u64, now: u64) -> Result<(), String> {
        match self.promised.get(&(index - 1)).filter(|until| now < **until) {
            Some(until) => Err(format!("early expiry: #{index} at {now}, before {until}")),
            None => Ok(()),
        }
    }

    fn grant(&mut self, request: &Request, outcome: &Outcome, now: u64) -> Result<(), String> {
        if request.lifetime == Lifetime::Keep {
            let until = self.promised.get(&outcome.before.modified_index).copied();
            self.promised.extend(until.map(|until| (outcome.after.modified_index, until)));
            let value = outcome.after.value.clone().ok_or("a rewritten lock has no value")?;
            self.holds.entry(request.locker).and_modify(|hold| hold.value = value);
        }
        let (Lifetime::Ttl(ttl) | Lifetime::Refresh(ttl)) = request.lifetime else { return Ok(()) };
        let (token, until) =
            (outcome.after.created_index, request.sent_at + ttl.as_micros() as u64);
        if !outcome.before.is_live() && token <= request.least_token {
            return Err(format!("a token goes back: {token} after {}", request.least_token));
        }
        let mut earlier = self.holds.values().filter(|hold| hold.token < token);
        if let Some(other) = earlier.find(|hold| now < hold.until) {
            return Err(format!("two lock holders: tokens {} and {token}", other.token));
        }
        self.highest_token = self.highest_token.max(token);
        self.promised.insert(outcome.after.modified_index, until);
        let value = outcome.after.value.clone().ok_or("a granted lock has no value")?;
        self.holds.insert(request.locker, Hold { value, token, until });
        Ok(())
    }
}

impl World {
    pub(super) fn can_coordinate(&self, proposer: usize) -> bool {
        let proposer = &self.proposers[proposer];
        !proposer.is_down && proposer.configuration().feature_level() > FeatureLevel::BASE
    }

    pub(super) fn on_locker(&mut self, locker: usize) -> Result<(), String> {
        let proposer = self.random.random_range(0..self.proposers.len());
        if self.is_settling {
            return Ok(());
        } else if !self.can_coordinate(proposer) {
            self.plan(10_000, Happening::LockerWakes(locker));
            return Ok(());
        }
        let (key, command, lifetime) = self.draw_lock_request(locker);
        let timeout = self.random.random_range(1_000..60_000);
        self.request((locker, proposer), key, command, lifetime, timeout)
    }

    fn draw_lock_request(&mut self, locker: usize) -> (&'static str, Command, Lifetime) {
        let fresh = Bytes::from(self.commands.to_string());
        let ttl_us = *pick(&mut self.random, &[10_000, 40_000, LONGEST_TTL]);
        let (ttl, now) = (Duration::from_micros(ttl_us), self.now);
        let permanent = *pick(&mut self.random, &PERMANENT);
        let hold = self.locking.holds.get_mut(&locker).filter(|hold| now < hold.until);
        let is_mine = |hold: &Hold| Compare { value: Some(hold.value.clone()), index: None };
        match (self.random.random_range(0..10), hold) {
            (0 | 1, _) => (permanent, Command::Set(fresh), Lifetime::Permanent),
            (2, _) => (permanent, Command::Delete, Lifetime::Permanent),
            (3, Some(hold)) => {
                hold.until = now;
                (LOCK, Command::CompareAndDelete(is_mine(hold)), Lifetime::Permanent)
            }
            (4 | 5, Some(hold)) => {
                // The longest TTL, because a renewal that is delayed must not shorten the hold.
                let lifetime = Lifetime::Refresh(Duration::from_micros(LONGEST_TTL));
                (LOCK, Command::CompareAndSwap(is_mine(hold), Bytes::new()), lifetime)
            }
            (6, Some(hold)) => {
                (LOCK, Command::CompareAndSwap(is_mine(hold), fresh), Lifetime::Keep)
            }
            _ => (LOCK, Command::Create(fresh), Lifetime::Ttl(ttl)),
        }
    }

    pub(super) fn request(
        &mut self,
        (locker, proposer): (usize, usize),
        key: &str,
        command: Command,
        lifetime: Lifetime,
        timeout: u64,
    ) -> Result<(), String> {
        self.commands += 1;
        let (id, key) = (self.commands, Key::try_from(key).expect("it is short"));
        let (sent_at, least_token) = (self.now, self.locking.highest_token);
        let request = Request { locker, key: key.clone(), lifetime, sent_at, least_token };
        self.locking.last_results.remove(&key);
        self.locking.requests.insert(id, request);
        self.proposers[proposer].serving.insert(id);
        let deadline = Duration::from_micros(self.now + timeout);
        let event = Event::Submitted { id, key, submission: command.into(), deadline };
        self.give(proposer, self.proposers[proposer].life, event)
    }

    pub(super) fn on_locker_answer(
        &mut self,
        id: CommandId,
        result: Result<Outcome, Failure>,
    ) -> Result<(), String> {
        let Some(request) = self.locking.requests.remove(&id) else { return Ok(()) };
        // Rivals that come back sooner leave more values that are never chosen.
        let longest = if self.parameters.has_only_locks { 25_000 } else { 100_000 };
        let pause = self.random.random_range(0..longest);
        self.plan(pause, Happening::LockerWakes(request.locker));
        let Ok(outcome) = result else { return Ok(()) };
        if outcome.verdict == Verdict::Done {
            self.statistics.leases_granted += u64::from(request.lifetime != Lifetime::Permanent);
            self.locking.grant(&request, &outcome, self.now)?;
        }
        if let Some(value) = &outcome.after.value {
            self.locking.check_chosen(&request.key, outcome.after.modified_index, value)?;
        }
        self.locking.last_results.insert(request.key, outcome.after);
        Ok(())
    }
}
