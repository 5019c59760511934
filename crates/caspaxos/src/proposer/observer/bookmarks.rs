//! Works out which state of a directory a watching client knows, from the index at which it waits.
//! `watch_start.rs` uses this to resume the watch.
//!
//! etcd's v2 clients resume from a cluster-wide index. On CASPaxos each key counts its own index,
//! so an event's index can stand for many states. It identifies one only on the connection that
//! carried the event, so a *bookmark* records it for that connection. A listing gets a synthetic
//! index instead: its low bits are a *tag*, a hash of the listed state that is the same on every
//! node. Any other index identifies nothing.

use std::sync::Arc;

use kv::Key;
use smol_str::SmolStr;

use super::cursor::{Digest, State, fingerprint};
use super::recent::Recent;
use crate::configuration::age::Age;
use crate::register::annotation::Version;

const SNAPSHOT_BYTES: usize = 16 << 20;
const BOOKMARK_BYTES: usize = 8 << 20;
/// The modulus of tags. A tagged index fits a signed 32-bit integer while the keys' indices are
/// below this.
const TAGS: u64 = 1 << 30;

/// Tags are even, because clients wait at a listing's index or at its successor.
fn tag(number: u64) -> u64 {
    (number % TAGS) & !1
}

/// The index that stands for a state: its tag plus the next multiple of `TAGS` above `highest`, the
/// highest index of its keys.
pub fn index_of(state: &State, highest: u64) -> u64 {
    (highest | (TAGS - 1)).saturating_add(1 + tag(state.digest.sum))
}

/// Whether a client that waits at this index has listed this state.
pub fn stands_for(wait_index: u64, state: &State) -> bool {
    wait_index >= TAGS && tag(wait_index) == tag(state.digest.sum)
}

/// A listed key, with a hash of its version (`fingerprint`) and its modified index.
#[derive(Clone)]
pub struct Listed {
    pub key: Key,
    pub fingerprint: u64,
    pub index: u64,
}

/// The last listing and the last event of a directory that were sent on a connection, since the
/// connection's last watch of that directory began.
#[derive(Clone, Default)]
struct Bookmark {
    listing: Option<Arc<State>>,
    /// The event's index, and the state to which it led.
    event: Option<(u64, Arc<State>)>,
}

#[derive(Clone)]
pub struct Bookmarks {
    /// Recent listings by directory and tag, each with its `Digest::sum` and its keys in order.
    snapshots: Recent<(SmolStr, u64), (u64, Vec<Listed>)>,
    /// The bookmarks, by directory and connection ID.
    by_connection: Recent<(SmolStr, u64), Bookmark>,
}

impl Bookmarks {
    pub fn new() -> Self {
        Bookmarks {
            snapshots: Recent::new(SNAPSHOT_BYTES),
            by_connection: Recent::new(BOOKMARK_BYTES),
        }
    }

    pub fn snapshot(&self, name: &str, state: &State) -> Option<&[Listed]> {
        let (sum, listed) = self.snapshots.get(&(name.into(), tag(state.digest.sum)))?;
        (*sum == state.digest.sum).then_some(listed)
    }

    /// The key's fingerprint in the listing of `name` that `wait_index` stands for; 0 if absent.
    pub fn listed_fingerprint(&self, name: &str, wait_index: u64, key: &Key) -> Option<u64> {
        let snapshot = self.snapshots.get(&(name.into(), tag(wait_index)));
        let (_, listed) = snapshot.filter(|_| wait_index >= TAGS)?;
        let found = listed.binary_search_by(|each| each.key.cmp(key));
        Some(found.map_or(0, |at| listed[at].fingerprint))
    }

    /// Records a listing that is sent on a connection, and returns its state.
    pub fn on_listing(
        &mut self,
        connection: u64,
        name: &str,
        age: Age,
        keys: &[(Key, Version)],
    ) -> Arc<State> {
        let (mut digest, mut bytes) = (Digest::empty(name), name.len());
        let listed = keys.iter().map(|(key, version)| {
            let fingerprint = fingerprint(key, version);
            digest.replace(key, 0, fingerprint);
            bytes += size_of::<Listed>() + key.as_str().len();
            Listed { key: key.clone(), fingerprint, index: version.index() }
        });
        let listed = listed.collect();
        if bytes < SNAPSHOT_BYTES {
            self.snapshots.insert((name.into(), tag(digest.sum)), (digest.sum, listed), bytes);
        }
        let state = State::new(digest, age);
        self.update(connection, name, |bookmark| bookmark.listing = Some(state.clone()));
        state
    }

    /// Records the only event of a response, and the state to which it leads.
    pub fn on_event(&mut self, connection: u64, name: &str, index: u64, state: &Arc<State>) {
        self.update(connection, name, |bookmark| bookmark.event = Some((index, state.clone())));
    }

    /// A `connection` of 0 is unknown or shared, so nothing is recorded for it.
    fn update(&mut self, connection: u64, name: &str, change: impl FnOnce(&mut Bookmark)) {
        if connection != 0 {
            let key = (name.into(), connection);
            let mut bookmark = self.by_connection.remove(&key).unwrap_or_default();
            change(&mut bookmark);
            self.by_connection.insert(key, bookmark, name.len() + 2 * size_of::<State>());
        }
    }

    /// Forgets what a connection has carried, because the response to a watch outdates it.
    pub fn forget(&mut self, connection: u64, name: &str) {
        self.by_connection.remove(&(name.into(), connection));
    }

    /// The state that `wait_index` stands for on this connection.
    pub fn find(&self, connection: u64, name: &str, wait_index: u64) -> Option<Arc<State>> {
        match self.by_connection.get(&(name.into(), connection))? {
            Bookmark { event: Some((index, state)), .. } if index + 1 == wait_index => {
                Some(state.clone())
            }
            Bookmark { listing, .. } => listing.clone().filter(|it| stands_for(wait_index, it)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tagged_index_exceeds_the_keys_and_stands_for_one_state() {
        let [own, other] = ["a", "b"].map(|name| State::new(Digest::empty(name), Age::default()));
        for highest in [0, 7, TAGS - 1, TAGS, 1 << 45] {
            let index = index_of(&own, highest);
            assert!(index > highest);
            assert_eq!(i32::try_from(index + 1).is_ok(), highest < TAGS);
            let waits = [index - 1, index, index + 1, index + 2, index % TAGS];
            assert_eq!(waits.map(|it| stands_for(it, &own)), [false, true, true, false, false]);
            assert!(!stands_for(index, &other));
        }
    }
}
