//! Ends leases at their absolute deadlines, which survive a restart of all nodes.
//!
//! A deadline has passed once the wall clocks of a majority of the acceptors say so. A minority of
//! wrong clocks therefore cannot end a lease early. Wall clocks may be set at any time, so a
//! deadline becomes a timer only when it is near.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{Candidate, Expiry, ObserverSettings};
use crate::Instant;
use kv::Key;

/// A deadline is near within this time. The clocks must be read more often than that.
const NEAR: Duration = Duration::from_secs(2);
/// The most keys whose timers are set at once, since many keys may share a deadline.
const MAX_KEYS_PER_READING: usize = 8192;

#[derive(Clone, Copy)]
struct Reading {
    at: Instant,
    /// The time since 1970 that a majority's clocks had reached.
    time: Duration,
}

#[derive(Clone, Default)]
pub(super) struct Deadlines {
    reading: Option<Reading>,
    /// The first deadline of each key that has no timer yet.
    distant: BTreeSet<(Duration, Key)>,
}

impl Deadlines {
    /// When a deadline passes on the proposer's clock, without the margin for drift.
    pub fn passes_at(&self, deadline: Duration) -> Option<Instant> {
        self.reading.map(|reading| reading.at + deadline.saturating_sub(reading.time))
    }

    pub fn apply_if_near(&self, candidate: &mut Candidate, settings: &ObserverSettings) {
        let Some(reading) = self.reading else { return };
        if let Some(deadline) = candidate.deadline.take_if(|it| *it <= reading.time + NEAR) {
            let left = deadline.saturating_sub(reading.time);
            candidate.shorten_to(reading.at + left + settings.margin(left));
        }
    }

    pub fn replace(&mut self, key: &Key, before: Option<Duration>, after: Option<Duration>) {
        if before != after {
            if let Some(before) = before {
                self.distant.remove(&(before, key.clone()));
            }
            self.distant.extend(after.map(|after| (after, key.clone())));
        }
    }
}

impl Expiry {
    /// Takes the time that a majority's clocks have reached, and sets the timers of the deadlines
    /// that are near. Returns whether there were any.
    pub fn on_majority_time(&mut self, now: Instant, time: Duration) -> bool {
        self.deadlines.reading = Some(Reading { at: now, time });
        let near = self.deadlines.distant.iter().take_while(|(at, _)| *at <= time + NEAR);
        let keys = Vec::from_iter(near.take(MAX_KEYS_PER_READING).map(|(_, key)| key.clone()));
        let clock = Deadlines { reading: self.deadlines.reading, distant: BTreeSet::new() };
        let settings = self.settings.clone();
        for key in &keys {
            self.update(key, |tracked| {
                tracked.candidates.iter_mut().for_each(|it| clock.apply_if_near(it, &settings));
            });
        }
        !keys.is_empty()
    }
}
