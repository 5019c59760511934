//! Decides where a watch starts, from the index or cursor that its client has last seen.
//!
//! Indices are per key, so one index can stand for many states of a directory. A *bookmark* records
//! the state for which this node sent an index (`bookmarks.rs`). The watch then gets the changes
//! from that state to the current one in the *mirror*, the proposer's copy of the watched keys. If
//! those changes cannot be derived, the client must list again.
//!
//! A *fingerprint* is a hash of one version of a key. A directory's *digest* is the sum of its
//! keys' fingerprints, with a partial sum for each *bucket* of keys (`cursor.rs`). A key's *written
//! index* is the index of its last change other than a TTL refresh, or 0 if none is recorded.

use std::collections::BTreeMap;
use std::sync::Arc;

use kv::Key;
use kv::v2::{Error, ErrorCode, Indexed, Since, Watch};

use super::bookmarks::{Bookmark, Bookmarks, Listed};
use super::cursor::{Digest, State};
use super::mirror::{Change, Mirror, Scope, parents};
use crate::{Age, Instant};

/// The last state that a watcher has seen.
#[derive(Clone)]
pub enum Position {
    /// The index of the last write that the watcher has seen of its key; `None` if it has yet to
    /// see the current version.
    Key(Option<u64>),
    /// The client may have missed the write with this index. Unless the key changes soon after the
    /// given time, its current version is reported. The delay keeps clients from spinning.
    Uncertain(u64, Instant),
    /// The directory state that the watcher has seen, and the index that its client got for it.
    Tree(Bookmark),
}

/// The start of a watch, and the response that establishes it.
pub type Start = Result<(Position, Indexed<()>), Error>;

pub struct WatchStart<'a> {
    pub mirror: &'a mut Mirror,
    pub bookmarks: &'a mut Bookmarks,
    pub watch: &'a Watch,
    pub scope: &'a Scope,
    /// Whether the mirror has everything that was chosen before the watch arrived.
    pub is_current: bool,
    /// The sequence number of the latest garbage collection that the proposer knows of.
    pub age: Age,
    /// No tombstone has been removed since the garbage collection with this number.
    pub kept_since: Age,
    pub now: Instant,
}

impl WatchStart<'_> {
    /// Starts or rejects the watch. Returns `None` if the mirror must catch up first.
    pub fn start(&mut self) -> Option<Start> {
        match self.scope {
            Scope::Key(key) => self.start_at_key(key),
            Scope::Tree(name) => self.start_in_tree(name),
        }
    }

    /// Starts a watch of one key. If the client waits for an index above the written index:
    /// - If it got that index from a known listing of a parent directory, it has missed a change
    ///   exactly when the key's fingerprint differs from the listed one.
    /// - If the index may come from an unknown or another client's listing, and the key has a
    ///   written index, the position is `Uncertain`.
    /// - Otherwise it has missed nothing, unless the key's tombstone may have been collected.
    fn start_at_key(&mut self, key: &Key) -> Option<Start> {
        let known = self.mirror.keys.get(key)?.clone();
        let (index, written) = (known.after.record.modified_index, known.after.written_index());
        let start = |seen| Ok((Position::Key(seen), Indexed::new((), index, None)));
        let wait_index = match self.watch.since {
            Since::Now => return self.is_current.then(|| start(Some(written))),
            Since::Index(wait_index) if wait_index <= written => return Some(start(None)),
            Since::Index(wait_index) => wait_index,
            Since::Cursor(_) => return Some(Err(invalid("a cursor needs recursive=true"))),
        };
        // An index beyond the key's next one must come from a listing of a parent directory.
        let is_foreign = wait_index > index + 1;
        let listing = self.listing_above(key, wait_index, is_foreign);
        // Look for a parent's listing that was sent with the index `index`, shows another version
        // of the key, and has not been resumed from. This client may have got it and reconnected.
        let possible =
            self.listing_above(key, wait_index, true).filter(|(name, bookmark, listed)| {
                let is_awaited = self.bookmarks.is_awaited(name, bookmark, self.now);
                is_awaited && bookmark.index == index && *listed != known.fingerprint
            });
        if !self.is_current && (is_foreign || listing.is_some() || written == 0) {
            return None;
        }
        if listing.is_none() && written > 0 && (is_foreign || possible.is_some()) {
            possible
                .iter()
                .for_each(|(name, bookmark, _)| self.bookmarks.release(0, name, bookmark));
            let position = Position::Uncertain(written, self.now);
            return Some(Ok((position, Indexed::new((), index, None))));
        }
        let is_missed = match listing {
            Some((name, bookmark, listed)) if listed != known.fingerprint => {
                self.bookmarks.release(self.watch.connection, name, &bookmark);
                true
            }
            Some(_) => false,
            None => written == 0 && wait_index <= index,
        };
        Some(match is_missed {
            false => start(Some(written)),
            true if written > 0 => start(None),
            true => Err(cleared("the key is absent and its history is gone; read it again", index)),
        })
    }

    /// Finds the listing of a parent directory to which `wait_index` refers. Returns the directory,
    /// its bookmark, and the key's listed fingerprint (0 if absent). Listings that were sent on
    /// other connections count only with `any_client`.
    fn listing_above<'k>(
        &self,
        key: &'k Key,
        wait_index: u64,
        any_client: bool,
    ) -> Option<(&'k str, Bookmark, u64)> {
        parents(key).find_map(|name| {
            let own = self.bookmarks.of_connection(self.watch.connection, name, wait_index);
            let any = || self.bookmarks.of_index(name, wait_index, self.now).filter(|_| any_client);
            let bookmark = own.or_else(any)?;
            let listed = self.bookmarks.snapshot(&bookmark.state)?;
            let found = listed.binary_search_by(|each| each.key.cmp(key));
            Some((name, bookmark, found.map_or(0, |at| listed[at].fingerprint)))
        })
    }

    /// Starts a watch of a directory from the state that its client knows. If even a current mirror
    /// has no changes that lead from that state, the client must list again.
    fn start_in_tree(&mut self, name: &str) -> Option<Start> {
        let view = &self.mirror.views[self.scope];
        let (current, index) = (view.state.clone()?, view.highest_index);
        let connection = self.watch.connection;
        let bookmark = match &self.watch.since {
            Since::Now if !self.is_current => return None,
            Since::Now => {
                Some(self.bookmarks.hand_out(connection, name, index, &current, self.now))
            }
            Since::Cursor(cursor) => {
                match State::parse(cursor).filter(|it| it.digest.is_of(name)) {
                    Some(state) => Some(Bookmark { index, state }),
                    None => return Some(Err(invalid("not a cursor of this directory"))),
                }
            }
            Since::Index(wait_index) => self.bookmark_of(name, *wait_index),
        };
        if let Some(bookmark) = bookmark.as_ref().filter(|it| self.connect(&it.state, &current)) {
            let cursor = Some(bookmark.state.cursor());
            let started = Indexed::new((), bookmark.index, None).with_cursor(cursor);
            return Some(Ok((Position::Tree(bookmark.clone()), started)));
        }
        if !self.is_current {
            return None;
        }
        bookmark.iter().for_each(|unusable| self.bookmarks.release(connection, name, unusable));
        // Bookmark the current state, because some clients resume from the error's index.
        self.bookmarks.hand_out(connection, name, index, &current, self.now);
        let why = "CASPaxos has no order across keys, and this node cannot resume from the given \
                   index or cursor; list the directory again";
        Some(Err(cleared(why, index)))
    }

    fn bookmark_of(&self, name: &str, wait_index: u64) -> Option<Bookmark> {
        let own = self.bookmarks.of_connection(self.watch.connection, name, wait_index);
        let empty = || Bookmark { index: 0, state: State::new(Digest::empty(name), self.age) };
        // Accept a bookmark at `wait_index` itself only if it comes from a listing. A client that
        // waits at the index of an event is not asking for the changes after that event.
        let is_meant = |bookmark: &Bookmark| {
            bookmark.index < wait_index || self.bookmarks.snapshot(&bookmark.state).is_some()
        };
        own.filter(is_meant)
            .or_else(|| (wait_index <= 1).then(empty))
            .or_else(|| self.bookmarks.of_index(name, wait_index, self.now).filter(is_meant))
    }

    /// Records changes that lead from a client's state to the current one; false if it cannot.
    fn connect(&mut self, from: &State, current: &Arc<State>) -> bool {
        let is_recorded =
            |mirror: &Mirror| mirror.transition(&mirror.views[self.scope], from).is_some();
        if from.digest == current.digest || is_recorded(self.mirror) {
            return true;
        }
        let has_tombstones = (self.kept_since..=self.age).contains(&from.age)
            && !self.mirror.views[self.scope].lacks_tombstones;
        let changes = match self.bookmarks.snapshot(from) {
            _ if !self.is_current => return false,
            Some(listed) => self.changes_since(listed),
            None if from.digest == Digest::empty(&self.watch.name) => self.changes_since(&[]),
            None if has_tombstones => self.possible_changes(&from.digest, &current.digest),
            None => return false,
        };
        let (mut digest, count) = (from.digest, changes.len());
        for (number, (old, change)) in (1..).zip(changes) {
            let before = digest;
            digest.replace(&change.key, old, change.fingerprint);
            let next = if number == count { current.clone() } else { State::new(digest, from.age) };
            self.mirror.record(self.scope, &before, (change, next));
        }
        is_recorded(self.mirror)
    }

    /// The keys that differ from a listing, each with its listed fingerprint.
    fn changes_since(&self, listed: &[Listed]) -> Vec<(u64, Arc<Change>)> {
        let mut listed: BTreeMap<&Key, &Listed> = listed.iter().map(|it| (&it.key, it)).collect();
        let known = self.scope.select(&self.mirror.keys).filter(|(_, it)| it.after.index() > 0);
        let changed = known.filter_map(|(key, change)| {
            let old = listed.remove(key).map_or(0, |listed| listed.fingerprint);
            (old != change.fingerprint).then(|| (old, change.clone()))
        });
        let mut changes: Vec<_> = changed.collect();
        for gone in listed.into_values() {
            changes
                .push((gone.fingerprint, Change::collected(gone.key.clone(), gone.index).into()));
        }
        changes
    }

    /// The keys and tombstones that may differ from a state that only another node has seen: those
    /// in the buckets whose sums differ. Each key's old fingerprint is unknown, so it gets a
    /// made-up one. A bucket's sum then keeps differing until the client has all changes in it.
    fn possible_changes(&self, from: &Digest, current: &Digest) -> Vec<(u64, Arc<Change>)> {
        let known = self.scope.select(&self.mirror.keys).filter(|(_, it)| it.after.index() > 0);
        let suspects = known.filter(|(key, _)| from.may_differ_in(current, key));
        let unknown = |key: &Key| xxhash_rust::xxh3::xxh3_64(key.as_str().as_bytes());
        suspects.map(|(key, change)| (unknown(key), change.clone())).collect()
    }
}

fn invalid(why: &str) -> Error {
    Error::new(ErrorCode::InvalidField, why, 0)
}

fn cleared(why: &str, index: u64) -> Error {
    Error::new(ErrorCode::EventIndexCleared, why, index)
}
