//! `Hub` routes a store's changes and clients' requests to watch streams, and serves the streams in
//! turn. The caller feeds it with `publish` and `request`, reports with `demand` that a client has
//! room, and takes the responses from `next_delivery`.
//!
//! A *stream* is one client's etcd Watch call, and may have many watchers. Watchers of the same
//! events form a *group*, which buffers recent events. The hub does no I/O: for a watcher that is
//! behind its buffer, a `Delivery` has a `Fetch`, which the caller reads from the store and passes
//! to `fetched`.
//!
//! `is_planted!` guards deliberate bugs, which only tests can turn on.

use std::collections::{BTreeMap, VecDeque};

use etcd_proto::watch_request::RequestUnion;
use identity::is_planted;

use super::StreamId;
use super::fetch::Page;
use super::groups::Groups;
use super::limits::Limits;
use super::response::revision_of;
use super::shared_counters::SharedCounters;
use super::stream::{Delivery, Shared, Stream};
use crate::machine::changes::Changes;

/// Serves the watch streams of a replica or of one thread. Calls on a closed stream have no effect.
pub struct Hub {
    shared: Shared,
    streams: Streams,
}

/// The metrics of a hub.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct Counts {
    /// Open streams.
    pub streams: usize,
    /// Watchers on those streams.
    pub watchers: usize,
    /// Watchers that are reading history from the store.
    pub lagging: usize,
    /// Events sent, counted for each watcher.
    pub events_sent: u64,
}

#[derive(Default)]
struct Streams {
    by_id: BTreeMap<StreamId, Stream>,
    /// The streams that have work to do, and whose clients have room for more responses.
    ready: VecDeque<StreamId>,
}

impl Streams {
    /// Changes a stream, and queues it if that made it ready.
    fn update<T>(&mut self, id: StreamId, change: impl FnOnce(&mut Stream) -> T) -> Option<T> {
        let stream = self.by_id.get_mut(&id)?;
        let result = change(stream);
        if stream.has_demand && stream.has_work() {
            stream.has_demand = false;
            self.ready.push_back(id);
        }
        Some(result)
    }
}

impl Hub {
    /// An empty hub. Call [`Self::skip_to`] with the store's revision before opening a stream.
    pub fn new(limits: Limits) -> Self {
        Hub { shared: Shared { limits, ..Shared::default() }, streams: Streams::default() }
    }

    /// Creates an empty hub whose `limits` apply jointly to all hubs with a clone of `common`.
    pub fn sharing(limits: Limits, common: SharedCounters) -> Self {
        let shared = Shared { limits, groups: Groups::new(common), ..Shared::default() };
        Hub { shared, streams: Streams::default() }
    }

    /// Opens a stream. It gets no responses until `demand` is called.
    pub fn open(&mut self, id: StreamId) {
        self.streams.by_id.entry(id).or_insert_with(|| Stream::new(id));
    }

    /// Closes a stream and removes its watchers.
    pub fn close(&mut self, id: StreamId) {
        if let Some(stream) = self.streams.by_id.remove(&id) {
            stream.close(&mut self.shared.groups);
        }
    }

    /// Handles a request. Its response is queued until `demand` is called, so the caller must stop
    /// reading requests from a client that takes no responses.
    pub fn request(&mut self, id: StreamId, request: &RequestUnion) {
        let shared = &mut self.shared;
        self.streams.update(id, |stream| match request {
            RequestUnion::CreateRequest(create) => {
                if let Err(reason) = stream.create(create, shared) {
                    stream.reject(reason, shared.revision);
                }
            }
            RequestUnion::CancelRequest(cancel) => stream.cancel(cancel.watch_id, None, shared),
            RequestUnion::ProgressRequest(_) => stream.owes_progress = true,
        });
    }

    /// Responds to a create request that the caller rejected. Clients match responses by order.
    pub fn reject(&mut self, id: StreamId, reason: String) {
        self.streams.update(id, |stream| stream.reject(reason, self.shared.revision));
    }

    /// Allows one more batch of responses. Call it again only after that batch was delivered.
    pub fn demand(&mut self, id: StreamId) {
        self.streams.update(id, |stream| stream.has_demand = true);
    }

    /// Passes the page that a stream's `Fetch` has read to the watcher that was waiting for it.
    pub fn fetched(&mut self, id: StreamId, page: Page) {
        self.streams.update(id, |stream| stream.fetched(page, &mut self.shared));
    }

    /// Changes [`Limits::recent_bytes`], with effect from the next event.
    pub fn set_recent_bytes(&mut self, bytes: usize) {
        self.shared.limits.recent_bytes = bytes;
    }

    /// Passes the store's next batch of changes to the watchers that select them.
    pub fn publish(&mut self, changes: &Changes) {
        // If the batch lacks its events, or the `prev_kv` that a watcher needs, watchers must read
        // them from the store.
        let is_complete = changes.has_previous || !self.needs_previous();
        let Some(events) = changes.events.as_ref().filter(|_| is_complete) else {
            return self.skip_to(changes.revision, changes.compacted);
        };
        let Hub { shared, streams } = self;
        let max_bytes = shared.groups.retention_bytes(shared.limits.recent_bytes);
        // The callback gets each idle watcher that selects the event. Such a watcher has had all
        // earlier events, so its `next` revision jumps to this one, unless it asked to start later.
        for event in events {
            shared.groups.append(event, |(stream, id)| {
                streams.update(stream, |it| it.wake(id, |next| next.max(revision_of(event))));
            });
            shared.groups.evict(max_bytes);
        }
        shared.groups.report_retained();
        (shared.revision, shared.compacted) = (changes.revision, changes.compacted);
    }

    /// Advances without events, as after a snapshot. Watchers read what they missed from the store.
    pub fn skip_to(&mut self, revision: i64, compacted: i64) {
        let Hub { shared, streams } = self;
        // Idle watchers have had every event so far, so they continue at `missed` at the earliest.
        // `restart` leaves the groups with no events up to `revision`, which forces the store read.
        let missed = shared.revision + 1;
        if revision >= missed {
            let rewinds = is_planted!(SnapshotRewindsWatchers);
            shared.groups.restart(revision, |(stream, id)| {
                streams.update(stream, |stream| {
                    if rewinds {
                        stream.forget_cursor(id);
                    }
                    stream.wake(id, |next| next.max(missed));
                });
            });
        }
        (shared.revision, shared.compacted) = (revision, compacted);
    }

    /// Sends the periodic progress notifications.
    pub fn notify_progress(&mut self) {
        for id in Vec::from_iter(self.streams.by_id.keys().copied()) {
            self.streams.update(id, |stream| stream.notify_progress(&mut self.shared));
        }
    }

    /// Serves the stream that has waited longest.
    pub fn next_delivery(&mut self) -> Option<Delivery> {
        loop {
            let id = self.streams.ready.pop_front()?;
            let delivery = self.streams.update(id, |stream| {
                let delivery = stream.deliver(&mut self.shared);
                // A delivery without responses has not used up the client's room.
                stream.has_demand = delivery.responses.is_empty();
                delivery
            });
            if delivery.is_some() {
                return delivery;
            }
        }
    }

    /// Whether the hub has watchers, and so needs published changes to include their events.
    pub fn has_watchers(&self) -> bool {
        self.shared.groups.watchers > 0
    }

    /// Whether events need their previous version.
    pub fn needs_previous(&self) -> bool {
        self.shared.groups.watchers_with_previous > 0
    }

    /// The current metrics. Visits every stream.
    pub fn counts(&self) -> Counts {
        Counts {
            streams: self.streams.by_id.len(),
            watchers: self.shared.groups.watchers,
            lagging: self.streams.by_id.values().map(Stream::lagging).sum(),
            events_sent: self.shared.events_sent,
        }
    }
}
