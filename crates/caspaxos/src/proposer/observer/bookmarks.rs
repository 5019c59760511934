//! Remembers which state of a directory an index stood for when this node sent it.
//!
//! etcd's clients resume from an index, but here one index can stand for many states. The last
//! response on the client's connection identifies its state exactly. A client on a new connection
//! gets the oldest state from which some client has yet to resume, so events may repeat.

use std::sync::Arc;
use std::time::Duration;

use kv::Key;
use smol_str::SmolStr;

use super::cursor::{Digest, State, fingerprint};
use super::recent::Recent;
use crate::{Age, Instant, Version};

const SNAPSHOT_BYTES: usize = 16 << 20;
const BOOKMARK_BYTES: usize = 8 << 20;
/// Caps the states kept per index and the clients counted per state, to limit repeated events.
const MAX_CLAIMS: usize = 4;
/// How long after a state was last sent its clients are expected to resume from it.
const GRACE: Duration = Duration::from_secs(30);

/// A listed key, with a hash of its version (`fingerprint`) and its modified index.
#[derive(Clone)]
pub struct Listed {
    pub key: Key,
    pub fingerprint: u64,
    pub index: u64,
}

/// An index that was sent to a client, and the directory state that it stood for.
#[derive(Clone)]
pub struct Bookmark {
    pub index: u64,
    pub state: Arc<State>,
}

#[derive(Clone)]
struct Claim {
    state: Arc<State>,
    /// How many clients received `state` as their latest, and so may resume from it.
    clients: usize,
    sent_at: Instant,
}

impl Claim {
    fn is_awaited(&self, now: Instant) -> bool {
        self.clients > 0 && now < self.sent_at + GRACE
    }
}

#[derive(Clone)]
pub struct Bookmarks {
    /// Recent listings, each in key order, indexed by `Digest::sum`.
    snapshots: Recent<u64, Vec<Listed>>,
    by_connection: Recent<(SmolStr, u64), Bookmark>,
    /// For each directory and index, the states that the index was sent for, oldest first.
    by_index: Recent<(SmolStr, u64), Vec<Claim>>,
}

impl Bookmarks {
    pub fn new() -> Self {
        Bookmarks {
            snapshots: Recent::new(SNAPSHOT_BYTES),
            by_connection: Recent::new(BOOKMARK_BYTES),
            by_index: Recent::new(BOOKMARK_BYTES),
        }
    }

    pub fn snapshot(&self, state: &State) -> Option<&[Listed]> {
        self.snapshots.get(&state.digest.sum).map(Vec::as_slice)
    }

    pub fn keep_snapshot(&mut self, name: &str, age: Age, keys: &[(Key, Version)]) -> Arc<State> {
        let (mut digest, mut bytes) = (Digest::empty(name), 0);
        let listed = keys.iter().map(|(key, version)| {
            let fingerprint = fingerprint(key, version);
            digest.replace(key, 0, fingerprint);
            bytes += size_of::<Listed>() + key.as_str().len();
            Listed { key: key.clone(), fingerprint, index: version.index() }
        });
        let listed = listed.collect();
        if bytes < SNAPSHOT_BYTES {
            self.snapshots.insert(digest.sum, listed, bytes);
        }
        State::new(digest, age)
    }

    /// Records that a client was sent `index` for this `state`. A `connection` of 0 means unknown.
    pub fn hand_out(
        &mut self,
        connection: u64,
        name: &str,
        index: u64,
        state: &Arc<State>,
        now: Instant,
    ) -> Bookmark {
        let bookmark = Bookmark { index, state: state.clone() };
        if connection != 0 {
            if let Some(previous) = self.by_connection.get(&(name.into(), connection)).cloned() {
                self.release(connection, name, &previous);
            }
            let bytes = name.len() + size_of::<State>();
            self.by_connection.insert((name.into(), connection), bookmark.clone(), bytes);
        }
        self.claim(name, &bookmark, 1, now);
        bookmark
    }

    /// Records that `clients` more clients know the bookmark's state by the bookmark's index.
    pub fn claim(&mut self, name: &str, bookmark: &Bookmark, clients: usize, now: Instant) {
        let (key, state) = ((name.into(), bookmark.index), bookmark.state.clone());
        let mut claims = self.by_index.remove(&key).unwrap_or_default();
        claims.retain(|claim| claim.is_awaited(now));
        match claims.iter_mut().find(|claim| claim.state.digest == state.digest) {
            Some(claim) => {
                let clients = MAX_CLAIMS.min(claim.clients + clients);
                *claim = Claim { state, clients, sent_at: now };
            }
            None => {
                claims.truncate(MAX_CLAIMS - 1);
                claims.push(Claim { state, clients, sent_at: now });
            }
        }
        self.by_index.insert(key, claims, name.len() + MAX_CLAIMS * size_of::<State>());
    }

    /// Records that a client no longer needs to resume from this bookmark.
    pub fn release(&mut self, connection: u64, name: &str, bookmark: &Bookmark) {
        self.by_connection.remove(&(name.into(), connection));
        let claims = self.by_index.get_mut(&(name.into(), bookmark.index)).into_iter().flatten();
        for claim in claims.filter(|claim| claim.state.digest == bookmark.state.digest) {
            claim.clients = claim.clients.saturating_sub(1);
        }
    }

    /// Whether some client has yet to resume from a bookmark.
    pub fn is_awaited(&self, name: &str, bookmark: &Bookmark, now: Instant) -> bool {
        let mut claims = self.by_index.get(&(name.into(), bookmark.index)).into_iter().flatten();
        claims.any(|claim| claim.state.digest == bookmark.state.digest && claim.is_awaited(now))
    }

    /// The bookmark for `wait_index` on this connection. Clients pass an index or its successor.
    pub fn of_connection(&self, connection: u64, name: &str, wait_index: u64) -> Option<Bookmark> {
        let bookmark = self.by_connection.get(&(name.into(), connection))?;
        matches!(wait_index.checked_sub(bookmark.index), Some(0 | 1)).then(|| bookmark.clone())
    }

    /// The bookmark for `wait_index` for a client on a new connection.
    pub fn of_index(&self, name: &str, wait_index: u64, now: Instant) -> Option<Bookmark> {
        [wait_index.saturating_sub(1), wait_index].into_iter().find_map(|index| {
            let claims = self.by_index.get(&(name.into(), index))?;
            let awaited = claims.iter().find(|it| it.is_awaited(now));
            Some(Bookmark { index, state: awaited.or(claims.last())?.state.clone() })
        })
    }
}
