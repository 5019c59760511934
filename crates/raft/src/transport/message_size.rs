//! Adapts the size and timeout of AppendEntries messages to the speed of a follower's link.
//!
//! The transport restarts a timeout whenever the operating system shows that bytes were delivered.
//! A proxy hides that progress, so a fixed timeout would fail the same large message on each retry.
//! So a timeout marks the link as slow: messages get smaller, and get more time per byte.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::ops::Range;
use std::time::Duration;

use identity::is_planted;
use tokio::time::Instant;

use crate::storage::log::CHUNK_BYTES;

/// The base timeout of a message, which must cover a write to the follower's disk. If a message is
/// lost, the follower gets no further entries for this long.
const BASE_MESSAGE_TIMEOUT: Duration = Duration::from_secs(1);
/// The extra timeout per byte on a fast link (8 Mbit/s), and on a slow one (0.5 Mbit/s).
const FAST_TIME_PER_BYTE: Duration = Duration::from_micros(1);
const SLOW_TIME_PER_BYTE: Duration = Duration::from_micros(16);
/// `SLOW_TIME_PER_BYTE` is multiplied by the number of consecutive timeouts, up to this factor.
const MAX_FACTOR: u32 = 4;
/// How long a link counts as slow after its last timeout or slow response. Meanwhile timeouts are
/// longer, so a dead connection is noticed later.
const SLOW_FOR: Duration = Duration::from_secs(30);
/// The lowest limit on a message's size. Messages below half of it are too small to measure a link.
const MIN_BYTES: usize = 32 << 10;
/// The size limit is halved if a message takes longer than this, so that a broken connection loses
/// little data and entries keep being committed.
const TARGET_TIME: Duration = Duration::from_secs(2);

/// The current message size limit and timeout state for one follower's link.
#[derive(Clone, Copy)]
pub struct MessageSizer {
    max_bytes: usize,
    slow_until: Option<Instant>,
    /// How many large messages have timed out since the last one that got a response.
    timeouts: u32,
}

impl Default for MessageSizer {
    fn default() -> MessageSizer {
        MessageSizer { max_bytes: CHUNK_BYTES, slow_until: None, timeouts: 0 }
    }
}

impl MessageSizer {
    /// The most bytes of entries in a message, or `None` if the link needs no limit below the usual
    /// `CHUNK_BYTES`. A single entry may be larger.
    pub fn max_bytes(self) -> Option<usize> {
        (self.max_bytes < CHUNK_BYTES).then_some(self.max_bytes)
    }

    pub fn timeout(self, now: Instant, bytes: usize) -> Duration {
        let time_per_byte = match self.slow_until > Some(now) {
            // Allow more time after each timeout, since other followers may share the link.
            true => SLOW_TIME_PER_BYTE * self.timeouts.clamp(1, MAX_FACTOR),
            false => FAST_TIME_PER_BYTE,
        };
        BASE_MESSAGE_TIMEOUT + time_per_byte * bytes as u32
    }

    /// Adjusts the limits after a message of `bytes` bytes was in flight from `start` to `end`.
    ///
    /// Only a timeout begins a slow period, and it also drops the size limit to `MIN_BYTES`. A
    /// failure counts as a timeout if it took at least the timeout of a fast link. Responses then
    /// steer the size limit, so that a message takes between half of `TARGET_TIME` and all of it.
    pub fn note_end(
        &mut self,
        Range { start, end }: Range<Instant>,
        bytes: usize,
        is_answered: bool,
    ) {
        let took = end - start;
        if bytes < MIN_BYTES / 2 || is_planted!(IgnoresBandwidth) {
            return;
        }
        let fast_time = FAST_TIME_PER_BYTE * bytes as u32;
        if !is_answered {
            if took >= BASE_MESSAGE_TIMEOUT + fast_time {
                (self.slow_until, self.max_bytes) = (Some(end + SLOW_FOR), MIN_BYTES);
                self.timeouts = self.timeouts.saturating_add(1);
            } else if self.timeouts == 1 {
                // A quick failure suggests that a broken link, not a slow one, caused the timeout.
                // From the second timeout on, the link counts as slow despite such failures.
                self.slow_until = None;
            }
            return;
        }
        self.timeouts = 0;
        // A fast response ends the slow period. A response that needed over half of a fast link's
        // timeout extends it.
        if took <= fast_time {
            self.slow_until = None;
        } else if 2 * took > BASE_MESSAGE_TIMEOUT + fast_time && self.slow_until > Some(start) {
            self.slow_until = Some(end + SLOW_FOR);
        }
        if took > TARGET_TIME {
            self.max_bytes = (bytes.min(self.max_bytes) / 2).max(MIN_BYTES);
        } else if took < TARGET_TIME / 2 {
            // Double the size that was tried, and not the limit, which a small message never tests.
            self.max_bytes = self.max_bytes.max(2 * bytes).min(CHUNK_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends 20 full messages over a link with this time per byte. Returns how many time out.
    fn send(sizing: &mut MessageSizer, now: &mut Instant, time_per_byte: Duration) -> usize {
        let timeouts = (0..20).filter(|_| {
            let (start, bytes) = (*now, sizing.max_bytes().unwrap_or(CHUNK_BYTES));
            let (took, timeout) = (time_per_byte * bytes as u32, sizing.timeout(start, bytes));
            *now += took.min(timeout);
            sizing.note_end(start..*now, bytes, took < timeout);
            took >= timeout
        });
        timeouts.count()
    }

    fn waits_long(sizing: MessageSizer, now: Instant) -> bool {
        sizing.timeout(now, 1 << 20) > Duration::from_secs(9)
    }

    #[test]
    fn messages_fit_a_slow_link_after_one_timeout_and_grow_when_it_recovers() {
        let (mut sizing, mut now) = (MessageSizer::default(), Instant::now());
        assert_eq!(send(&mut sizing, &mut now, Duration::from_micros(8)), 1);
        assert_eq!(sizing.max_bytes(), Some(128 << 10));
        assert!(waits_long(sizing, now) && !waits_long(sizing, now + SLOW_FOR));

        assert_eq!(send(&mut sizing, &mut now, Duration::from_nanos(10)), 0);
        assert_eq!(sizing.max_bytes(), None);
        assert!(!waits_long(sizing, now));
    }

    #[test]
    fn a_partition_does_not_lengthen_later_timeouts() {
        let (mut sizing, start) = (MessageSizer::default(), Instant::now());
        let end = start + sizing.timeout(start, CHUNK_BYTES);
        sizing.note_end(start..end, CHUNK_BYTES, false);
        sizing.note_end(end..end + Duration::from_millis(200), MIN_BYTES, false);
        assert!(!waits_long(sizing, end));
    }

    #[test]
    fn a_slow_link_is_recognized_even_if_a_quick_failure_follows_each_timeout() {
        let (mut sizing, mut now) = (MessageSizer::default(), Instant::now());
        for took in [3000, 10, 3000, 10].map(Duration::from_millis) {
            sizing.note_end(now..now + took, 1 << 20, false);
            now += took;
        }
        assert!(sizing.timeout(now, 1 << 20) > Duration::from_secs(32));
        // Small messages with a long round trip are not evidence that the link is still slow.
        for _ in 0..700 {
            let took = Duration::from_millis(50);
            sizing.note_end(now..now + took, MIN_BYTES, true);
            now += took;
        }
        assert!(!waits_long(sizing, now));
    }
}
