//! A large response on its way to a client, on gRPC or HTTP/1.
//!
//! A quick reader gets it from memory. For a slow one, it moves to a [spool](super::spool) file,
//! and only a small window stays reserved. A slow connection is closed to free memory for other
//! requests only if it *pins* memory, that is, holds memory that spooling cannot free.

use std::io;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, stream};
use os::lock;
use tokio::time::{Instant, sleep};

use super::spool::Spooled;
use super::{Budget, Reservation};
use crate::clients::{Holder, Transfer, holder};
use crate::node::context::Context;

/// The bytes of a spooled response that the transport keeps in memory.
const WINDOW_BYTES: usize = 192 << 10;
/// Spooling a smaller response would free nothing, because HTTP/2 queues 1 MiB at once.
const MIN_SPOOLED_BYTES: usize = (1 << 20) + WINDOW_BYTES;
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// A response is spooled if it is still being sent after this time. If others wait for memory, it
/// is spooled as soon as its speed shows that it would take longer.
const QUICK: Duration = Duration::from_secs(2);
/// If spooling fails, a response that will take longer than this may have its connection closed.
const TOLERABLE: Duration = Duration::from_secs(25);

/// Yields the chunks of a response. Its memory stays reserved until it and all chunks are dropped.
pub struct Outgoing {
    response: Arc<Response>,
    position: usize,
}

struct Response {
    context: Arc<Context>,
    length: usize,
    progress: Mutex<Progress>,
}

struct Progress {
    source: Source,
    memory: Reservation,
    /// Reports the response's speed and its pinned bytes to its connection.
    transfer: Transfer,
    /// The bytes of the chunks that the transport has taken but not yet sent.
    queued_bytes: usize,
    sent_bytes: usize,
}

#[derive(Clone)]
enum Source {
    Memory(Bytes),
    Spool(Arc<Spooled>),
}

impl Progress {
    fn shrink(&mut self) {
        if let Source::Spool(_) = self.source {
            self.memory.shrink_to(self.queued_bytes.max(WINDOW_BYTES));
            self.transfer.pin(if self.queued_bytes > WINDOW_BYTES { self.queued_bytes } else { 0 });
        }
    }
}

impl Outgoing {
    /// Begins the response to the current request.
    pub fn new(context: Arc<Context>, bytes: Bytes, memory: Reservation) -> Outgoing {
        let length = bytes.len();
        let budget = (length >= MIN_SPOOLED_BYTES).then(|| memory.budget().clone());
        // A response that is too small to spool pins all of its memory from the start.
        let transfer = Transfer::pinning(if budget.is_some() { 0 } else { length });
        let progress = Progress {
            source: Source::Memory(bytes),
            memory,
            transfer,
            queued_bytes: 0,
            sent_bytes: 0,
        };
        let response = Arc::new(Response { context, length, progress: progress.into() });
        if let Some(budget) = budget {
            tokio::spawn(supervise(Arc::downgrade(&response), budget, holder()));
        }
        Outgoing { response, position: 0 }
    }

    /// The bytes of the response that have not been returned as chunks yet.
    pub fn remaining_bytes(&self) -> usize {
        self.response.length - self.position
    }

    /// Whether the response has moved to disk. The transport should then not read chunks ahead.
    pub fn is_spooled(&self) -> bool {
        matches!(lock(&self.response.progress).source, Source::Spool(_))
    }

    /// The next chunk. Some bytes must remain.
    pub async fn next_chunk(&mut self, max_bytes: usize) -> io::Result<Bytes> {
        let position = self.position;
        let length = self.remaining_bytes().min(max_bytes);
        let source = lock(&self.response.progress).source.clone();
        let bytes = match source {
            Source::Memory(all) if all.len() < MIN_SPOOLED_BYTES => {
                all.slice(position..position + length)
            }
            // A slice would keep the whole response in memory after it was spooled.
            Source::Memory(all) => Bytes::copy_from_slice(&all[position..position + length]),
            Source::Spool(spooled) => {
                let read =
                    self.response.context.blocking((), move || spooled.read(position, length));
                read.await.map_err(io::Error::other)??
            }
        };
        self.position += bytes.len();
        lock(&self.response.progress).queued_bytes += bytes.len();
        Ok(Bytes::from_owner(Chunk { bytes, response: self.response.clone() }))
    }

    /// All remaining chunks.
    pub fn into_chunks(self, max_bytes: usize) -> impl Stream<Item = io::Result<Bytes>> {
        stream::try_unfold(self, move |mut rest| async move {
            match rest.remaining_bytes() {
                0 => Ok(None),
                _ => Ok(Some((rest.next_chunk(max_bytes).await?, rest))),
            }
        })
    }
}

/// Spools a response if its client is slow, and frees the spool after the response has ended.
async fn supervise(response: Weak<Response>, budget: Arc<Budget>, holder: Holder) {
    let began = Instant::now();
    let (context, held) = loop {
        sleep(CHECK_INTERVAL).await;
        let Some(response) = response.upgrade() else { return };
        let is_urgent = budget.has_waiters() && response.takes_longer(began, QUICK);
        if !is_urgent && began.elapsed() < QUICK {
            continue;
        }
        if let Some(window) = budget.try_keep(holder, WINDOW_BYTES)
            && let Some(spooled) = response.spool(holder).await
        {
            break (response.context.clone(), (window, spooled));
        }
        // Spooling has failed. Pin the response if its client already has others in the spool, or
        // if it is very slow. The loop tries again.
        let is_greedy = response.context.memory().spool.space.held_by(holder.client) > 0;
        let must_yield = is_greedy || response.takes_longer(began, TOLERABLE);
        lock(&response.progress).transfer.pin(if must_yield { response.length } else { 0 });
    };
    while response.strong_count() > 0 {
        sleep(CHECK_INTERVAL).await;
    }
    // Drop the spool file on a blocking thread: closing a large file would stall the event loop.
    let _ = context.blocking(held, || ()).await;
}

impl Response {
    /// Whether the entire response will take longer than `limit`, at its speed so far.
    fn takes_longer(&self, began: Instant, limit: Duration) -> bool {
        began.elapsed() > limit.mul_f64(lock(&self.progress).sent_bytes as f64 / self.length as f64)
    }

    /// Writes the response to the spool. The client reads from memory until that is complete.
    async fn spool(&self, holder: Holder) -> Option<Arc<Spooled>> {
        let Source::Memory(bytes) = lock(&self.progress).source.clone() else { return None };
        let context = self.context.clone();
        let write = move || {
            let spool = &context.memory().spool;
            spool.write(&bytes, spool.space.nothing_for(holder))
        };
        let written = self.context.blocking((), write).await.ok()?;
        let written = written.inspect_err(|error| log::debug!("cannot spool a response: {error}"));
        let spooled = Arc::new(written.ok()?);
        let mut progress = lock(&self.progress);
        progress.source = Source::Spool(spooled.clone());
        progress.shrink();
        Some(spooled)
    }
}

/// A chunk of a response, which counts as sent when the transport drops it.
struct Chunk {
    bytes: Bytes,
    response: Arc<Response>,
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Chunk {
    fn drop(&mut self) {
        let mut progress = lock(&self.response.progress);
        progress.queued_bytes -= self.bytes.len();
        progress.sent_bytes += self.bytes.len();
        progress.transfer.advance(self.bytes.len());
        progress.shrink();
    }
}

#[cfg(test)]
mod tests {
    use futures::TryStreamExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_readers_keep_a_window_if_there_is_a_spool_and_get_their_own_bytes() {
        let directory = tempfile::tempdir().unwrap();
        let budget = Arc::new(Budget::new("test", 64 << 20, Arc::default()));
        let context = Arc::<Context>::default();
        let mut readers = Vec::new();
        for period in [241, 251] {
            let bytes = Bytes::from(Vec::from_iter(0..period).repeat(8192));
            let memory = budget.try_reserve(bytes.len()).unwrap();
            let mut outgoing = Outgoing::new(context.clone(), bytes.clone(), memory);
            readers.push((outgoing.next_chunk(1000).await.unwrap(), outgoing, bytes));
        }
        sleep(2 * QUICK).await;
        assert_eq!(budget.used_bytes(), (241 + 251) * 8192);
        context
            .memory()
            .spool
            .set_directory(&storage::RealDirectory::at(directory.path()).unwrap());
        sleep(QUICK).await;
        assert_eq!(budget.used_bytes(), 2 * WINDOW_BYTES);
        for (first, outgoing, bytes) in readers {
            assert!(bytes.is_unique(), "the response is still in memory");
            let rest: Vec<Bytes> = outgoing.into_chunks(50_000).try_collect().await.unwrap();
            assert!([first.to_vec(), rest.concat()].concat() == bytes);
        }
        sleep(QUICK).await;
        assert_eq!((budget.used_bytes(), context.memory().spool.space.used()), (0, 0));
    }
}
