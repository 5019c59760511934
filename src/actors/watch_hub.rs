//! The watch hub: passes the events of a Raft replica to its watchers.
//!
//! Watchers are indexed by name, so an event costs one lookup per level of its path. The
//! publisher appends to the history itself and wakes the actor only while there are watchers.
//! A new watcher catches up under the history's lock and skips everything up to the index
//! that it saw there, so no event is lost or repeated.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::SystemTime;

use actix::{Actor, Addr, AsyncContext, Context, Handler, Message};

use super::subscription::{Notification, Sink};
use crate::kv::Refusal;
use crate::kv::v2::{Error, ErrorCode, Event, Failure, History, Indexed, Since, Watch};

/// A handle on the hub, for any thread.
#[derive(Clone)]
pub(crate) struct WatchHub {
    shared: Arc<Shared>,
    actor: Addr<Hub>,
}

struct Shared {
    history: Mutex<History>,
    /// Becomes true only while the history is locked.
    has_watchers: AtomicBool,
}

impl Shared {
    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().expect("a panic exits the process")
    }
}

impl WatchHub {
    /// Starts the hub of a replica that has applied all changes up to `index`.
    pub fn start(index: u64) -> Self {
        let history = Mutex::new(History::new(index));
        let shared = Arc::new(Shared { history, has_watchers: AtomicBool::new(false) });
        let actor = Hub { shared: shared.clone(), watchers: BTreeMap::new() }.start();
        WatchHub { shared, actor }
    }

    pub fn has_watchers(&self) -> bool {
        self.shared.has_watchers.load(Relaxed)
    }

    /// Publishes applied changes, in index order.
    pub fn publish(&self, events: Vec<Event>) {
        let mut history = self.shared.history();
        if self.has_watchers() {
            self.actor.do_send(Notify(events.clone()));
        }
        let now = SystemTime::now();
        events.into_iter().for_each(|event| history.push(event, now));
    }

    /// Ends all watchers, because the changes up to `index` will not be published.
    pub fn reset(&self, index: u64) {
        let mut history = self.shared.history();
        *history = History::new(index);
        self.actor.do_send(EndWatchers);
    }

    /// Adds a watcher and returns the current index.
    pub async fn watch(&self, watch: Watch, sink: Sink) -> Result<Indexed<()>, Failure> {
        let added = self.actor.send(AddWatcher { watch, sink }).await;
        Ok(Indexed::new((), added.map_err(|_| Refusal::Stopping)??, None))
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

#[derive(Message)]
#[rtype(result = "()")]
struct Notify(Vec<Event>);

#[derive(Message)]
#[rtype(result = "()")]
struct EndWatchers;

struct Watcher {
    watch: Watch,
    first_index: u64,
    sink: Sink,
}

struct Hub {
    shared: Arc<Shared>,
    /// By name and id. Boxed, because most names have one watcher and a map allocates for 11.
    watchers: BTreeMap<String, BTreeMap<u64, Box<Watcher>>>,
}

impl Hub {
    fn notify(&mut self, event: Event) {
        let notification = Notification::new(event, None);
        let name = notification.event.node.key.as_str();
        let parents = name.match_indices('/').map(|(end, _)| &name[..end]);
        for watched in parents.filter(|parent| !parent.is_empty()).chain(["", name]) {
            self.notify_at(watched, &notification);
        }
        if notification.event.removes_directory() {
            // '0' follows '/'.
            let below = self.watchers.range(format!("{name}/")..format!("{name}0"));
            for watched in Vec::from_iter(below.map(|(watched, _)| watched.clone())) {
                self.notify_at(&watched, &notification);
            }
        }
    }

    fn notify_at(&mut self, name: &str, notification: &Arc<Notification>) {
        let event = &notification.event;
        self.update(name, |watchers| {
            watchers.retain(|_, watcher| {
                let is_new = event.node.modified_index >= watcher.first_index;
                !(is_new && watcher.watch.matches(event)) || watcher.sink.send(notification)
            });
        });
    }

    /// Changes the watchers of a name, and forgets the name with its last watcher.
    fn update(&mut self, name: &str, change: impl FnOnce(&mut BTreeMap<u64, Box<Watcher>>)) {
        let Some(watchers) = self.watchers.get_mut(name) else { return };
        change(watchers);
        if watchers.is_empty() {
            self.watchers.remove(name);
            self.shared.has_watchers.store(!self.watchers.is_empty(), Relaxed);
        }
    }
}

impl Actor for Hub {
    type Context = Context<Self>;
}

impl Handler<AddWatcher> for Hub {
    type Result = Result<u64, Error>;

    fn handle(&mut self, message: AddWatcher, context: &mut Context<Self>) -> Self::Result {
        let AddWatcher { watch, sink } = message;
        let history = self.shared.history();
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
        if missed.all(|(event, time)| sink.send(&Notification::at(*time, event.clone(), None))) {
            let (hub, name, id) = (context.address(), watch.name.clone(), sink.id());
            sink.on_close(move || hub.do_send(RemoveWatcher { name, id }));
            let watchers = self.watchers.entry(watch.name.clone()).or_default();
            let first_index = since.max(index + 1);
            watchers.insert(id, Box::new(Watcher { watch, first_index, sink }));
            self.shared.has_watchers.store(true, Relaxed);
        }
        Ok(index)
    }
}

impl Handler<RemoveWatcher> for Hub {
    type Result = ();

    fn handle(&mut self, RemoveWatcher { name, id }: RemoveWatcher, _: &mut Context<Self>) {
        self.update(&name, |watchers| drop(watchers.remove(&id)));
    }
}

impl Handler<Notify> for Hub {
    type Result = ();

    fn handle(&mut self, Notify(events): Notify, _: &mut Context<Self>) {
        events.into_iter().filter(|event| !event.refresh).for_each(|event| self.notify(event));
    }
}

impl Handler<EndWatchers> for Hub {
    type Result = ();

    fn handle(&mut self, _: EndWatchers, _: &mut Context<Self>) {
        self.watchers.clear();
        self.shared.has_watchers.store(false, Relaxed);
    }
}
