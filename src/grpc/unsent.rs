//! Bounds the memory of large responses that clients have not read yet.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::{TryStreamExt, stream};

use super::call::Messages;

/// Responses up to this size are not counted.
pub const SMALL_BYTES: usize = 16 << 10;
/// Further responses are dropped while this much is unsent. The last one may exceed it.
const MAX_UNSENT_BYTES: usize = 512 << 20;
const CHUNK_BYTES: usize = 64 << 10;

static UNSENT_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The large responses of one connection.
#[derive(Default)]
pub struct Unsent {
    /// Cleared whenever a chunk is sent. Each response holds a reference.
    is_waiting: Arc<AtomicBool>,
}

impl Unsent {
    /// Counts a response until the result is dropped.
    pub fn count(&self, bytes: usize) -> Result<Counted, Error> {
        if UNSENT_BYTES.load(Relaxed) >= MAX_UNSENT_BYTES {
            let why = "the request was executed, but too many large responses are in flight";
            return Err(Error::new(Code::Unavailable, why));
        }
        UNSENT_BYTES.fetch_add(bytes, Relaxed);
        Ok(Counted { bytes, is_waiting: self.is_waiting.clone() })
    }

    /// Splits a response into chunks. It counts until the transport has dropped them all.
    pub fn track(&self, bytes: Bytes) -> Result<impl Iterator<Item = Bytes> + use<>, Error> {
        Ok(self.count(bytes.len())?.split(bytes))
    }

    /// Makes [`Self::check_stalled`] cover a stream. Its chunks are not counted: watchers share
    /// them, or the watch hub has counted them.
    pub fn follow(&self, chunks: Messages<Bytes>) -> Messages<Bytes> {
        let is_waiting = Arc::downgrade(&self.is_waiting);
        let split = move |chunk: Bytes| {
            let counted =
                Counted { bytes: 0, is_waiting: is_waiting.upgrade().unwrap_or_default() };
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

pub struct Counted {
    bytes: usize,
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

impl Drop for Counted {
    fn drop(&mut self) {
        UNSENT_BYTES.fetch_sub(self.bytes, Relaxed);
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
        self.1.is_waiting.store(false, Relaxed);
    }
}

#[cfg(test)]
mod tests {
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
        let mut chunks = unsent.track(vec![0; MAX_UNSENT_BYTES].into()).unwrap();
        assert!(!unsent.check_stalled());
        drop(chunks.next());
        assert!(!unsent.check_stalled());
        let held = chunks.next();
        drop(chunks);
        assert!(unsent.check_stalled());
        assert!(unsent.track("next".into()).is_err());
        drop(held);
        assert!(!unsent.check_stalled());
        assert!(unsent.track("next".into()).unwrap().eq(["next"]));
    }
}
