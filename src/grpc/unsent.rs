//! Holds the reservations of large responses until they are sent, and notices stalled clients.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::{TryStreamExt, stream};
use requests::clients::Transfer;
use requests::context::context;
use requests::memory::{RESPONSE_TIMEOUT, Reservation, SMALL_BYTES};
use tokio::time::Instant;

use super::call::Messages;

const CHUNK_BYTES: usize = 64 << 10;

/// Adjusts a reservation to an encoded response. Small responses need none.
pub async fn reserve(memory: Reservation, bytes: usize) -> Result<Option<Reservation>, Error> {
    if bytes <= SMALL_BYTES {
        return Ok(None);
    }
    let fitted =
        Box::pin(context().memory().fit(memory, bytes, Instant::now() + RESPONSE_TIMEOUT)).await;
    let why = "the request was executed, but too many large responses are in flight";
    fitted.map(Some).map_err(|_| Error::new(Code::Unavailable, why))
}

/// The large responses of one connection.
#[derive(Default)]
pub struct Unsent {
    /// Cleared whenever a chunk is sent. Each response holds a reference.
    is_waiting: Arc<AtomicBool>,
}

impl Unsent {
    /// Splits a response into chunks. It stays reserved until the transport has dropped them all.
    pub fn track(&self, bytes: Bytes, memory: Reservation) -> impl Iterator<Item = Bytes> + use<> {
        Counted { held: Some((memory, Transfer::begin())), is_waiting: self.is_waiting.clone() }
            .split(bytes)
    }

    /// Makes [`Self::check_stalled`] cover a stream. Its chunks are not counted: watchers share
    /// them, or the watch hub has counted them.
    pub fn follow(&self, chunks: Messages<Bytes>) -> Messages<Bytes> {
        let is_waiting = Arc::downgrade(&self.is_waiting);
        let split = move |chunk: Bytes| {
            let counted =
                Counted { held: None, is_waiting: is_waiting.upgrade().unwrap_or_default() };
            stream::iter(counted.split(chunk).map(Ok))
        };
        Box::pin(chunks.map_ok(split).try_flatten())
    }

    /// Whether a response was waiting at the previous check and nothing was sent since.
    pub fn check_stalled(&self) -> bool {
        let has_responses = Arc::strong_count(&self.is_waiting) > 1;
        self.is_waiting.swap(has_responses, Relaxed) && has_responses
    }
}

struct Counted {
    held: Option<(Reservation, Transfer)>,
    is_waiting: Arc<AtomicBool>,
}

impl Counted {
    fn split(self, mut bytes: Bytes) -> impl Iterator<Item = Bytes> {
        let counted = Arc::new(self);
        std::iter::from_fn(move || {
            let chunk = bytes.split_to(bytes.len().min(CHUNK_BYTES));
            (!chunk.is_empty()).then(|| Bytes::from_owner(Chunk(chunk, counted.clone())))
        })
    }
}

struct Chunk(Bytes, Arc<Counted>);

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        self.1.held.iter().for_each(|(_, transfer)| transfer.advance(self.0.len()));
        self.1.is_waiting.store(false, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use requests::memory::Budget;

    use super::*;

    #[test]
    fn a_stream_stalls_only_while_it_holds_a_chunk() {
        let unsent = Unsent::default();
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
        let unsent = Unsent::default();
        let (budget, bytes) =
            (&Arc::new(Budget::new("test", 1 << 20, Arc::default())), 3 * CHUNK_BYTES);
        let mut chunks = unsent.track(vec![0; bytes].into(), budget.try_reserve(bytes).unwrap());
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
