//! Back-off, round timeouts and round-trip estimates, which let competing proposers make progress.
//!
//! A *rival* is another proposer that writes the same key, and a round is *contended* if an
//! acceptor has reported a rival's higher ballot. Rule numbers refer to the list in the crate's
//! `lib.rs`.

use std::time::Duration;

use rand::RngExt;

use super::Round;
use super::state::Phase;
use crate::proposer::context::Context;
use crate::proposer::event::Instant;

/// How far the ballot counter jumps on a contended key. The jump doubles with each consecutive
/// failure, at most six times.
const LEAP: u64 = 16;

/// The minimum time to wait for the remaining replies after a conflict.
const SHORT: Duration = Duration::from_millis(2);

impl Round<'_> {
    /// Picks a random back-off after a failed round.
    ///
    /// The proposer that preempted this one needs a round trip to use its ballot. Retrying sooner
    /// would preempt it in turn, and cause a livelock. Under contention the back-off does not grow
    /// with failures, or the winner would keep winning. It grows exponentially only if there is no
    /// rival but no quorum either.
    fn draw_backoff(&mut self) -> Duration {
        let Context { round_trip, random, settings, .. } = self.context;
        let random: f64 = random.random();
        if self.work.is_contended {
            return round_trip.mul_f64(0.75 + 2.0 * random);
        }
        let range = f64::from(1 << self.work.failures.min(10));
        round_trip.mul_f64(0.75 + range * random).min(settings.longest_backoff)
    }

    /// Advances the counter on a contended key, so that the next ballot is still the highest when
    /// it arrives, although rivals keep using new ballots meanwhile.
    pub(crate) fn leap(&mut self) {
        if self.work.is_contended {
            self.context.last.counter += LEAP << self.work.failures.min(6);
        }
    }

    /// Shortens the round's timeout after a conflict. One rejection plus one unresponsive acceptor
    /// must not cost as much time as an unresponsive quorum.
    pub(crate) fn wait_for_the_rest(&mut self) {
        let timeout = (self.context.round_trip * 4).max(SHORT);
        self.work.gives_up_at = self.work.gives_up_at.min(self.context.now + timeout);
        self.wait();
    }

    /// Abandons the round, and retries immediately or after a pause. Its ballot is never reused,
    /// and late replies are ignored (rule 7).
    pub(crate) fn back_off(&mut self) {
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
        // A prepare that ran ahead of an expected write has failed. The reads that arrived
        // meanwhile have not, so they need not become a write, as reads do after a failure.
        let was_ahead = matches!(self.work.phase, Phase::Preparing { is_ahead: true, .. });
        if was_ahead && self.work.waiting.are_reads() {
            return self.begin();
        }
        let mut drawn = self.draw_backoff();
        match self.work.awaits_confirmation && !self.work.is_contended {
            // An acceptor is being checked for a stale store. Counting a failure would turn a read
            // into a write.
            true => drawn = self.context.settings.longest_backoff / 4,
            false => self.work.failures += 1,
        }
        // A proposer with a ticket (`turns.rs`) waits for its turn instead of a random time.
        if self.retries_in_line() {
            return self.begin_change();
        }
        // The rival that invalidated the cached promise may be long gone, so skip the back-off.
        if self.work.is_on_cached_promise && self.work.is_contended {
            return match self.wait_for_turn() {
                Some(time) => self.pause(time),
                None => self.begin_change(),
            };
        }
        self.pause(drawn);
    }

    pub(crate) fn pause(&mut self, time: Duration) {
        self.allow_for_rivals();
        self.work.phase = Phase::BackingOff;
        self.work.round = self.context.next_round();
        self.work.gives_up_at = self.context.now + time;
        self.wait();
    }
}

impl Context {
    /// How long a round that carries `value_bytes` waits for a quorum, after `timeouts` earlier
    /// rounds on its key have timed out.
    pub(crate) fn round_timeout(&self, value_bytes: usize, timeouts: u32) -> Duration {
        /// From this round-trip time on, the timeout grows to allow for latency and TCP slow start.
        const FAR: Duration = Duration::from_millis(100);
        /// TCP sends about this much in its first round trip, and doubles that in each later one.
        const FIRST_WINDOW_BYTES: usize = 8 << 10;
        let distance = if self.distance() < FAR { Duration::ZERO } else { self.distance() };
        let slow_start = distance * (1 + value_bytes / FIRST_WINDOW_BYTES).ilog2();
        self.settings.round_timeout.max(2 * distance) * (1 << timeouts.min(2))
            + self.settings.time_per_byte * value_bytes as u32
            + slow_start
    }

    /// The round trip to a quorum. Unlike the smoothed estimate, it is right after one sample.
    pub(crate) fn distance(&self) -> Duration {
        self.round_trip.max(self.fastest_round_trip.unwrap_or_default())
    }

    /// Records a round-trip sample. The acceptor that completed the quorum was asked at `asked_at`.
    /// Time spent waiting for other acceptors does not count (as in Karn's algorithm, RFC 6298
    /// section 3), but the time that an accept waited for a batch does.
    pub(crate) fn note_round_trip(&mut self, asked_at: Instant) {
        let took = self.now.saturating_sub(asked_at);
        self.fastest_round_trip = Some(self.fastest_round_trip.map_or(took, |it| it.min(took)));
        self.round_trip = ((self.round_trip * 7 + took) / 8).max(self.settings.round_trip);
    }
}
