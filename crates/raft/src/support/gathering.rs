//! Delays a batch for a few turns of the event loop, to collect the requests that are ready.
//!
//! The responses to one batch release many clients together, and their next requests arrive over
//! several turns of the event loop. Sending the first request alone would cost a message and a sync
//! on each node, and all others would wait for that. No timer is used: an idle event loop turns in
//! microseconds, so a lone request is not delayed.

/// The number of turns to wait. In each, the event loop runs its ready tasks and polls its sockets.
const TURNS: usize = 4;

/// Yields to the event loop a few times, unless the batch `is_full`.
pub async fn gather(is_full: impl Fn() -> bool) {
    for _ in 0..TURNS {
        if is_full() {
            return;
        }
        tokio::task::yield_now().await;
    }
}

/// Calls [`gather`] for the batches of one queue, unless its requests have been arriving singly.
#[derive(Default)]
pub struct Gatherer {
    lone_batches: u8,
}

impl Gatherer {
    /// After this many consecutive batches of one request, the next batch is sent immediately.
    const MAX_LONE_BATCHES: u8 = 8;

    /// Yields to the event loop with [`gather`], but only if a recent batch had several requests.
    pub async fn gather(&self, is_full: impl Fn() -> bool) {
        if self.expects_company() {
            gather(is_full).await;
        }
    }

    /// Whether a recent batch had several requests.
    pub fn expects_company(&self) -> bool {
        self.lone_batches < Self::MAX_LONE_BATCHES
    }

    /// Records that a batch of this many requests was sent.
    pub fn note(&mut self, requests: usize) {
        self.lone_batches = if requests > 1 { 0 } else { self.lone_batches.saturating_add(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lone_client_soon_stops_waiting_for_company() {
        let mut gatherer = Gatherer::default();
        (0..Gatherer::MAX_LONE_BATCHES).for_each(|_| gatherer.note(1));
        assert!(!gatherer.expects_company());
        gatherer.note(2);
        gatherer.note(1);
        assert!(gatherer.expects_company());
    }
}
