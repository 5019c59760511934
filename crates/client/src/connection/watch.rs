//! Watches of etcd's v2 API that survive the loss of a node and of the server's event history.

use std::collections::{BTreeMap, VecDeque};
use std::fmt;

use awc::http::Method;

use super::Connection;
use super::backoff::Outage;
use super::directory::normalized;
use super::events::{Event, Events};
use super::position::Position;
use super::request::{Request, path};
use crate::{ClientError, Entry, ErrorKind, Retries};

/// etcd's error code (not an HTTP status) for events that the server has discarded.
const HISTORY_CLEARED: u16 = 401;

/// What happened to a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[non_exhaustive]
#[display(rename_all = "lowercase")]
pub enum ChangeKind {
    /// The key was created or updated.
    Set,
    /// It was deleted, or it disappeared while the watcher was disconnected.
    Delete,
    /// Its TTL, or its directory's, ran out.
    Expire,
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// Whether the key was set, deleted or expired.
    pub kind: ChangeKind,
    /// The key as written or, after a removal, as it was last seen.
    pub entry: Entry,
}

impl Change {
    pub(crate) fn apply_to(&self, keys: &mut BTreeMap<String, Entry>) {
        match self.kind {
            ChangeKind::Set => keys.insert(self.entry.key.clone(), self.entry.clone()),
            ChangeKind::Delete | ChangeKind::Expire => keys.remove(&self.entry.key),
        };
    }
}

/// A local copy of a key or of a directory's keys, updated by [`Watcher::next`].
///
/// It resumes at another node when its node fails. If the server no longer has the missed events,
/// the watcher reads the keys again and reports the differences. That can skip intermediate values,
/// as can any watch on CASPaxos, but the latest value is never skipped. Removing a directory is
/// reported as one change per key.
///
/// Behind a proxy that buffers responses, it asks for one event at a time.
pub struct Watcher {
    pub(super) connection: Connection,
    name: String,
    is_recursive: bool,
    /// The watched keys, as of the last change that `next` returned.
    keys: BTreeMap<String, Entry>,
    pending: VecDeque<Change>,
    /// The index or opaque cursor after which the watch resumes, or `None` if the keys must be read
    /// again.
    position: Option<Position>,
    /// The response of the open watch request, if there is one.
    events: Option<Events>,
    /// Whether each response ends after one event, which makes a buffering proxy pass it on.
    is_polling: bool,
    /// Whether the watch has broken since it was last established.
    is_resuming: bool,
}

impl fmt::Debug for Watcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watcher").field("name", &self.name).finish_non_exhaustive()
    }
}

impl Connection {
    /// Reads a key, which need not exist, and follows it on a separate connection that has no
    /// deadline.
    pub async fn watch(&self, key: &str) -> Result<Watcher, ClientError> {
        Watcher::start(self.fork(), key, false).await
    }

    /// Like [`Connection::watch`], for all keys inside a directory except hidden ones.
    pub async fn watch_directory(&self, directory: &str) -> Result<Watcher, ClientError> {
        Watcher::start(self.fork(), directory, true).await
    }
}

impl Watcher {
    async fn start(
        connection: Connection,
        name: &str,
        is_recursive: bool,
    ) -> Result<Watcher, ClientError> {
        let mut watcher = Watcher {
            connection,
            name: normalized(name),
            is_recursive,
            keys: BTreeMap::new(),
            pending: VecDeque::new(),
            position: None,
            events: None,
            is_polling: false,
            is_resuming: false,
        };
        watcher.keys = watcher.read().await?;
        Ok(watcher)
    }

    /// The watched keys that exist, in order, as of the last change returned.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.keys.values()
    }

    /// Waits for the next change. Fails if the watch is rejected, if the nodes now belong to
    /// another cluster, or if no node serves it for [`Retries::within`]. No change is lost by
    /// calling it again after a cancellation or a [transient](ClientError::may_pass) error.
    pub async fn next(&mut self) -> Result<Change, ClientError> {
        let mut outage = Outage::default();
        loop {
            if let Some(change) = self.pending.pop_front() {
                change.apply_to(&mut self.keys);
                return Ok(change);
            }
            let Some(position) = self.position.as_ref().map(Position::query) else {
                let current = self.read().await?;
                self.queue_differences(current);
                continue;
            };
            match self.receive(&position).await {
                Ok(()) => outage = Outage::default(),
                Err(ClientError {
                    kind: ErrorKind::Status { error_code: Some(HISTORY_CLEARED), .. },
                    ..
                }) => {
                    self.position = None;
                    tokio::time::sleep(Retries::pause(1)).await;
                }
                Err(error) => {
                    (self.events, self.is_polling, self.is_resuming) = (None, false, true);
                    outage.back_off(&self.connection, error).await?;
                }
            }
        }
    }

    async fn read(&mut self) -> Result<BTreeMap<String, Entry>, ClientError> {
        self.events = None;
        let (entries, position) = self.connection.read_tree(&self.name, self.is_recursive).await?;
        self.position = Some(position.ok_or_else(|| {
            self.connection.error(&Method::GET, ErrorKind::BadBody("missing X-Etcd-Index".into()))
        })?);
        let keys = entries.into_iter().filter(|entry| self.covers(entry));
        Ok(keys.map(|entry| (entry.key.clone(), entry)).collect())
    }

    fn covers(&self, entry: &Entry) -> bool {
        // etcd sends the events of hidden keys too, when it replays its history.
        let is_visible = || !entry.key[self.name.len()..].split('/').any(|it| it.starts_with('_'));
        !entry.is_directory
            && match self.is_recursive {
                true => entry.is_inside(&self.name) && is_visible(),
                false => entry.key == self.name,
            }
    }

    async fn receive(&mut self, position: &str) -> Result<(), ClientError> {
        if self.events.is_none() {
            self.events = self.open(position).await?;
        }
        let Some(events) = &mut self.events else { return Ok(()) };
        match events.next().await.map_err(|kind| self.connection.error(&Method::GET, kind))? {
            Some(event) => self.queue(event),
            None => {
                self.is_polling |= events.may_be_buffered;
                self.events = None;
            }
        }
        Ok(())
    }

    /// Starts a watch request. Returns `None` if the node works but the request must be repeated.
    async fn open(&mut self, position: &str) -> Result<Option<Events>, ClientError> {
        // Stream only from gryadka, which `heeds_names` detects: an etcd stream that starts in the
        // past stalls after one event.
        let stream = !self.is_polling && self.connection.heeds_names().await == Some(true);
        let (key, recursive) = (path(&self.name), self.is_recursive);
        let path = format!("{key}?wait=true&recursive={recursive}&stream={stream}&{position}");
        let events = match Events::open(&mut self.connection, &path).await {
            Ok(events) => Some(events),
            // A buffering proxy may delay even the headers, so the node is not necessarily down.
            Err(ErrorKind::Timeout(_)) => None,
            Err(kind) => return Err(self.connection.error(&Method::GET, kind)),
        };
        // Check the node if opening the watch timed out, or if the watch resumes at a node whose
        // index is below the watcher's. The node may be partitioned, or the cluster restored.
        let is_behind = |at: &Position| self.position.as_ref().is_some_and(|own| at.precedes(own));
        let is_doubtful = events.as_ref().is_none_or(|events| {
            self.is_resuming && events.began_at.as_ref().is_some_and(is_behind)
        });
        let events = if is_doubtful {
            self.is_polling |= events.is_none();
            // Close the watch first: the client has one connection, and the check needs it.
            drop(events);
            self.check_position().await?;
            None
        } else {
            events
        };
        self.is_resuming = false;
        Ok(events)
    }

    /// Fails unless the node serves linearizable reads. If the cluster's index is below the
    /// watcher's, the cluster was restored under the same ID and the watch would get no events. The
    /// position is then cleared, so that the keys are read again.
    async fn check_position(&mut self) -> Result<(), ClientError> {
        // For a directory, read its child `_` instead of a large listing. Even a 404 has the index.
        let key =
            normalized(&format!("{}/{}", self.name, if self.is_recursive { "_" } else { "" }));
        let request = Request::of(Method::GET, format!("{}?quorum=true", path(&key)));
        let response = self.connection.exchange(&request).await?;
        if matches!(response.status, 408 | 429 | 500..) {
            return Err(self.connection.error(&Method::GET, response.answer().rejection()));
        }
        let current = response.position.filter(|_| matches!(response.status, 200 | 404));
        self.position.take_if(|own| current.is_some_and(|at| at.precedes(own)));
        Ok(())
    }

    fn queue(&mut self, event: Event) {
        let entry = Entry::from_node(&event.node);
        let index = Position::Index(entry.modified_index);
        self.position = Some(event.cursor.map_or(index, Position::Cursor));
        let kind = match event.action.as_str() {
            "delete" | "compareAndDelete" => ChangeKind::Delete,
            "expire" => ChangeKind::Expire,
            _ => ChangeKind::Set,
        };
        let known = self.keys.get(&entry.key);
        let removal = |entry: &Entry| Change { kind, entry: entry.clone() };
        if entry.is_directory && known.is_some() {
            // A directory has replaced a known key, but no event said how. Read the keys again.
            self.position = None;
        } else if kind == ChangeKind::Set {
            let is_new = known.is_none_or(|known| known.modified_index < entry.modified_index);
            if is_new && self.covers(&entry) {
                self.pending.push_back(Change { kind, entry });
            }
        } else if entry.is_directory {
            let following = self.keys.range(format!("{}/", entry.key)..).map(|(_, key)| key);
            self.pending.extend(following.take_while(|key| key.is_inside(&entry.key)).map(removal));
        } else {
            self.pending.extend(known.map(removal));
        }
    }

    fn queue_differences(&mut self, current: BTreeMap<String, Entry>) {
        for gone in self.keys.values().filter(|known| !current.contains_key(&known.key)) {
            self.pending.push_back(Change { kind: ChangeKind::Delete, entry: gone.clone() });
        }
        for (key, entry) in current {
            let known = self.keys.get(&key);
            if known.is_none_or(|known| known.modified_index != entry.modified_index) {
                self.pending.push_back(Change { kind: ChangeKind::Set, entry });
            }
        }
    }
}
