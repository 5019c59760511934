//! Tracks which v2 keys and users a backup archive has, and so what its next *increment* (a file
//! with their changes) must hold. `poller.rs` feeds it with the cluster's events (`replay`), or
//! with a listing of all nodes (`compare`). The module does no I/O.
//!
//! A *node* is a v2 key or directory, and its `NodeName` is `(is_key, path)`. The tracker keeps a
//! hash of each node, and values only for the pending changes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use backup::{Change, Entry, Increment, Item};
use kv::Key;

use crate::archive::increments::{NodeName, name_of};

/// Stands for the hash of a node on which a full backup and the increments before it disagree. It
/// differs from the node's real hash, so `compare` puts the node, or its removal, into the next
/// increment.
const DISPUTED: u64 = 0;

#[derive(Default)]
pub struct Tracker {
    nodes: BTreeMap<NodeName, u64>,
    /// Whether some nodes are `DISPUTED`. Events do not show whether such a directory exists.
    has_disputes: bool,
    /// The changes for the next increment.
    pending: BTreeMap<NodeName, Change>,
    /// The users for the next increment, if they have changed.
    pub users: Option<Vec<Entry>>,
    /// The archive has every v2 change up to this index.
    pub index: u64,
    /// The version of the archive's users; `None` if it is not known.
    pub users_version: Option<u64>,
    /// The ID of the last increment.
    previous: u64,
    /// Whether an increment is due, because of a change or because it must follow a full backup.
    pub is_due: bool,
}

fn hash(item: &Item) -> u64 {
    let content = (&item.value, item.modified_index, item.ttl.is_some());
    BuildHasherDefault::<DefaultHasher>::default().hash_one(content)
}

impl Tracker {
    /// Starts on a full backup. Pass each of its nodes to [`Tracker::note`].
    pub fn of_full(index: u64, users_version: Option<u64>) -> Tracker {
        Tracker { index, users_version, is_due: true, ..Tracker::default() }
    }

    pub fn note(&mut self, item: &Item) {
        self.nodes.insert(name_of(item), hash(item));
    }

    /// Notes a full backup, which may be older or newer than the last increment. A restore may
    /// apply the next increment to either, so that increment must have everything on which they
    /// disagree. Differing nodes become `DISPUTED`, the index falls to the lower of the two, and a
    /// differing version of the users is forgotten, which makes the poller read them again.
    pub fn note_full(&mut self, mut full: Tracker) {
        for (name, known) in &mut self.nodes {
            if full.nodes.remove(name) != Some(*known) {
                *known = DISPUTED;
            }
        }
        self.nodes.extend(full.nodes.into_keys().map(|name| (name, DISPUTED)));
        self.has_disputes = self.nodes.values().any(|known| *known == DISPUTED);
        self.index = self.index.min(full.index);
        self.users_version.take_if(|it| Some(*it) != full.users_version);
        self.is_due = true;
    }

    /// Applies an increment that is already in the archive.
    pub fn note_increment(&mut self, increment: Increment) {
        increment.changes.into_iter().for_each(|change| self.apply(change));
        (self.index, self.users_version) = (increment.index, increment.users_version);
        self.take(increment.id, increment.revision);
    }

    /// Applies the cluster's events after `self.index`. Returns whether they reach the index `goal`
    /// and show every change. If not, the cluster's nodes must be [compared](Tracker::compare).
    pub fn replay(&mut self, events: Vec<Change>, goal: u64) -> bool {
        let mut is_whole = !self.has_disputes;
        for event in events {
            // Each event raises the index by one, so a jump means that events are missing.
            is_whole &= event.item.modified_index == self.index + 1;
            self.index = event.item.modified_index;
            let (is_key, path) = name_of(&event.item);
            if event.is_removal && !is_key {
                Vec::from_iter(self.below(path.as_str()).cloned())
                    .into_iter()
                    .for_each(|it| self.remove(it));
            }
            // No event reports that a key and a directory of the same path replace each other.
            is_whole &= !self.nodes.contains_key(&(!is_key, path.clone()));
            // Nor does one report whether a directory stays once its last entry is removed. So the
            // parent must still have contents, or be tracked as a node itself.
            let parent = path.as_str().rsplit_once('/').filter(|_| event.is_removal);
            self.apply(event);
            is_whole &= parent
                .is_none_or(|(it, _)| self.has_directory(it) || self.below(it).next().is_some());
        }
        is_whole && self.index >= goal
    }

    /// Records how the cluster's nodes differ from the archive's.
    pub fn compare<E>(&mut self, items: impl Iterator<Item = Result<Item, E>>) -> Result<(), E> {
        let mut unseen = std::mem::take(&mut self.nodes);
        for item in items {
            let item = item?;
            self.nodes.extend(unseen.remove_entry(&name_of(&item)));
            self.apply(Change { item, is_removal: false });
        }
        unseen.into_keys().for_each(|name| self.remove(name));
        self.has_disputes = false;
        Ok(())
    }

    /// Returns the next increment.
    pub fn take(&mut self, id: u64, revision: i64) -> Increment {
        self.is_due = false;
        Increment {
            id,
            previous: std::mem::replace(&mut self.previous, id),
            revision,
            index: self.index,
            users_version: self.users_version,
            has_users: self.users.is_some(),
            users: self.users.take().unwrap_or_default(),
            changes: std::mem::take(&mut self.pending).into_values().collect(),
        }
    }

    fn apply(&mut self, change: Change) {
        let (name, hash) = (name_of(&change.item), hash(&change.item));
        if change.is_removal {
            self.remove(name);
        } else if self.nodes.insert(name.clone(), hash) != Some(hash) {
            self.pending.insert(name, change);
        }
    }

    fn remove(&mut self, name: NodeName) {
        self.nodes.remove(&name);
        let item = Item::new(name.1.clone(), name.0.then(Default::default), None);
        self.pending.insert(name, Change { item, is_removal: true });
    }

    fn has_directory(&self, path: &str) -> bool {
        Key::try_from(path).is_ok_and(|path| self.nodes.contains_key(&(false, path)))
    }

    /// The directories and keys inside a directory.
    fn below(&self, path: &str) -> impl Iterator<Item = &NodeName> {
        let prefix = Key::try_from(format!("{path}/").as_str()).ok();
        prefix.into_iter().flat_map(|it| [(false, it.clone()), (true, it)]).flat_map(|first| {
            let names = self.nodes.range(first.clone()..).map(|(name, _)| name);
            names.take_while(move |it| {
                it.0 == first.0 && it.1.as_str().starts_with(first.1.as_str())
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;

    /// `PATH` is a key, `PATH/` a directory, and a `-` before either is a removal.
    fn change(word: &str, index: u64) -> Change {
        let path = word.trim_start_matches('-').trim_end_matches('/');
        let value = (!word.ends_with('/')).then(Default::default);
        let item = Item::new(path.try_into().unwrap(), value, None);
        Change { item: Item { modified_index: index, ..item }, is_removal: word.starts_with('-') }
    }

    fn full(index: u64, words: &str) -> Tracker {
        let mut tracker = Tracker::of_full(index, None);
        words.split(' ').for_each(|word| tracker.note(&change(word, 1).item));
        tracker
    }

    fn pending(tracker: &mut Tracker) -> String {
        let word = |it: &Change| {
            let end = if it.item.value.is_none() { "/" } else { "" };
            format!("{}{}{end}", if it.is_removal { "-" } else { "" }, it.item.key)
        };
        Vec::from_iter(tracker.take(1, 1).changes.iter().map(word)).join(" ")
    }

    #[test]
    fn events_are_enough_unless_a_directory_may_have_changed_silently() {
        for (events, expected) in [
            ("n n -a/b", Some("-a/b n")),
            ("-a/", Some("-a/ -a/d/ -a/b -a/c")),
            ("e/x -e/x", Some("-e/x")),
            ("-ab/c", None),
            ("e", None),
            ("a-z/", None),
        ] {
            let mut tracker = full(5, "a/d/ e/ a-z a/b a/c ab/c");
            let events =
                Vec::from_iter((6..).zip(events.split(' ')).map(|(at, it)| change(it, at)));
            let is_whole = tracker.replay(events, 6);
            assert_eq!(is_whole.then(|| pending(&mut tracker)).as_deref(), expected);
        }
        assert!(!full(5, "a").replay(vec![change("a", 7)], 7));
        assert!(!full(5, "a").replay(vec![change("a", 6)], 7));
    }

    #[test]
    fn events_are_not_enough_after_a_full_backup_that_omits_a_directory() {
        let mut tracker = full(5, "e/ e/x");
        tracker.note_full(full(5, "e/x"));
        assert!(!tracker.replay(vec![change("-e/x", 6)], 6));
        let Ok(()) = tracker.compare([Ok::<_, Infallible>(change("e/", 1).item)].into_iter());
        assert_eq!(pending(&mut tracker), "e/ -e/x");
        assert!(tracker.replay(vec![change("n", 7)], 7));
    }

    #[test]
    fn the_increment_after_a_full_backup_fits_it_and_the_increment_before() {
        let mut tracker = full(9, "same old-gone old-stays");
        tracker.note_full(full(7, "same new-gone new-stays"));
        assert_eq!(tracker.index, 7);
        let current = ["same", "old-stays", "new-stays"].map(|it| change(it, 1).item);
        let Ok(()) = tracker.compare(current.into_iter().map(Ok::<_, Infallible>));
        assert_eq!(pending(&mut tracker), "-new-gone new-stays -old-gone old-stays");
    }
}
