//! The watch hub: passes the events of a Raft replica to the clients that watch keys over etcd's v2
//! API. The *publisher* is the thread that applies Raft entries and calls `publish`. The *history*
//! holds the recent events, so that a watch can start at a past index.
//!
//! Each thread that serves watchers has an actor for them, so fan-out never crosses threads. It
//! indexes them by name, so an event costs one lookup per level of its path. The publisher
//! appends to the history itself and wakes only the actors that have watchers. A new watcher
//! catches up under the history's lock and skips everything up to the index that it saw there,
//! so no event is lost or repeated.

use std::cell::LazyCell;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::sync::{Arc, Mutex, Weak};
use std::thread::ThreadId;
use std::time::SystemTime;

use actix::{Actor, Addr, AsyncContext, Handler, Message};
use kv::RequestError;
use kv::v2::{Error, ErrorCode, Event, Failure, History, Indexed, Since, Watch};
use os::lock;

use crate::node::context::Context;
use crate::v2::subscription::{Notification, Sink};

/// The most bytes of events that may wait in an actor's mailbox. The publisher never waits for an
/// actor, so beyond this limit the actor's watchers are ended.
const MAX_BACKLOG_BYTES: usize = 64 << 20;

/// A handle on the hub, for any thread.
#[derive(Clone)]
pub struct WatchHub(Arc<Mutex<Shared>>);

struct Shared {
    context: Arc<Context>,
    history: History,
    actors: HashMap<ThreadId, (Addr<Hub>, Arc<Status>)>,
}

/// An actor's status, shared with the publisher.
#[derive(Default)]
struct Status {
    /// Whether the actor has watchers. It becomes true only while the history is locked.
    has_watchers: AtomicBool,
    /// The size of the events in its mailbox.
    backlog_bytes: AtomicUsize,
    /// Whether events were skipped for this actor, and its watchers have not been ended yet.
    has_gap: AtomicBool,
}

impl WatchHub {
    /// Starts the hub of a replica that has applied all changes up to `index`.
    pub fn start(context: Arc<Context>, index: u64) -> Self {
        let shared = Shared { context, history: History::new(index), actors: HashMap::new() };
        WatchHub(Arc::new(Mutex::new(shared)))
    }

    pub fn has_watchers(&self) -> bool {
        lock(&self.0).actors.values().any(|(_, status)| status.has_watchers.load(Relaxed))
    }

    /// Publishes applied changes, in index order.
    pub fn publish(&self, events: Vec<Event>) {
        let (mut shared, now) = (lock(&self.0), SystemTime::now());
        let batch = LazyCell::new(|| Notify::new(&events));
        let max_bytes = (shared.context.memory().largest_bytes() / 2).min(MAX_BACKLOG_BYTES);
        for (actor, status) in shared.actors.values() {
            if !status.has_watchers.load(Relaxed) || status.has_gap.load(Relaxed) {
                continue;
            }
            if status.backlog_bytes.load(Relaxed) > max_bytes {
                status.has_gap.store(true, Relaxed);
                actor.do_send(EndWatchers);
            } else {
                status.backlog_bytes.fetch_add(batch.bytes, Relaxed);
                actor.do_send(Notify::clone(&batch));
            }
        }
        drop(batch);
        events.into_iter().for_each(|event| shared.history.push(event, now));
    }

    /// Ends all watchers, because the changes up to `index` will not be published.
    pub fn reset(&self, index: u64) {
        let mut shared = lock(&self.0);
        shared.history = History::new(index);
        shared.actors.values().for_each(|(actor, _)| actor.do_send(EndWatchers));
    }

    /// Advances the history to `index`, past unused indices. No event is missed, so watchers stay.
    pub fn skip_to(&self, index: u64) {
        lock(&self.0).history.skip_to(index);
    }

    /// Converts the events after `index`, TTL renewals included. `None` if some are not kept.
    pub fn events_after<T>(&self, index: u64, convert: fn(&Event) -> T) -> Option<Vec<T>> {
        let shared = lock(&self.0);
        let events = shared.history.since(index.saturating_add(1)).ok()?;
        Some(events.map(|(event, _)| convert(event)).collect())
    }

    /// Adds a watcher to the calling thread's actor, and returns the current index.
    pub async fn watch(&self, watch: Watch, sink: Sink) -> Result<Indexed<()>, Failure> {
        let added = self.own_actor().send(AddWatcher { watch, sink }).await;
        Ok(Indexed::new((), added.map_err(|_| RequestError::Stopping)??, None))
    }

    fn own_actor(&self) -> Addr<Hub> {
        let context = lock(&self.0).context.clone();
        let start = || {
            let (shared, status) = (self.0.clone(), Arc::<Status>::default());
            let hub = Hub { context, shared, status: status.clone(), watchers: BTreeMap::new() };
            (hub.start(), status)
        };
        lock(&self.0).actors.entry(std::thread::current().id()).or_insert_with(start).0.clone()
    }
}

/// An event for the actors of all threads.
struct Published {
    event: Event,
    /// Weak, so that the event counts against the watchers' memory only while a watcher queues it.
    notification: Mutex<Weak<Notification>>,
}

impl Published {
    /// Returns the event's notification. Threads that need it concurrently share one rendering.
    fn notification(&self, context: &Context) -> Arc<Notification> {
        let mut shared = lock(&self.notification);
        let notification = shared.upgrade().unwrap_or_else(|| {
            Notification::new(context, SystemTime::now(), self.event.clone(), None)
        });
        *shared = Arc::downgrade(&notification);
        notification
    }
}

#[derive(Message)]
#[rtype(result = "Result<u64, Error>")]
struct AddWatcher {
    watch: Watch,
    sink: Sink,
}

#[derive(Message)]
#[rtype(result = "()")]
struct RemoveWatcher {
    name: String,
    id: u64,
}

#[derive(Clone, Message)]
#[rtype(result = "()")]
struct Notify {
    events: Arc<[Published]>,
    bytes: usize,
}

impl Notify {
    fn new(events: &[Event]) -> Notify {
        let publish =
            |event: &Event| Published { event: event.clone(), notification: Mutex::default() };
        Notify {
            // Watchers do not see a `refresh`, which only renews a TTL.
            events: events.iter().filter(|event| !event.refresh).map(publish).collect(),
            bytes: events.iter().map(|event| size_of::<Published>() + event.size_bytes()).sum(),
        }
    }
}

#[derive(Message)]
#[rtype(result = "()")]
struct EndWatchers;

struct Watcher {
    watch: Watch,
    /// Events below this index are unwanted, or were already sent from the history.
    first_index: u64,
    sink: Sink,
}

/// The actor that serves one thread's watchers.
struct Hub {
    context: Arc<Context>,
    shared: Arc<Mutex<Shared>>,
    status: Arc<Status>,
    /// Watchers by name and ID. They are boxed because most names have only one watcher, while a
    /// `BTreeMap` node allocates room for 11.
    watchers: BTreeMap<String, BTreeMap<u64, Box<Watcher>>>,
}

impl Hub {
    fn notify(&mut self, published: &Published) {
        let event = &published.event;
        let context = self.context.clone();
        let notification = LazyCell::new(|| published.notification(&context));
        let send = |sink: &Sink| sink.send(&notification);
        let name = event.node.key.as_str();
        let parents = name.match_indices('/').map(|(end, _)| &name[..end]);
        for watched in parents.filter(|parent| !parent.is_empty()).chain(["", name]) {
            self.notify_at(watched, event, send);
        }
        if event.removes_directory() {
            // '0' is the byte after '/', so this range holds all names below the directory.
            let below = self.watchers.range(format!("{name}/")..format!("{name}0"));
            for watched in Vec::from_iter(below.map(|(watched, _)| watched.clone())) {
                self.notify_at(&watched, event, send);
            }
        }
    }

    /// Sends the event to the matching watchers of `name`, and removes those that accept no more.
    fn notify_at(&mut self, name: &str, event: &Event, send: impl Fn(&Sink) -> bool) {
        self.update(name, |watchers| {
            watchers.retain(|_, watcher| {
                let is_new = event.node.modified_index >= watcher.first_index;
                !(is_new && watcher.watch.matches(event)) || send(&watcher.sink)
            });
        });
    }

    /// Changes the watchers of a name, and forgets the name with its last watcher.
    fn update(&mut self, name: &str, change: impl FnOnce(&mut BTreeMap<u64, Box<Watcher>>)) {
        let Some(watchers) = self.watchers.get_mut(name) else { return };
        change(watchers);
        if watchers.is_empty() {
            self.watchers.remove(name);
            self.status.has_watchers.store(!self.watchers.is_empty(), Relaxed);
        }
    }
}

impl Actor for Hub {
    type Context = actix::Context<Self>;
}

impl Handler<AddWatcher> for Hub {
    type Result = Result<u64, Error>;

    fn handle(&mut self, message: AddWatcher, context: &mut actix::Context<Self>) -> Self::Result {
        let AddWatcher { watch, sink } = message;
        let history = &lock(&self.shared).history;
        let index = history.index();
        let since = match watch.since {
            Since::Now => index + 1,
            Since::Index(since) => since,
            Since::Cursor(_) => {
                let cause = "a Raft cluster has no cursors; use waitIndex";
                return Err(Error::new(ErrorCode::InvalidField, cause, index));
            }
        };
        let mut missed = history.since(since)?.filter(|(event, _)| watch.matches(event));
        // Replay the history. Keep the watcher only if it still accepts events: a watch that is not
        // a stream ends after its first event.
        if missed.all(|(event, time)| {
            sink.send(&Notification::new(&self.context, *time, event.clone(), None))
        }) {
            let (hub, name, id) = (context.address(), watch.name.clone(), sink.id());
            sink.on_close(move || hub.do_send(RemoveWatcher { name, id }));
            let watchers = self.watchers.entry(watch.name.clone()).or_default();
            let first_index = since.max(index + 1);
            watchers.insert(id, Box::new(Watcher { watch, first_index, sink }));
            self.status.has_watchers.store(true, Relaxed);
        }
        Ok(index)
    }
}

impl Handler<RemoveWatcher> for Hub {
    type Result = ();

    fn handle(&mut self, RemoveWatcher { name, id }: RemoveWatcher, _: &mut actix::Context<Self>) {
        self.update(&name, |watchers| drop(watchers.remove(&id)));
    }
}

impl Handler<Notify> for Hub {
    type Result = ();

    fn handle(&mut self, Notify { events, bytes }: Notify, _: &mut actix::Context<Self>) {
        events.iter().for_each(|published| self.notify(published));
        self.status.backlog_bytes.fetch_sub(bytes, Relaxed);
    }
}

impl Handler<EndWatchers> for Hub {
    type Result = ();

    fn handle(&mut self, _: EndWatchers, _: &mut actix::Context<Self>) {
        self.watchers.clear();
        // Holds the publisher's lock, so that the publisher sees both flags change together.
        let _shared = lock(&self.shared);
        self.status.has_watchers.store(false, Relaxed);
        self.status.has_gap.store(false, Relaxed);
    }
}
