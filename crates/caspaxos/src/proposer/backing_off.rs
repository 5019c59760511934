//! How proposers that work on one key leave room for each other.

use std::time::Duration;

use rand::Rng;

use super::super::Instant;
use super::context::Context;
use super::round::Round;
use super::work::Phase;

/// How far a ballot leaps over the others, at first; it doubles with each
/// failure in a row, six times at most.
const LEAP: u64 = 16;

/// The least time that is worth waiting for an answer.
const SHORT: Duration = Duration::from_millis(2);

impl Round<'_> {
    /// How long to leave a key alone after a round that came to nothing.
    ///
    /// The proposer that took the ballot away needs a round trip to make use of it; one
    /// that comes back sooner takes it away in turn, and nobody gets anywhere. And one
    /// that has lost often must not wait longer than one that has not, or the winner
    /// wins for ever. Where nobody else is there, but no quorum either, waiting
    /// gets longer.
    fn draw_backoff(&mut self) -> Duration {
        let Context { round_trip, random, settings, .. } = self.context;
        let random: f64 = random.random();
        if self.work.is_contended {
            return round_trip.mul_f64(0.75 + 2.0 * random);
        }
        let range = f64::from(1 << self.work.failures.min(10));
        round_trip.mul_f64(0.75 + range * random).min(settings.longest_backoff)
    }

    /// Makes the next ballot one that others have not come past when it arrives:
    /// on a key that somebody else is at work on, they go on meanwhile.
    pub(super) fn leap(&mut self) {
        if self.work.is_contended {
            self.context.last.counter += LEAP << self.work.failures.min(6);
        }
    }

    /// Those that are to answer yet after a conflict may do so soon, or else the round
    /// is given up: one acceptor that refuses and one that is silent must not cost
    /// as much time as a silent quorum.
    pub(super) fn wait_for_the_rest(&mut self) {
        let timeout = (self.context.round_trip * 4).max(SHORT);
        self.work.gives_up_at = self.work.gives_up_at.min(self.context.now + timeout);
        self.wait();
    }

    /// Gives the round up: its ballot is burnt, late replies find nothing (rule 7).
    pub(super) fn back_off(&mut self) {
        self.context.counts.given_up += 1;
        if self.work.is_contended {
            self.note_phase_time(false);
            match self.work.is_accepting_after_prepare() {
                true => self.context.note_contest(self.key),
                false => self.context.note_rival(self.key),
            }
        } else if matches!(self.work.phase, Phase::Preparing { .. }) {
            self.context.large_keys.update(self.key, |it| it.failed_prepares += 1);
        }
        self.work.waiting.sweep(self.context);
        if self.work.waiting.is_empty() {
            self.work.phase = Phase::Idle;
            return;
        }
        let mut drawn = self.draw_backoff();
        match self.work.awaits_confirmation && !self.work.is_contended {
            // Nothing has failed: a read is begun as one again.
            true => drawn = self.context.settings.longest_backoff / 4,
            false => self.work.failures += 1,
        }
        // Somebody else has changed the key since, but may be through with it long ago.
        if self.work.is_on_cached_promise && self.work.is_contended {
            return match self.wait_for_turn() {
                Some(time) => self.pause(time),
                None => self.begin_change(),
            };
        }
        self.pause(drawn);
    }

    /// Leaves the key alone for a while.
    pub(super) fn pause(&mut self, time: Duration) {
        self.allow_for_rivals();
        self.work.phase = Phase::BackingOff;
        self.work.round = self.context.next_round();
        self.work.gives_up_at = self.context.now + time;
        self.wait();
    }
}

impl Context {
    /// How long a round with this many bytes of values waits for a quorum, after earlier rounds of
    /// its key have timed out so many times.
    pub(super) fn round_timeout(&self, value_bytes: usize, timeouts: u32) -> Duration {
        /// From this round trip on, the usual timeout leaves too little room.
        const FAR: Duration = Duration::from_millis(100);
        /// TCP sends about this much in its first round trip, and twice as much in each further one.
        const FIRST_WINDOW_BYTES: usize = 8 << 10;
        let distance = self.round_trip.max(self.fastest_round_trip.unwrap_or_default());
        let distance = if distance < FAR { Duration::ZERO } else { distance };
        let slow_start = distance * (1 + value_bytes / FIRST_WINDOW_BYTES).ilog2();
        self.settings.round_timeout.max(2 * distance) * (1 << timeouts.min(2))
            + self.settings.time_per_byte * value_bytes as u32
            + slow_start
    }

    /// Takes a sample of the round trip: the acceptor that completed the quorum was asked at
    /// `asked_at`. What was waited for others does not count (as in Karn's algorithm, RFC 6298 section
    /// 3); that an accept waited for other calls does.
    pub(super) fn note_round_trip(&mut self, asked_at: Instant) {
        let took = self.now.saturating_sub(asked_at);
        self.fastest_round_trip = Some(self.fastest_round_trip.map_or(took, |it| it.min(took)));
        self.round_trip = ((self.round_trip * 7 + took) / 8).max(self.settings.round_trip);
    }
}
