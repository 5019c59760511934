//! Ends leases at their absolute deadlines, which survive a restart of all nodes.
//!
//! A deadline has passed once the wall clocks of a majority of the acceptors say so. A minority of
//! wrong clocks therefore cannot end a lease early. Wall clocks may be set at any time, so a
//! deadline becomes a timer only when it is near.

use std::collections::BTreeSet;
use std::time::Duration;

use kv::Key;

use crate::proposer::event::Instant;
use crate::proposer::observer::settings::ObserverSettings;

/// A deadline counts as near within this time. The clocks must be read more often than this.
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
    /// For each key, the earliest of its deadlines that have not become timers yet.
    distant: BTreeSet<(Duration, Key)>,
}

impl Deadlines {
    /// When a deadline passes on the proposer's clock, without the margin for drift.
    pub(crate) fn passes_at(&self, deadline: Duration) -> Option<Instant> {
        self.reading.map(|reading| reading.at + deadline.saturating_sub(reading.time))
    }

    /// When a deadline has certainly passed, if it is near.
    pub(crate) fn timer_for(
        &self,
        deadline: Duration,
        settings: &ObserverSettings,
    ) -> Option<Instant> {
        let reading = self.reading.filter(|reading| deadline <= reading.time + NEAR)?;
        let left = deadline.saturating_sub(reading.time);
        Some(reading.at + left + settings.margin(left))
    }

    /// Takes the time that a majority's clocks have reached. Returns the deadlines that are near.
    pub fn read(&mut self, now: Instant, time: Duration) -> Vec<(Duration, Key)> {
        self.reading = Some(Reading { at: now, time });
        let near = self.distant.iter().take_while(|(deadline, _)| *deadline <= time + NEAR);
        near.take(MAX_KEYS_PER_READING).cloned().collect()
    }

    pub(crate) fn replace(&mut self, key: &Key, before: Option<Duration>, after: Option<Duration>) {
        if before != after {
            if let Some(before) = before {
                self.distant.remove(&(before, key.clone()));
            }
            self.distant.extend(after.map(|after| (after, key.clone())));
        }
    }
}
