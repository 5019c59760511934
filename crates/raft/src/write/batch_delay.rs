//! Decides whether the next entry waits for the previous entry's clients to write again. No I/O.
//!
//! A client that writes again as soon as it has its response just misses the next sync, and waits
//! for two. On a slow disk it pays to delay that sync until such clients are back. Clients that
//! arrive at random gain nothing from a delay, so there is one only while most commands arrive
//! shortly after responses.

use std::time::Duration;

use tokio::time::Instant;

/// The *window* in which a client counts as returning, as a fraction of its entry's latency.
const WINDOW_FRACTION: f64 = 2.0 / 3.0;
/// The window never exceeds this, even after an entry that was stuck.
const MAX_WINDOW: Duration = Duration::from_millis(5);
/// The share of commands that must arrive within the window. Random arrivals reach 2/3 at most.
const MIN_SHARE: f64 = 0.8;
/// The factor by which the arrival counts decay with each entry, so that recent ones dominate.
const DECAY: f64 = 0.9;

/// A leader's statistics on how soon commands arrive after responses.
#[derive(Default)]
pub struct BatchDelay {
    window_end: Option<Instant>,
    /// How many more commands are expected within the window.
    expected: usize,
    /// Decaying counts: the commands that arrived within a window, and (`arrived`) all commands.
    returned: f64,
    arrived: f64,
}

impl BatchDelay {
    /// Records that `count` commands have been queued.
    pub fn note_arrivals(&mut self, now: Instant, count: usize) {
        self.arrived += count as f64;
        if Some(now) <= self.window_end {
            self.returned += count as f64;
            self.expected = self.expected.saturating_sub(count);
        }
    }

    /// Records that an entry with `count` commands has completed, with a latency of `took`.
    pub fn note_answers(&mut self, now: Instant, count: usize, took: Duration) {
        let share = self.returned / self.arrived.max(1.0);
        self.expected =
            if share >= MIN_SHARE { (count as f64 * share).round() as usize } else { 0 };
        self.window_end = Some(now + MAX_WINDOW.min(took.mul_f64(WINDOW_FRACTION)));
        (self.returned, self.arrived) = (self.returned * DECAY, self.arrived * DECAY);
    }

    /// Until when the next entry should wait for further commands, if at all.
    pub fn until(&self) -> Option<Instant> {
        self.window_end.filter(|_| self.expected > 0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Runs entries of 6 ms, after each of which commands arrive with these delays. Returns after
    /// how many arrivals the last entry stopped waiting.
    fn awaited(delays_ms: &[u32]) -> usize {
        let (mut batch_delay, mut now, mut awaited) = (BatchDelay::default(), Instant::now(), 0);
        for _ in 0..20 {
            batch_delay.note_answers(now, delays_ms.len(), 6 * MS);
            awaited = 0;
            for delay in delays_ms {
                awaited += usize::from(batch_delay.until().is_some());
                batch_delay.note_arrivals(now + *delay * MS, 1);
            }
            now += 7 * MS;
        }
        awaited
    }

    #[test]
    fn an_entry_waits_for_clients_that_return_at_once_and_not_for_others() {
        assert_eq!(awaited(&[1, 1, 1, 2]), 4);
        assert_eq!(awaited(&[1, 1, 1, 1, 1, 2, 5]), 6, "the last one is not expected");
        assert_eq!(awaited(&[1, 2, 3, 4, 5, 6]), 0);
    }
}
