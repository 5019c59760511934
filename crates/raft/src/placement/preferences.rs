//! What a replica remembers about who should lead, and for how long. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::policy::DEFAULT_PRIORITY;
use identity::ReplicaId;

/// How often a follower repeats a priority other than the default, and how long that counts.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_LIFETIME: Duration = Duration::from_secs(4);
/// A follower is caught up if it has what the leader had between one and two of these ago.
const LAG_INTERVAL: Duration = Duration::from_millis(500);
/// How long an operator's choice of a leader holds.
const PIN_TIME: Duration = Duration::from_secs(300);
/// How long a member that has given up leadership reports priority 0. It may be stopping.
const YIELD_TIME: Duration = Duration::from_secs(10);

/// The facts behind a choice of the leader.
#[derive(Default)]
pub struct Preferences {
    /// The priorities that followers have reported, and when.
    priorities: BTreeMap<ReplicaId, (u32, Instant)>,
    /// The term that an operator has chosen this replica to lead, and when.
    pin: Option<(u64, Instant)>,
    yielded_at: Option<Instant>,
    /// Its own last report: to whom, which priority, and when.
    reported: Option<(ReplicaId, u32, Instant)>,
    /// The leader's last index at two recent moments, older first, and the later moment.
    ends: Option<([Option<u64>; 2], Instant)>,
}

impl Preferences {
    pub fn note_priority(&mut self, now: Instant, from: ReplicaId, priority: u32) {
        self.priorities.retain(|_, (_, at)| now - *at < REPORT_LIFETIME);
        self.priorities.insert(from, (priority, now));
    }

    pub fn priority_of(&self, now: Instant, id: ReplicaId) -> u32 {
        let reported = self.priorities.get(&id).filter(|(_, at)| now - *at < REPORT_LIFETIME);
        reported.map_or(DEFAULT_PRIORITY, |(priority, _)| *priority)
    }

    /// Whether this follower should report its priority now. If so, it counts as reported.
    pub fn take_report(&mut self, now: Instant, leader: ReplicaId, priority: u32) -> bool {
        let is_known = match self.reported {
            Some((to, told, at)) if to == leader && told == priority => {
                priority == DEFAULT_PRIORITY || now - at < REPORT_INTERVAL
            }
            Some(_) => false,
            None => priority == DEFAULT_PRIORITY,
        };
        if !is_known {
            self.reported = Some((leader, priority, now));
        }
        !is_known
    }

    /// An operator has chosen this replica to lead a term.
    pub fn pin(&mut self, now: Instant, term: u64) {
        self.pin = Some((term, now));
    }

    pub fn is_pinned(&self, now: Instant, term: u64) -> bool {
        self.pin.is_some_and(|(pinned, at)| pinned == term && now - at < PIN_TIME)
    }

    /// This replica has given up leadership, and does not want it back soon.
    pub fn note_yield(&mut self, now: Instant) {
        self.yielded_at = Some(now);
    }

    pub fn has_yielded(&self, now: Instant) -> bool {
        self.yielded_at.is_some_and(|at| now - at < YIELD_TIME)
    }

    /// Records where the leader's log ends now.
    pub fn note_last_index(&mut self, now: Instant, last: Option<u64>) {
        self.ends = match self.ends {
            Some((ends, at)) if now - at < LAG_INTERVAL => Some((ends, at)),
            Some(([_, newer], at)) if now - at < REPORT_LIFETIME => Some(([newer, last], now)),
            _ => Some(([last; 2], now)),
        };
    }

    /// Whether a follower that has the entries up to `matched` is at most a moment behind.
    pub fn is_caught_up(&self, matched: Option<u64>) -> bool {
        matched.is_some() && matched >= self.ends.and_then(|([older, _], _)| older)
    }
}
