//! Sending copies of an overdue batch on new connections.
//!
//! TCP retransmits a lost packet on a quiet connection after 200, 600 and 1,400 ms. A new
//! connection works as soon as the network does.

use std::cell::Cell;
use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// A larger batch keeps its connection busy enough for TCP to detect loss quickly.
pub const MAX_RESENT_BYTES: usize = 64 << 10;
/// The shortest wait before the first copy.
const MIN_PATIENCE: Duration = Duration::from_millis(30);
/// A batch gets no copy unless it has been silent for this long.
pub const STUCK_AFTER: Duration = Duration::from_millis(15);
/// The shortest wait for a copy's connection.
const MIN_CONNECT: Duration = Duration::from_millis(8);
/// A node that has not responded for this long gets no copies.
pub const DOWN_AFTER: Duration = Duration::from_secs(1);

/// Whether the batches of a link may be sent more than once.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resend {
    /// No.
    Never,
    /// Yes: serving them twice does no harm.
    Freely,
    /// Only with a [ticket](super::session).
    InSession,
}

/// Decides when a link's batch is overdue.
#[derive(Default)]
pub struct Resender {
    /// A moving average of response times.
    round_trip: Cell<Option<Duration>>,
    silent_since: Cell<Option<Instant>>,
}

impl Resender {
    /// Records a response, with its latency unless it answered a copy (Karn's algorithm).
    pub fn note_response(&self, took: Option<Duration>) {
        self.silent_since.set(None);
        let Some(took) = took else { return };
        // One outage must not make the link wait longer during the next.
        let average = |before: Duration| (7 * before + took.min(4 * before)) / 8;
        self.round_trip.set(Some(self.round_trip.get().map_or(took, average)));
    }

    /// Runs `copy` repeatedly, one at a time, until it succeeds; never ends otherwise. `sent`
    /// counts the copies that got a connection: after each of them the wait doubles, because the
    /// node may merely be slow.
    pub async fn resend<T>(&self, sent: &Cell<u32>, copy: impl AsyncFn() -> Option<T>) -> T {
        let Some(round_trip) = self.round_trip.get() else { return std::future::pending().await };
        let mut patience = MIN_PATIENCE.max(4 * round_trip);
        sleep(patience).await;
        let since = self.silent_since.get().unwrap_or_else(Instant::now);
        self.silent_since.set(Some(since));
        while since.elapsed() < DOWN_AFTER {
            let (before, mut attempt) = (sent.get(), pin!(copy()));
            let mut next = Instant::now() + MIN_CONNECT.max(3 * round_trip);
            let mut result = timeout_at(next, &mut attempt).await;
            if sent.get() > before {
                patience *= 2;
                next += patience;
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
        assert!(healed.elapsed() <= MIN_CONNECT);
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_node_gets_few_copies_and_then_none() {
        let (resender, sent) = (resender(), Cell::new(0));
        let copy = async || {
            sent.set(sent.get() + 1);
            pending::<Option<()>>().await
        };
        for _ in 0..2 {
            assert!(timeout(10 * DOWN_AFTER, resender.resend(&sent, &copy)).await.is_err());
            assert_eq!(sent.get(), 5);
        }
    }
}
