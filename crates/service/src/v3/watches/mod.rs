//! The v3 watch hubs of a member. A *hub* is an actor that serves one thread's watch streams.
//!
//! A hub that has streams gets one message per applied batch. That is sent before any client has a
//! response to the batch, so every hub sees it before that client's next request. The store never
//! waits for a hub: one that is far behind gets only the new revision, without the events.
//!
//! `V3Feed` calls `publish` or `skip_to` as the Raft replica applies entries. Each client's Watch
//! call uses a `WatchStream` from `open`. The actor itself is `FanOut`.

pub(crate) mod fan_out;
pub(crate) mod pages;
mod shared_pages;

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};

use actix::Addr;
use bytes::Bytes;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{Error, Event};
use mvcc::Changes;
use mvcc::watch::{Response, StreamId};
use os::lock;
use tokio::sync::mpsc;

use self::fan_out::{Batch, FanOut, Hints, Input, Shared};
use crate::clients::Requester;
use crate::memory::Encoding;

/// The most bytes of events that may wait for a hub. Beyond that, its watchers read the store.
const MAX_BACKLOG_BYTES: usize = 32 << 20;

/// A handle on the hubs, for any thread.
#[derive(Clone)]
pub struct Watches {
    shared: Arc<Shared>,
    hubs: Arc<Mutex<Hubs>>,
}

#[derive(Default)]
struct Hubs {
    all: Vec<Entry>,
    /// The store's current and compacted revisions, where an idle hub resumes if it gets a stream.
    revision: i64,
    compacted: i64,
    next_stream: StreamId,
}

struct Entry {
    thread: ThreadId,
    actor: Addr<FanOut>,
    hints: Arc<Hints>,
    streams: usize,
}

impl Watches {
    pub(super) fn new(shared: Shared) -> Self {
        Watches { shared: Arc::new(shared), hubs: Arc::default() }
    }

    /// Opens a stream at the hub of this thread. Its responses will be sent in `encoding`.
    pub fn open(&self, encoding: Encoding) -> WatchStream {
        let (thread, mut hubs) = (thread::current().id(), lock(&self.hubs));
        let hub = hubs.all.iter().position(|it| it.thread == thread).unwrap_or_else(|| {
            let (actor, hints) = FanOut::launch(self.shared.clone());
            hubs.all.push(Entry { thread, actor, hints, streams: 0 });
            hubs.all.len() - 1
        });
        let (id, actor) = (hubs.next_stream, hubs.all[hub].actor.clone());
        // A hub without streams gets no messages, so bring it up to date.
        if hubs.all[hub].streams == 0 {
            actor.do_send(Input::SkipTo { revision: hubs.revision, compacted: hubs.compacted });
        }
        hubs.all[hub].streams += 1;
        hubs.next_stream += 1;
        drop(hubs);
        // Unbounded, but the hub sends only one batch for each `Input::Demand`.
        let (sender, batches) = mpsc::unbounded_channel();
        actor.do_send(Input::Open(id, sender, Requester::current(), encoding));
        let (watches, batch) = (self.clone(), Vec::new().into_iter());
        WatchStream { id, watches, hub, actor, batches, batch, has_demand: false, last_event: None }
    }

    /// Sets whether the member may be out of date. If so, it sends no periodic progress
    /// notifications, which clients would take as a sign of health.
    pub fn set_stale(&self, is_stale: bool) {
        self.shared.is_stale.store(is_stale, Relaxed);
    }

    pub(crate) fn has_watchers(&self) -> bool {
        lock(&self.hubs).all.iter().any(|it| it.hints.has_watchers.load(Relaxed))
    }

    pub(super) fn needs_previous(&self) -> bool {
        lock(&self.hubs).all.iter().any(|it| it.hints.needs_previous.load(Relaxed))
    }

    pub(super) fn publish(&self, changes: Changes) {
        self.advance(changes.revision, changes.compacted, Some(Arc::new(changes)));
    }

    pub(super) fn skip_to(&self, revision: i64, compacted: i64) {
        self.advance(revision, compacted, None);
    }

    fn advance(&self, revision: i64, compacted: i64, changes: Option<Arc<Changes>>) {
        let bytes = changes.as_deref().map_or(0, size_bytes);
        let max_bytes = self.shared.pages.shared_account().cache_bytes(MAX_BACKLOG_BYTES);
        let mut hubs = lock(&self.hubs);
        (hubs.revision, hubs.compacted) = (revision, compacted);
        for hub in hubs.all.iter().filter(|it| it.streams > 0) {
            hub.actor.do_send(match &changes {
                Some(changes) if hub.hints.backlog_bytes.load(Relaxed) < max_bytes => {
                    hub.hints.backlog_bytes.fetch_add(bytes, Relaxed);
                    Input::Publish { changes: changes.clone(), bytes }
                }
                _ => Input::SkipTo { revision, compacted },
            });
        }
    }
}

fn size_bytes(changes: &Changes) -> usize {
    let events = changes.events.as_deref().unwrap_or_default();
    let kvs = events.iter().flat_map(|Event { kv, prev_kv, .. }| kv.iter().chain(prev_kv));
    size_of_val(events) + kvs.map(|kv| kv.key.len() + kv.value.len()).sum::<usize>()
}

/// One stream of watchers. Dropping it cancels them.
pub struct WatchStream {
    id: StreamId,
    watches: Watches,
    /// The position of its hub in [`Hubs::all`].
    hub: usize,
    actor: Addr<FanOut>,
    batches: mpsc::UnboundedReceiver<Batch>,
    batch: std::vec::IntoIter<Response>,
    /// Whether the hub has been asked for the next batch, which has not arrived yet.
    has_demand: bool,
    /// The last event of the response that was returned last. If it comes from a page of history,
    /// holding it keeps that page's memory reserved while the transport sends a copy.
    last_event: Option<Bytes>,
}

impl WatchStream {
    /// Sends a request and waits until the hub has it, so that a client cannot fill the mailbox.
    pub async fn request(&self, request: RequestUnion) -> Result<(), Error> {
        self.request_all(vec![Ok(request)]).await
    }

    /// Like `request`, for several. An error stands for a create request, which the hub rejects for
    /// that reason, in order with the other responses.
    pub async fn request_all(
        &self,
        requests: Vec<Result<RequestUnion, String>>,
    ) -> Result<(), Error> {
        self.actor.send(Input::Requests(self.id, requests)).await.map_err(|_| Error::Stopped)
    }

    /// The next response. Cancel-safe.
    pub async fn next(&mut self) -> Result<Response, Error> {
        self.last_event = None;
        loop {
            if let Some(response) = self.batch.next() {
                self.last_event = response.events.last().cloned();
                return Ok(response);
            }
            if !std::mem::replace(&mut self.has_demand, true) {
                self.actor.do_send(Input::Demand(self.id));
            }
            // Fails if the hub has stopped, or if it could not read a page of history.
            self.batch = self.batches.recv().await.ok_or(Error::Stopped)??.into_iter();
            self.has_demand = false;
        }
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.actor.do_send(Input::Close(self.id));
        lock(&self.watches.hubs).all[self.hub].streams -= 1;
    }
}

#[cfg(test)]
mod tests {
    use etcd_proto::{KeyValue, WatchCreateRequest};
    use storage::Disk;

    use super::*;

    #[actix::test]
    async fn a_hub_that_is_far_behind_holds_no_further_events() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Disk::open(directory.path()).unwrap();
        let watches = Watches::new(Shared {
            common: Default::default(),
            pages: crate::v3::watches::pages::Pages::new(
                Arc::default(),
                raft::State::new(disk, Default::default()),
            ),
            limits: Default::default(),
            progress_interval: std::time::Duration::from_secs(5),
            is_stale: false.into(),
        });
        let value = Arc::<[u8]>::from(vec![0; 1 << 20]);
        let put = |mod_revision| {
            let (key, value) = ("k".into(), Bytes::from_owner(value.clone()));
            let kv = Some(KeyValue { key, value, mod_revision, ..KeyValue::default() });
            let events = Some(vec![Event { kv, ..Event::default() }]);
            watches.publish(Changes { revision: mod_revision, events, ..Changes::default() });
        };
        let mut stream = watches.open(Encoding::Protobuf);
        // The hub runs only while this task waits.
        (1..=100).for_each(put);
        assert_eq!(Arc::strong_count(&value) - 1, MAX_BACKLOG_BYTES >> 20);

        let create = WatchCreateRequest { key: "k".into(), ..Default::default() };
        stream.request(RequestUnion::CreateRequest(create)).await.unwrap();
        assert_eq!(stream.next().await.unwrap().head.header.unwrap().revision, 100);
        put(101);
        assert_eq!(stream.next().await.unwrap().events.len(), 1);
    }
}
