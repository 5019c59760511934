//! Gathering: a batch waits for what the event loop has at hand.
//!
//! The answers of one batch release many clients at once, and their next requests arrive
//! over some turns of the event loop. If the first of them left alone, it would cost a
//! message and a sync on each node, and all others would wait for that. No timer is set: an
//! idle event loop makes its turns in microseconds, so a lone request is not held up.

/// In each, the event loop runs the tasks that are ready and looks at its sockets.
const TURNS: usize = 4;

/// Lets the event loop make some turns, unless the batch `is_full`.
pub async fn gather(is_full: impl Fn() -> bool) {
    for _ in 0..TURNS {
        if is_full() {
            return;
        }
        tokio::task::yield_now().await;
    }
}
