//! Hands the remaining times of TTLs (*countdowns*) from a peer to a proposer that has restarted.
//!
//! A countdown is identified by its write's index and ballot, and the peer started it after the
//! client sent that write. The receiver counts the remaining time from the arrival of the report,
//! which only adds the time in transit, so nothing expires early.

use std::ops::Bound;
use std::time::Duration;

use identity::is_planted;
use kv::Key;
use serde::{Deserialize, Serialize};

use super::Expiry;
use crate::proposer::context::Context;
use crate::proposer::event::Instant;
use crate::register::annotation::Lease;

const PAGE_BYTES: usize = 256 << 10;
/// An upper bound on a countdown's size, excluding its key.
const COUNTDOWN_BYTES: usize = 128;

/// The remaining time of one key's TTL, as one proposer reports it to another.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Countdown {
    key: Key,
    lease: Lease,
    /// The time until it is overdue, including the margin for drift.
    left: Duration,
}

impl Expiry {
    /// The countdowns of the next keys, and the key after which to continue.
    pub fn countdowns(&self, after: Option<&Key>, now: Instant) -> (Vec<Countdown>, Option<Key>) {
        let (mut page, mut bytes) = (Vec::new(), 0);
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        for (key, tracked) in self.keys.range::<Key, _>((from, Bound::Unbounded)) {
            for candidate in &tracked.candidates {
                let left = candidate.overdue_at.saturating_sub(now);
                page.extend(candidate.lease.map(|lease| Countdown {
                    key: key.clone(),
                    lease,
                    left,
                }));
                bytes += COUNTDOWN_BYTES + key.as_str().len();
            }
            if bytes >= PAGE_BYTES {
                return (page, Some(key.clone()));
            }
        }
        (page, None)
    }

    /// Starts a timer from a peer's report, or shortens this proposer's timer for the same lease.
    pub(crate) fn on_countdown(&mut self, countdown: Countdown, context: &mut Context) {
        let Countdown { key, mut lease, left } = countdown;
        if is_planted!(LearnsCountdownByKey) {
            let known = self.keys.get(&key).and_then(|it| it.candidates.last()?.lease);
            lease = known.unwrap_or(lease);
        }
        let index = lease.version_index();
        let Some(new) = self.candidate(&key, index, Some(lease), context) else { return };
        let overdue_at = context.now.saturating_add(left);
        self.update(&key, |tracked| {
            if let Some(candidate) = tracked.add(new) {
                candidate.shorten_to(overdue_at);
            }
        });
    }
}
