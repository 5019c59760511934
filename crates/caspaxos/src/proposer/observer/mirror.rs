//! The *mirror*: an in-memory copy of the chosen versions of all watched keys, with the recent
//! changes of watched directories. Watchers read their events from it.
//! A `View` is the state of one watched scope, and a *fingerprint* is a hash of one key's version.
//!
//! A directory's *digest* is the sum of its live keys' fingerprints, so the fingerprint of an
//! absent key is 0. A watcher holds the digest that it has seen, and follows the recorded changes
//! from there to the current digest. A key's *written index* is the index of its last change other
//! than a TTL refresh.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

use kv::{ByteSize, Key, Record};
use smol_str::SmolStr;

use super::cursor::{Digest, State, fingerprint};
use super::recent::Recent;
use crate::configuration::age::Age;
use crate::proposer::event::Instant;
use crate::register::annotation::Version;

/// The memory limit for all mirrored keys and values together, in bytes.
pub const MIRROR_BYTES: usize = 256 << 20;
const HISTORY_BYTES: usize = 32 << 20;
const MAX_TOMBSTONES: usize = 16_384;

/// Identifies a watcher; chosen by the caller.
pub type WatcherId = u64;

/// The key or the subtree that a watch covers.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Scope {
    Key(Key),
    /// The key of this name and all keys below it; every key if the name is empty.
    Tree(SmolStr),
}

impl Scope {
    /// The entries of a map that are in this scope, in key order.
    pub(crate) fn select<'a, V>(
        &self,
        map: &'a BTreeMap<Key, V>,
    ) -> impl Iterator<Item = (&'a Key, &'a V)> + use<'a, V> {
        let key = |name: &str| Key::try_from(name).ok();
        let (own, below) = match self {
            Scope::Key(own) => (Some(own.clone()), None),
            Scope::Tree(name) if name.is_empty() => (None, Some(map.range(..))),
            Scope::Tree(name) => {
                // '0' is the character after '/'.
                let ends = key(&format!("{name}/")).zip(key(&format!("{name}0")));
                let range = |(from, to)| map.range((Bound::Included(from), Bound::Excluded(to)));
                (key(name), ends.map(range))
            }
        };
        own.and_then(|own| map.get_key_value(&own)).into_iter().chain(below.into_iter().flatten())
    }
}

/// The names of the directories above a key, the nearest first.
pub fn parents(key: &Key) -> impl Iterator<Item = &str> {
    let name = key.as_str();
    name.rmatch_indices('/').filter(|(at, _)| *at > 0).map(|(at, _)| &name[..at]).chain([""])
}

/// The last change of a key.
#[derive(Clone, Debug)]
pub struct Change {
    pub key: Key,
    /// The version that `after` directly replaced, if it was live and the mirror saw it.
    pub before: Option<Version>,
    pub after: Version,
    pub fingerprint: u64,
}

impl Change {
    /// Synthesizes the deletion of a key last seen at `index`, whose tombstone has been collected.
    pub(crate) fn collected(key: Key, index: u64) -> Change {
        let record = Record { value: None, created_index: index, modified_index: index + 1 };
        Change { key, before: None, after: Version::new(record, None), fingerprint: 0 }
    }

    fn size_bytes(&self) -> usize {
        let before = self.before.as_ref().map_or(0, |before| before.record.size_bytes());
        size_of::<Change>() + self.key.as_str().len() + before + self.after.record.size_bytes()
    }
}

/// The mirror's state for one watched key or subtree.
#[derive(Clone)]
pub struct View {
    id: u64,
    /// The digest of the subtree's current contents; `None` if the scope is a single key.
    pub state: Option<Arc<State>>,
    pub highest_index: u64,
    /// Whether all of its keys have been read.
    pub is_loaded: bool,
    /// Whether the mirror has dropped a tombstone of this scope.
    pub lacks_tombstones: bool,
    pub watchers: BTreeSet<WatcherId>,
    pub used_at: Instant,
}

/// A change, and the state to which it leads.
pub type Transition = (Arc<Change>, Arc<State>);

#[derive(Clone)]
pub struct Mirror {
    pub views: BTreeMap<Scope, View>,
    pub keys: BTreeMap<Key, Arc<Change>>,
    /// Maps a view's ID and a past digest to the change that followed. Entries are dropped oldest
    /// first, so a chain that starts at a remaining entry still reaches the current state.
    history: Recent<(u64, u64), Transition>,
    /// The deleted keys, oldest first. Past `MAX_TOMBSTONES`, the oldest leave `keys`.
    tombstones: VecDeque<Key>,
    /// Counts the views of trees by the length of their names, to skip most lookups.
    tree_lengths: BTreeMap<usize, usize>,
    pub bytes: usize,
}

impl Mirror {
    pub fn new() -> Self {
        let (views, keys, tombstones, tree_lengths) = Default::default();
        let history = Recent::new(HISTORY_BYTES);
        Mirror { views, keys, history, tombstones, tree_lengths, bytes: 0 }
    }

    pub fn is_empty(&self) -> bool {
        self.views.is_empty()
    }

    pub fn covers(&self, key: &Key) -> bool {
        !self.is_empty() && !key.is_reserved() && self.scopes_of(key).next().is_some()
    }

    /// The mirrored scopes that include a key.
    pub fn scopes_of(&self, key: &Key) -> impl Iterator<Item = Scope> {
        let names = parents(key).chain([key.as_str()]);
        let names = names.filter(|name| self.tree_lengths.contains_key(&name.len()));
        let scopes = names.map(|name| Scope::Tree(name.into())).chain([Scope::Key(key.clone())]);
        scopes.filter(|scope| self.views.contains_key(scope))
    }

    /// Starts mirroring a scope, from the keys that other views have already loaded. `id` must be
    /// unique, because it keys the view's history.
    pub fn open(&mut self, scope: &Scope, id: u64, now: Instant) {
        let known = || scope.select(&self.keys);
        let state = match scope {
            Scope::Key(_) => None,
            Scope::Tree(name) => {
                *self.tree_lengths.entry(name.len()).or_default() += 1;
                let mut digest = Digest::empty(name);
                known().for_each(|(key, change)| digest.replace(key, 0, change.fingerprint));
                Some(State::new(digest, Age::default()))
            }
        };
        let view = View {
            id,
            state,
            highest_index: known().map(|(_, change)| change.after.index()).max().unwrap_or(0),
            is_loaded: false,
            lacks_tombstones: false,
            watchers: BTreeSet::new(),
            used_at: now,
        };
        self.views.insert(scope.clone(), view);
    }

    /// Stops mirroring a scope, and drops the keys that no other view covers.
    pub fn close(&mut self, scope: &Scope) -> Option<View> {
        let view = self.views.remove(scope)?;
        if let Scope::Tree(name) = scope {
            self.tree_lengths.entry(name.len()).and_modify(|count| *count -= 1);
            self.tree_lengths.retain(|_, count| *count > 0);
        }
        let keys = scope.select(&self.keys).map(|(key, _)| key).filter(|key| !self.covers(key));
        keys.cloned().collect::<Vec<Key>>().iter().for_each(|key| self.forget(key));
        if self.is_empty() {
            *self = Mirror::new();
        }
        Some(view)
    }

    fn forget(&mut self, key: &Key) {
        self.bytes -= self.keys.remove(key).map_or(0, |change| change.size_bytes());
    }

    /// Stores the newest chosen version of a covered key. Returns the scopes that changed.
    pub fn update(&mut self, key: Key, after: Version) -> Vec<Scope> {
        let known = self.keys.get(&key).cloned();
        let Some(change) = change_from(known.as_deref(), key.clone(), after).map(Arc::new) else {
            return Vec::new();
        };
        self.forget(&key);
        self.bytes += change.size_bytes();
        self.keys.insert(key.clone(), change.clone());
        if known.as_ref().is_some_and(|it| it.after.written_index() == change.after.written_index())
        {
            return Vec::new();
        }
        let old = known.map_or(0, |known| known.fingerprint);
        let scopes: Vec<Scope> = self.scopes_of(&key).collect();
        for scope in scopes.iter().filter(|_| old != change.fingerprint) {
            let view = self.views.get_mut(scope).expect("it was just found");
            view.highest_index = view.highest_index.max(change.after.index());
            let Some(state) = &mut view.state else { continue };
            let (from, mut digest) = (state.digest, state.digest);
            digest.replace(&key, old, change.fingerprint);
            *state = State::new(digest, state.age);
            if view.is_loaded {
                let transition = (change.clone(), state.clone());
                self.record(scope, &from, transition);
            }
        }
        if !change.after.record.is_live() {
            self.keep_tombstone(key);
        }
        scopes
    }

    fn keep_tombstone(&mut self, key: Key) {
        self.tombstones.push_back(key);
        if self.tombstones.len() > MAX_TOMBSTONES
            && let Some(oldest) = self.tombstones.pop_front()
            && self.keys.get(&oldest).is_some_and(|change| !change.after.record.is_live())
            && !self.views.contains_key(&Scope::Key(oldest.clone()))
        {
            self.forget(&oldest);
            for scope in self.scopes_of(&oldest).collect::<Vec<Scope>>() {
                self.views.entry(scope).and_modify(|view| view.lacks_tombstones = true);
            }
        }
    }

    pub fn record(&mut self, scope: &Scope, from: &Digest, transition: Transition) {
        let bytes = transition.0.size_bytes() + size_of::<State>();
        self.history.insert((self.views[scope].id, from.sum), transition, bytes);
    }

    /// The change that followed the state `from`, if it is still recorded.
    pub fn transition(&self, view: &View, from: &State) -> Option<&Transition> {
        self.history.get(&(view.id, from.digest.sum))
    }
}

/// The entry that replaces `known`; `None` if nothing is new. A live key that is found absent was
/// deleted and collected. A TTL refresh keeps the written index, and only updates `after`.
fn change_from(known: Option<&Change>, key: Key, after: Version) -> Option<Change> {
    let before = match known {
        None => None,
        Some(known) if after.index() == 0 && known.after.record.is_live() => {
            return Some(Change::collected(key, known.after.index()));
        }
        Some(known) if after.index() <= known.after.index() => return None,
        Some(known) if after.written_index() == known.after.written_index() => {
            return Some(Change { after, ..known.clone() });
        }
        Some(known) => Some(known.after.clone())
            .filter(|it| it.record.is_live() && it.index() + 1 == after.written_index()),
    };
    Some(Change { fingerprint: fingerprint(&key, &after), key, before, after })
}
