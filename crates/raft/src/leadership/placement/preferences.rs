//! Stores the inputs for choosing a leader, each valid for a limited time: the followers' reported
//! priorities and connectivity (their *standings*), and an operator's choice (a *pin*). No I/O.
//!
//! Each replica has one `Preferences`. As a follower, it uses them to decide when to report. As the
//! leader, it passes them to `policy.rs`, which decides whether to hand over to a better member.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::ReplicaId;
use tokio::time::Instant;

use crate::settings::DEFAULT_PRIORITY;

/// How often a follower repeats a non-default `FollowerReport`, and how long a report stays valid.
const REPORT_INTERVAL: Duration = Duration::from_secs(1);
const REPORT_LIFETIME: Duration = Duration::from_secs(4);
/// A follower is caught up if it has the log that the leader had one to two intervals ago.
const LAG_INTERVAL: Duration = Duration::from_millis(500);
/// How long an operator's choice of a leader holds.
const PIN_TIME: Duration = Duration::from_secs(300);
/// How long a member that has given up leadership reports priority 0. It may be stopping.
const YIELD_TIME: Duration = Duration::from_secs(10);

/// The priority and connectivity that a follower reports to its leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FollowerReport {
    pub priority: u32,
    /// How many voters the follower lacks two-way contact with. A follower whose round trip to a
    /// majority is too long for it to lead reports all of them.
    pub unreached: u32,
}

impl FollowerReport {
    /// The default, which needs no report.
    const USUAL: FollowerReport = FollowerReport { priority: DEFAULT_PRIORITY, unreached: 0 };
}

/// The inputs for choosing a leader.
#[derive(Default)]
pub struct Preferences {
    /// Each follower's latest report, and when it arrived.
    standings: BTreeMap<ReplicaId, (FollowerReport, Instant)>,
    /// The term in which an operator wants this replica to lead, and when that was requested.
    pin: Option<(u64, Instant)>,
    yielded_at: Option<Instant>,
    /// This replica's last report: its receiver, its content and its time.
    reported: Option<(ReplicaId, FollowerReport, Instant)>,
    /// Two samples of the leader's last log index, older first, and the time of the newer one.
    ends: Option<([Option<u64>; 2], Instant)>,
}

impl Preferences {
    pub fn note_report(&mut self, now: Instant, from: ReplicaId, standing: FollowerReport) {
        self.standings.retain(|_, (_, at)| now - *at < REPORT_LIFETIME);
        self.standings.insert(from, (standing, now));
    }

    pub fn standing_of(&self, now: Instant, id: ReplicaId) -> FollowerReport {
        let reported = self.standings.get(&id).filter(|(_, at)| now - *at < REPORT_LIFETIME);
        reported.map_or(FollowerReport::USUAL, |(standing, _)| *standing)
    }

    /// Whether this follower should send a report now. If so, the report counts as sent.
    pub fn take_report(
        &mut self,
        now: Instant,
        leader: ReplicaId,
        standing: FollowerReport,
    ) -> bool {
        let is_known = match self.reported {
            Some((to, sent, at)) if to == leader && sent == standing => {
                standing == FollowerReport::USUAL || now - at < REPORT_INTERVAL
            }
            Some(_) => false,
            None => standing == FollowerReport::USUAL,
        };
        if !is_known {
            self.reported = Some((leader, standing, now));
        }
        !is_known
    }

    /// Records that an operator has chosen this replica to lead a term.
    pub fn pin(&mut self, now: Instant, term: u64) {
        self.pin = Some((term, now));
    }

    pub fn is_pinned(&self, now: Instant, term: u64) -> bool {
        self.pin.is_some_and(|(pinned, at)| pinned == term && now - at < PIN_TIME)
    }

    /// Records that this replica has given up leadership, and should not regain it soon.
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

    /// Whether a follower at index `matched` has the log that the leader had up to a second ago.
    pub fn is_caught_up(&self, matched: Option<u64>) -> bool {
        matched.is_some() && matched >= self.ends.and_then(|([older, _], _)| older)
    }
}
