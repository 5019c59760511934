//! The bounded event queues between a consensus protocol (CASPaxos or Raft) and the clients that
//! watch keys over etcd's v2 API. Each watcher has one queue.
//!
//! The protocol holds a watcher's [`Sink`], the HTTP response its [`Subscription`]. A watcher
//! that falls behind is ended, so it never sees a gap.

use std::collections::{HashMap, VecDeque};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{self, Poll, Waker};
use std::time::{Instant, SystemTime};

use bytes::Bytes;
use kv::RequestError;
use kv::v2::{Cursor, Event};
use os::lock;

use crate::clients::Grant;
use crate::memory::Budget;
use crate::node::context::Context;

/// The maximum number of watchers on a node.
pub const MAX_WATCHERS: usize = 65_536;
const MAX_QUEUED_EVENTS: usize = 4096;
const MAX_QUEUED_BYTES: usize = 8 << 20;
/// A queue up to this size is never discarded to free memory.
const SMALL_QUEUE_BYTES: usize = 4 << 10;
/// A large event stays shared between its watchers; each connection copies only a chunk.
const CHUNK_BYTES: usize = 16 << 10;

/// An event on its way to any number of watchers.
pub struct Notification {
    pub event: Event,
    /// Where a watch can resume after this event, if the protocol has no order across keys.
    pub cursor: Option<Cursor>,
    /// The time from which the event's TTLs count.
    pub time: SystemTime,
    rendered: OnceLock<Bytes>,
    /// The memory budget of all watchers, which is charged once for this event until it is dropped.
    budget: Arc<Budget>,
}

impl Notification {
    pub fn new(
        context: &Context,
        time: SystemTime,
        event: Event,
        cursor: Option<Cursor>,
    ) -> Arc<Self> {
        let budget = context.memory().v2_watchers.clone();
        budget.charge(event.size_bytes());
        Arc::new(Notification { event, cursor, time, rendered: OnceLock::new(), budget })
    }

    /// The event's wire form, which the first watcher renders for all watchers.
    fn rendered(&self, render: impl FnOnce(&Self) -> Bytes) -> &Bytes {
        self.rendered.get_or_init(|| {
            let bytes = render(self);
            self.budget.charge(bytes.len());
            bytes
        })
    }
}

impl Drop for Notification {
    fn drop(&mut self) {
        let rendered_bytes = self.rendered.get().map_or(0, Bytes::len);
        self.budget.refund(self.event.size_bytes() + rendered_bytes);
    }
}

#[derive(Default)]
struct Queue {
    events: VecDeque<Arc<Notification>>,
    bytes: usize,
    /// How much of the first event's wire form has been sent.
    sent_bytes: usize,
    /// When the queue last became non-empty.
    behind_since: Option<Instant>,
    /// Whether the queue accepts no more events.
    is_closed: bool,
    /// Whether the watcher was ended for falling behind, so that it is counted only once.
    is_too_slow: bool,
    reader: Option<Waker>,
    on_close: Option<Box<dyn FnOnce() + Send>>,
}

impl Queue {
    fn wake(&mut self) {
        self.reader.take().into_iter().for_each(Waker::wake);
    }

    fn close(&mut self) {
        self.is_closed = true;
        self.wake();
    }

    fn fits(&self, bytes: usize) -> bool {
        self.events.len() < MAX_QUEUED_EVENTS && self.bytes + bytes <= MAX_QUEUED_BYTES
    }
}

/// Counts of a node's watchers.
#[derive(Clone, Copy)]
pub struct WatchCounts {
    /// Current watchers.
    pub watchers: u64,
    /// Events queued for watchers.
    pub events: u64,
    /// Watchers ended for being too slow.
    pub dropped: u64,
}

/// All watchers of a node.
pub struct Subscriptions {
    context: Arc<Context>,
    queues: Mutex<HashMap<u64, Arc<Mutex<Queue>>>>,
    next_id: AtomicU64,
    events: AtomicU64,
    dropped: AtomicU64,
}

impl Subscriptions {
    pub fn new(context: Arc<Context>) -> Arc<Self> {
        Arc::new(Self {
            context,
            queues: Mutex::default(),
            next_id: 0.into(),
            events: 0.into(),
            dropped: 0.into(),
        })
    }

    /// Adds a watcher, which ends after one event unless `is_stream`.
    pub fn open(self: &Arc<Self>, is_stream: bool) -> Result<(Sink, Subscription), RequestError> {
        let (mut queues, mut grant) = (lock(&self.queues), self.context.watchers.nothing());
        if queues.len() >= MAX_WATCHERS || !grant.claim(&self.context.clients, "watchers") {
            return Err(RequestError::Overloaded);
        }
        let id = self.next_id.fetch_add(1, Relaxed);
        let queue = queues.entry(id).or_default().clone();
        let sink = Sink { id, is_stream, queue: queue.clone(), all: self.clone() };
        Ok((sink, Subscription { id, queue, all: self.clone(), _grant: grant }))
    }

    /// Ends every watcher after its queued events.
    pub(crate) fn close_all(&self) {
        lock(&self.queues).values().for_each(|queue| lock(queue).close());
    }

    /// Keeps the total size bounded by discarding the queues that have been behind longest.
    fn evict_stalled(&self) {
        let budget = &self.context.memory().v2_watchers;
        if budget.used_bytes() <= budget.limit_bytes() {
            return;
        }
        let queues = lock(&self.queues);
        let mut large: Vec<_> =
            queues.values().filter(|queue| lock(queue).bytes > SMALL_QUEUE_BYTES).collect();
        large.sort_by_cached_key(|queue| lock(queue).behind_since);
        // Evict until a quarter of the budget is free, so that the next event does not scan again.
        for queue in large.iter().take_while(|_| budget.used_bytes() > budget.limit_bytes() / 4 * 3)
        {
            let mut queue = lock(queue);
            // The watcher's thread may have drained the queue since it was chosen.
            if queue.bytes > SMALL_QUEUE_BYTES {
                (queue.events, queue.bytes) = (VecDeque::new(), 0);
                self.drop_slow(&mut queue);
            }
        }
    }

    fn drop_slow(&self, queue: &mut Queue) {
        if !std::mem::replace(&mut queue.is_too_slow, true) {
            self.dropped.fetch_add(1, Relaxed);
        }
        queue.close();
    }

    pub fn counts(&self) -> WatchCounts {
        WatchCounts {
            watchers: lock(&self.queues).len() as u64,
            events: self.events.load(Relaxed),
            dropped: self.dropped.load(Relaxed),
        }
    }
}

/// The sending end of a watcher's queue. Dropping it ends the watcher after its queued events.
pub struct Sink {
    id: u64,
    is_stream: bool,
    queue: Arc<Mutex<Queue>>,
    all: Arc<Subscriptions>,
}

impl Sink {
    /// The watcher's ID, which is unique on this node.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Queues an event. Returns false if the watcher accepts no more events.
    pub fn send(&self, notification: &Arc<Notification>) -> bool {
        let (mut queue, bytes) = (lock(&self.queue), notification.event.size_bytes());
        if queue.is_closed {
            return false;
        }
        if !queue.fits(bytes) {
            self.all.drop_slow(&mut queue);
            return false;
        }
        self.all.events.fetch_add(1, Relaxed);
        if queue.events.is_empty() {
            queue.behind_since = Some(Instant::now());
        }
        queue.events.push_back(notification.clone());
        queue.bytes += bytes;
        queue.is_closed = !self.is_stream;
        queue.wake();
        if queue.bytes > SMALL_QUEUE_BYTES {
            drop(queue);
            self.all.evict_stalled();
        }
        self.is_stream
    }

    /// True while the queue is less than half full.
    pub fn has_room(&self) -> bool {
        let queue = lock(&self.queue);
        queue.events.len() < MAX_QUEUED_EVENTS / 2 && queue.bytes < MAX_QUEUED_BYTES / 2
    }

    /// True if the watcher accepts no more events.
    pub fn is_closed(&self) -> bool {
        lock(&self.queue).is_closed
    }

    /// Runs `forget` once the client has gone, unless this sink is dropped first.
    pub fn on_close(&self, forget: impl FnOnce() + Send + 'static) {
        let mut queue = lock(&self.queue);
        if queue.is_closed {
            drop(queue);
            return forget();
        }
        queue.on_close = Some(Box::new(forget));
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        let mut queue = lock(&self.queue);
        queue.on_close = None;
        queue.close();
    }
}

/// The receiving end of a watcher's queue. Dropping it removes the watcher.
pub struct Subscription {
    id: u64,
    queue: Arc<Mutex<Queue>>,
    all: Arc<Subscriptions>,
    /// Counts the watcher against its client's fair share of the node's watchers.
    _grant: Grant,
}

impl Subscription {
    /// True unless an event has been partly sent.
    pub fn is_between_events(&self) -> bool {
        lock(&self.queue).sent_bytes == 0
    }

    /// The next chunk of the rendered events, or `None` when the watch has ended. If the queue was
    /// discarded to free memory, the stream may end in the middle of an event.
    pub fn poll_chunk(
        &self,
        context: &task::Context<'_>,
        render: fn(&Notification) -> Bytes,
    ) -> Poll<Option<Bytes>> {
        let mut queue = lock(&self.queue);
        if let Some(first) = queue.events.front().cloned() {
            let (line, start) = (first.rendered(render), queue.sent_bytes);
            let end = line.len().min(start + CHUNK_BYTES);
            queue.sent_bytes = end;
            if end == line.len() {
                queue.events.pop_front();
                queue.bytes -= first.event.size_bytes();
                queue.sent_bytes = 0;
            } else if start == 0 {
                // Rendering the event used more of the watchers' memory, which may be over budget.
                drop(queue);
                self.all.evict_stalled();
            }
            return Poll::Ready(Some(line.slice(start..end)));
        }
        if queue.is_closed {
            return Poll::Ready(None);
        }
        // Releases the memory of a burst.
        queue.events.shrink_to(4);
        queue.reader = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        lock(&self.all.queues).remove(&self.id);
        let closed = Queue { is_closed: true, ..Queue::default() };
        let queue = std::mem::replace(&mut *lock(&self.queue), closed);
        if let Some(forget) = queue.on_close {
            forget();
        }
    }
}
