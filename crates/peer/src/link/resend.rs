//! Decides when to resend an overdue batch of calls to another node. Each *copy* uses a new
//! connection, while the original keeps waiting. `PeerClient` sends them, and takes whichever
//! response comes first.
//!
//! TCP retransmits a lost packet on a quiet connection after 200, 600 and 1,400 ms. A new
//! connection works as soon as the network does.
//!
//! A node that is merely slow gains nothing from a copy, and pays for its handshake. So after each
//! copy that connected but was not needed, the link waits twice as long before the next one.
//!
//! The test `a_command_on_a_dead_connection_is_resent_and_served_once` needs the copies, and
//! `a_node_that_becomes_slow_is_not_flooded_with_connections` needs the doubling.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::timeouts::{MIN_ROUND_TRIP, SILENCE};

/// The largest batch that is resent. With a larger one, TCP itself detects a loss quickly.
pub const MAX_RESENT_BYTES: usize = 64 << 10;

/// Whether the batches of a link may be sent more than once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resend {
    /// Each batch is sent only once.
    Never,
    /// Batches may be resent, because serving them twice does no harm.
    Freely,
    /// Batches may be resent with a [ticket](crate::session), so the receiver detects duplicates.
    InSession,
}

/// Decides when a link's batch is overdue.
#[derive(Default)]
pub struct Resender {
    /// A moving average of response times.
    round_trip: Cell<Option<Duration>>,
    /// When a batch first became overdue since the last response. Copies stop `SILENCE` later.
    silent_since: Cell<Option<Instant>>,
}

impl Resender {
    /// Records a response, with its latency unless a copy had connected (Karn's algorithm).
    pub fn note_response(&self, took: Option<Duration>) {
        self.silent_since.set(None);
        let Some(took) = took else { return };
        // Cap the sample, so that one outage does not make the link wait longer during the next.
        let average = |before: Duration| (7 * before + took.min(4 * before)) / 8;
        self.round_trip.set(Some(self.round_trip.get().map_or(took, average)));
    }

    /// The round trip that a batch is expected to take if it leaves now.
    pub fn expected(&self) -> Duration {
        self.round_trip.get().unwrap_or_default().max(MIN_ROUND_TRIP)
    }

    /// Records that the original batch got its response although a copy had connected. The
    /// round-trip estimate rises to twice the time `expected` for that batch. So a pause that
    /// delays many batches doubles the estimate only once.
    pub fn note_needless_copy(&self, expected: Duration) {
        self.round_trip.set(self.round_trip.get().max(Some(2 * expected)));
    }

    /// Runs `copy` repeatedly, one at a time, and resolves only if a run succeeds. `connected`
    /// counts the copies that the node's host has accepted.
    ///
    /// The first copy leaves after `wait`, which starts at four expected round trips. Each copy
    /// gets three round trips to connect, but at least `MIN_ROUND_TRIP`. If it does not connect,
    /// the network is presumed down, and the next copy replaces it. If it does, the node may merely
    /// be slow, so `wait` doubles, and the copy gets the new `wait` as extra time.
    pub async fn resend<T>(&self, connected: &Cell<u32>, copy: impl AsyncFn() -> Option<T>) -> T {
        // Before the first response there is no estimate, so no batch counts as overdue.
        let Some(round_trip) = self.round_trip.get() else { return std::future::pending().await };
        let mut wait = 4 * self.expected();
        sleep(wait).await;
        let since = self.silent_since.get().unwrap_or_else(Instant::now);
        self.silent_since.set(Some(since));
        while since.elapsed() < SILENCE {
            let (before, mut attempt) = (connected.get(), pin!(copy()));
            let mut next = Instant::now() + MIN_ROUND_TRIP.max(3 * round_trip);
            let mut result = timeout_at(next, &mut attempt).await;
            if connected.get() > before {
                wait *= 2;
                next += wait;
                if result.is_err() {
                    result = timeout_at(next, attempt).await;
                }
            }
            match result {
                Ok(Some(response)) => return response,
                Ok(None) | Err(_) => sleep_until(next).await,
            }
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::time::timeout;

    use super::*;

    fn resender() -> Resender {
        let resender = Resender::default();
        resender.note_response(Some(Duration::from_millis(1)));
        resender
    }

    #[tokio::test(start_paused = true)]
    async fn a_copy_succeeds_soon_after_the_network_heals() {
        let healed = Instant::now() + Duration::from_millis(100);
        let copy = async || if Instant::now() < healed { pending().await } else { Some(()) };
        resender().resend(&Cell::new(0), copy).await;
        assert!(healed.elapsed() <= 2 * MIN_ROUND_TRIP);
    }

    #[tokio::test(start_paused = true)]
    async fn a_needless_copy_delays_later_ones_until_responses_are_quick_again() {
        let resender = resender();
        let delay = async || {
            let began = Instant::now();
            resender.resend(&Cell::new(0), async || Some(())).await;
            began.elapsed()
        };
        for factor in [2, 4, 8] {
            // One pause delays several batches that have left together.
            let expected = resender.expected();
            (0..5).for_each(|_| resender.note_needless_copy(expected));
            assert_eq!(delay().await, factor * 4 * MIN_ROUND_TRIP);
        }
        (0..30).for_each(|_| resender.note_response(Some(Duration::from_millis(1))));
        assert_eq!(delay().await, 4 * MIN_ROUND_TRIP);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_node_gets_few_copies_and_then_none() {
        let (resender, sent) = (resender(), Cell::new(0));
        let copy = async || {
            sent.set(sent.get() + 1);
            pending::<Option<()>>().await
        };
        for _ in 0..2 {
            assert!(timeout(10 * SILENCE, resender.resend(&sent, &copy)).await.is_err());
            assert_eq!(sent.get(), 5);
        }
    }
}
