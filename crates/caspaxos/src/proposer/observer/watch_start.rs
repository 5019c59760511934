//! Decides where a watch starts, from the index or cursor that its client has last seen.
//!
//! On CASPaxos, each key counts its own index, and changes to different keys have no order. So a
//! watch of a directory starts from the state that a cursor or an index identifies
//! (`bookmarks.rs`), and gets the changes from that state to the current one in the *mirror*, the
//! proposer's copy of the watched keys. It waits only once its client is current. If the state is
//! unknown, or those changes cannot be derived, the client must list again.
//!
//! A *fingerprint* is a hash of one version of a key. A directory's *digest* is the sum of its
//! keys' fingerprints, with a partial sum for each *bucket* of keys (`cursor.rs`). A key's *written
//! index* is the index of its last change other than a TTL refresh, or 0 if none is recorded.

use std::collections::BTreeMap;
use std::sync::Arc;

use identity::is_planted;
use kv::Key;
use kv::v2::{Error, ErrorCode, Indexed, Since, Watch};

use super::bookmarks::{Bookmarks, Listed, index_of, stands_for};
use super::cursor::{Digest, State};
use super::mirror::{Change, Mirror, Scope, parents};
use crate::proposer::context::Context;
use crate::proposer::event::Instant;

/// The last state that a watcher has seen.
#[derive(Clone)]
pub enum Position {
    /// The index of the last write that the watcher has seen of its key; `None` if it has yet to
    /// see the current version.
    Key(Option<u64>),
    /// The client may have missed the write with this index. Unless the key changes soon after the
    /// given time, its current version is reported. The delay keeps clients from spinning.
    Uncertain(u64, Instant),
    /// The directory state that the watcher has seen.
    Tree(Arc<State>),
}

/// The start of a watch, and the response that establishes it.
pub type Start = Result<(Position, Indexed<()>), Error>;

pub struct WatchStart<'a> {
    pub mirror: &'a mut Mirror,
    pub bookmarks: &'a Bookmarks,
    pub watch: &'a Watch,
    pub scope: &'a Scope,
    /// Whether the mirror has everything that was chosen before the watch arrived.
    pub is_current: bool,
    /// Whether the watch has been held back long enough that a client which repeats it, and gets
    /// the same response each time, does not spin.
    pub has_paused: bool,
    pub context: &'a Context,
}

impl WatchStart<'_> {
    /// Starts or rejects the watch. Returns `None` if it must wait for the mirror or the pause.
    pub fn start(&mut self) -> Option<Start> {
        match self.scope {
            Scope::Key(key) => self.start_at_key(key),
            Scope::Tree(name) => self.start_in_tree(name),
        }
    }

    /// Starts a watch of one key. If the client waits for an index above the written index:
    /// - If it got that index from a known listing of a parent directory, it has missed a change
    ///   exactly when the key's fingerprint differs from the listed one.
    /// - If the index may come from an unknown listing, and the key has a written index, the
    ///   position is `Uncertain`.
    /// - Otherwise it has missed nothing, unless the key's tombstone may have been collected. That
    ///   includes an absent key that an unknown listing may have shown.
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
        // The checks below for a listing and for an absent key need a current mirror. Any other
        // watch can start from an outdated one, because it gets the later changes as they arrive.
        if !self.is_current && (is_foreign || written == 0) {
            return None;
        }
        let mut listings = parents(key).filter(|_| is_foreign);
        let listed = listings.find_map(|it| self.bookmarks.listed_fingerprint(it, wait_index, key));
        let is_missed = match listed {
            Some(listed) => listed != known.fingerprint,
            None if is_foreign && written > 0 => {
                let position = Position::Uncertain(written, self.context.now);
                return Some(Ok((position, Indexed::new((), index, None))));
            }
            // An absent key's `index` is an upper bound on the indices of collected tombstones. So
            // a client that waits at or below it may have missed a delete.
            None => written == 0 && (is_foreign || wait_index <= index),
        };
        Some(match is_missed {
            false => start(Some(written)),
            // The client may repeat the listing's index and get the same response, so delay it.
            true if is_foreign && !self.has_paused => return None,
            // `None` makes the key's current version the first event.
            true if written > 0 => start(None),
            true => Err(cleared("the key is absent and its history is gone; read it again", index)),
        })
    }

    /// Starts a watch of a directory from the state that its client knows. If even a current mirror
    /// has no changes that lead from that state, the client must list again.
    fn start_in_tree(&mut self, name: &str) -> Option<Start> {
        let view = &self.mirror.views[self.scope];
        let (current, highest) = (view.state.clone()?, view.highest_index);
        let known = match &self.watch.since {
            Since::Now => self.is_current.then(|| current.clone()),
            Since::Cursor(cursor) => {
                match State::parse(cursor).filter(|it| it.digest.is_of(name)) {
                    None => return Some(Err(invalid("not a cursor of this directory"))),
                    state => state,
                }
            }
            // Index 1 asks for all changes, so start from the empty directory.
            Since::Index(1) => Some(State::new(Digest::empty(name), self.context.age)),
            &Since::Index(wait_index) => {
                let guesses = is_planted!(GuessesWatcherIsCurrent);
                let is_listed =
                    stands_for(wait_index, &current) || (guesses && wait_index == highest + 1);
                let own = self.bookmarks.find(self.watch.connection, name, wait_index);
                own.or_else(|| is_listed.then(|| current.clone()))
            }
        };
        if let Some(state) = known.filter(|it| self.connect(it, &current)) {
            let started = Indexed::new((), index_of(&state, highest), None);
            let started = started.with_cursor(Some(state.cursor()));
            return Some(Ok((Position::Tree(state), started)));
        }
        // A new listing always gives a usable cursor, but a client may never send a usable index.
        let is_due = self.has_paused || matches!(self.watch.since, Since::Cursor(_));
        let why = "CASPaxos has no order across keys, and this node cannot resume from the given \
                   index or cursor; list the directory again";
        // Some clients resume from the error's index.
        (self.is_current && is_due).then(|| Err(cleared(why, index_of(&current, highest))))
    }

    /// Records changes that lead from a client's state to the current one; false if it cannot.
    fn connect(&mut self, from: &State, current: &Arc<State>) -> bool {
        let is_recorded =
            |mirror: &Mirror| mirror.transition(&mirror.views[self.scope], from).is_some();
        if from.digest == current.digest || is_recorded(self.mirror) {
            return true;
        }
        let kept = self.context.keeps_tombstones_since()..=self.context.age;
        let has_tombstones =
            kept.contains(&from.age) && !self.mirror.views[self.scope].lacks_tombstones;
        // Compare with the client's listing if this node has it. Otherwise send every key that may
        // differ, which includes all deletes only if no tombstone has been dropped since.
        let changes = match self.bookmarks.snapshot(&self.watch.name, from) {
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
