//! Reserves memory for large responses, and detects clients that have stopped reading them.
//!
//! An unread response holds memory, or a temporary file. So each HTTP/2 connection calls
//! `check_stalled` periodically, and closes if its waiting responses make no progress between two
//! checks.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::{TryStreamExt, stream};
use service::memory::{RESPONSE_TIMEOUT, Reservation, SMALL_BYTES};
use service::node::context::Context;
use tokio::time::Instant;

use crate::grpc::call::Messages;

pub const CHUNK_BYTES: usize = 64 << 10;

/// Adjusts a reservation to an encoded response. Small responses need none.
pub async fn reserve(
    context: &Context,
    memory: Reservation,
    bytes: usize,
) -> Result<Option<Reservation>, Error> {
    if bytes <= SMALL_BYTES {
        return Ok(None);
    }
    let fitted =
        Box::pin(context.memory().fit(memory, bytes, Instant::now() + RESPONSE_TIMEOUT)).await;
    let why = "the request was executed, but too many large responses are in flight";
    fitted.map(Some).map_err(|_| Error::new(Code::Unavailable, why))
}

/// Tracks a connection's large responses and streams, to detect a client that does not read.
#[derive(Default)]
pub struct SlowReaderTracker {
    /// Set by each stall check, and cleared when a chunk is sent. Each unsent response holds a
    /// clone, so the `Arc`'s reference count shows whether any response is unsent.
    is_waiting: Arc<AtomicBool>,
}

impl SlowReaderTracker {
    /// Returns a function that wraps a response's chunks. [`Self::check_stalled`] counts the
    /// response as waiting until that function and all wrapped chunks are dropped.
    pub fn track(&self) -> impl Fn(Bytes) -> Bytes + use<> {
        tracker(self.is_waiting.clone())
    }

    /// Wraps a stream's chunks, so that [`Self::check_stalled`] covers them. It reserves no memory,
    /// because watchers share the chunks, or the watch code has already accounted for them.
    pub fn follow(&self, chunks: Messages<Bytes>) -> Messages<Bytes> {
        let is_waiting = Arc::downgrade(&self.is_waiting);
        let split = move |mut bytes: Bytes| {
            let track = tracker(is_waiting.upgrade().unwrap_or_default());
            stream::iter(std::iter::from_fn(move || {
                let chunk = bytes.split_to(bytes.len().min(CHUNK_BYTES));
                (!chunk.is_empty()).then(|| Ok(track(chunk)))
            }))
        };
        Box::pin(chunks.map_ok(split).try_flatten())
    }

    /// Whether a response was waiting at the previous check and nothing was sent since.
    pub fn check_stalled(&self) -> bool {
        let has_responses = Arc::strong_count(&self.is_waiting) > 1;
        self.is_waiting.swap(has_responses, Relaxed) && has_responses
    }
}

fn tracker(is_waiting: Arc<AtomicBool>) -> impl Fn(Bytes) -> Bytes {
    move |bytes| Bytes::from_owner(Chunk { bytes, is_waiting: is_waiting.clone() })
}

/// Bytes that report progress when they are dropped, which h2 does once it has written them.
struct Chunk {
    bytes: Bytes,
    is_waiting: Arc<AtomicBool>,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        self.is_waiting.store(false, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use service::memory::{Budget, Outgoing};

    use super::*;

    #[test]
    fn a_stream_stalls_only_while_it_holds_a_chunk() {
        let unsent = SlowReaderTracker::default();
        let chunks = [1, CHUNK_BYTES + 1].map(|length| Ok(Bytes::from(vec![0; length])));
        let chunks = unsent.follow(Box::pin(stream::iter(chunks)));
        let mut chunks = futures::executor::block_on_stream(chunks);
        for length in [1, CHUNK_BYTES, 1] {
            let held = chunks.next().unwrap().unwrap();
            assert!(!unsent.check_stalled());
            assert_eq!((held.len(), unsent.check_stalled()), (length, true));
        }
        assert!(chunks.next().is_none() && !unsent.check_stalled());
    }

    #[test]
    fn a_response_counts_until_its_last_chunk_is_sent() {
        let unsent = SlowReaderTracker::default();
        let (budget, bytes) =
            (&Arc::new(Budget::new("test", 1 << 20, Arc::default())), 3 * CHUNK_BYTES);
        let outgoing = Outgoing::new(
            Arc::default(),
            vec![0; bytes].into(),
            budget.try_reserve(bytes).unwrap(),
        );
        let chunks = Box::pin(outgoing.into_chunks(CHUNK_BYTES).map_ok(unsent.track()));
        let mut chunks = futures::executor::block_on_stream(chunks);
        assert!(!unsent.check_stalled());
        drop(chunks.next());
        assert!(!unsent.check_stalled());
        let held = chunks.next();
        drop(chunks);
        assert!(unsent.check_stalled());
        assert_eq!(budget.used_bytes(), bytes);
        drop(held);
        assert!(!unsent.check_stalled());
        assert_eq!(budget.used_bytes(), 0);
    }
}
