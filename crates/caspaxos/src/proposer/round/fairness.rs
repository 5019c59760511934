//! Sharing a key that several nearby proposers write continuously.
//!
//! A prepare destroys the round of whoever holds the key, so proposers that all retry promptly
//! mostly undo each other's work. Once that has happened, a proposer listens before it prepares,
//! as in carrier-sense networks: while it hears a rival at its local acceptor, it waits, up to a
//! limit. The holder meanwhile commits in one round trip each, and the commands that wait share
//! the next round. This serves proposers on one site; distant ones need tickets (`turns.rs`). None
//! of this affects safety.

use std::time::Duration;

use kv::Key;
use rand::RngExt;

use super::Round;
use super::contention::Contention;
use crate::proposer::context::Context;

/// How long a key counts as contested after this proposer last competed for it with a rival.
const CONTESTED_FOR: Duration = Duration::from_millis(200);
/// A rival counts as finished once it has not used the key for this many round trips.
const QUIET_ROUND_TRIPS: u32 = 3;
/// About how many round trips a proposer waits for a rival that keeps writing.
const WAIT_ROUND_TRIPS: u32 = 16;
/// Caps the mean wait for a rival on slow links and disks. Jitter adds or removes up to half.
const MAX_MEAN_WAIT: Duration = Duration::from_millis(30);

impl Context {
    fn contest(&mut self, key: &Key) -> Option<Contention> {
        self.contests.evict_expired(|contest| contest.ends_at <= self.now);
        if self.contests.is_empty() {
            return None;
        }
        let contest = *self.contests.get(key)?;
        if contest.ends_at <= self.now {
            self.contests.take(key);
            return None;
        }
        Some(contest)
    }

    pub(crate) fn is_contested(&mut self, key: &Key) -> bool {
        self.contest(key).is_some()
    }

    /// Records that a rival and this proposer want the key at the same time.
    pub(crate) fn note_contest(&mut self, key: &Key) {
        let heard_at = self.contest(key).map(|_| self.now);
        self.contests
            .insert(key.clone(), Contention { heard_at, ends_at: self.now + CONTESTED_FOR });
    }

    /// Records that another proposer is working on the key, if it is contested.
    pub(crate) fn note_rival(&mut self, key: &Key) {
        if let Some(contest) = self.contest(key) {
            self.contests.insert(key.clone(), Contention { heard_at: Some(self.now), ..contest });
        }
    }
}

impl Round<'_> {
    /// How long to leave the key to a rival before preparing; `None` to go ahead.
    pub(crate) fn wait_for_turn(&mut self) -> Option<Duration> {
        let Round { key, work, context } = self;
        let heard_at = context.contest(key)?.heard_at?;
        let (now, quiet) = (context.now, context.round_trip * QUIET_ROUND_TRIPS);
        if now >= heard_at + quiet
            || quiet > MAX_MEAN_WAIT
            || work.turn.ticket.is_some()
            || context.cached.contains(key)
            || work.waiting.has_urgent()
        {
            return None;
        }
        // Make the next ballot jump ahead of the ballots that the rival uses during the wait.
        work.is_contended = true;
        // The jitter keeps two waiting proposers from starting together.
        let jitter: f64 = context.random.random();
        let mean_wait = (context.round_trip * WAIT_ROUND_TRIPS).min(MAX_MEAN_WAIT);
        let turn_at = *work.turn_at.get_or_insert(now + mean_wait.mul_f64(0.5 + jitter));
        if now >= turn_at {
            context.note_contest(key);
            return None;
        }
        Some((heard_at + quiet.mul_f64(1.0 + jitter / 2.0)).min(turn_at) - now)
    }
}
