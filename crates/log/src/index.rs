//! The index: where in the log the newest record of each key is.
//!
//! A view sees the store as it was at one moment. It copies nothing: from then on
//! the index notes for it what it changes, as it was before. Views that begin between
//! the same two commits share a token, and the next commit notices whether anybody still holds it.
//! So beginning and ending a view do not change the index.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::{Bound, Range};
use std::sync::Arc;

use crate::key::IndexKey;
use crate::record::{Change, RECORD_BYTES};

/// Where a record is.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// The number of the segment.
    pub segment: u32,
    /// Where in the segment it begins.
    pub offset: u32,
    /// How long it is, counting bytes that it refers to as if it contained them.
    pub bytes: u32,
    /// The oldest segment that may hold a put of its key since that was last absent; 0 if unknown.
    since: u32,
}

impl Place {
    pub fn new(segment: u32, offset: u32, bytes: u32) -> Place {
        Place { segment, offset, bytes, since: 0 }
    }
}

impl PartialEq for Place {
    fn eq(&self, other: &Place) -> bool {
        (self.segment, self.offset, self.bytes) == (other.segment, other.offset, other.bytes)
    }
}

/// The space and key of a record, and where it is.
pub type Put = (u32, IndexKey, Place);

type Places = BTreeMap<IndexKey, Place>;

/// The places that keys had; `None` for those that were not there.
type FormerPlaces = BTreeMap<IndexKey, Option<Place>>;

/// The number of a view; later ones have higher numbers.
pub type ViewId = u64;

/// How many keys are passed in the hope of reaching the next one without a search.
const NEAR_KEYS: usize = 4;

/// The places of all records that count.
#[derive(Default)]
pub struct Index {
    spaces: BTreeMap<u32, Places>,
    /// The bytes of the records that count, by segment.
    live_bytes: BTreeMap<u32, u64>,
    /// The length of all keys.
    key_bytes: u64,
    /// The views that began before the latest commit.
    views: BTreeMap<ViewId, Before>,
    /// The token of those that began since.
    current_view: Arc<ViewId>,
}

/// What a commit took out of the index at once. Counting and freeing it may take long, and needs
/// no lock.
#[derive(Default)]
pub struct Garbage {
    places: Vec<Arc<Places>>,
    views: Vec<Before>,
}

/// The sizes of removed records, which the index has yet to [subtract](Index::subtract).
#[derive(Default)]
pub struct Removed {
    bytes: BTreeMap<u32, u64>,
    key_bytes: u64,
}

impl Garbage {
    /// Frees it. `None` if it had no records.
    pub fn free(self) -> Option<Removed> {
        let mut removed = Removed::default();
        for (key, place) in self.places.iter().flat_map(|places| places.iter()) {
            *removed.bytes.entry(place.segment).or_default() += u64::from(place.bytes);
            removed.key_bytes += key.len() as u64;
        }
        (!removed.bytes.is_empty()).then_some(removed)
    }
}

/// What a view sees that is not so any more.
struct Before {
    token: Arc<ViewId>,
    places: BTreeMap<u32, FormerPlaces>,
    /// Spaces that were dropped, as they were then.
    dropped: BTreeMap<u32, Arc<Places>>,
}

impl Before {
    fn has_ended(&self) -> bool {
        Arc::strong_count(&self.token) == 1
    }

    fn note(&mut self, space: u32, key: &[u8], before: Option<Place>) {
        if self.dropped.contains_key(&space) {
            return;
        }
        let places = self.places.entry(space).or_default();
        if !places.contains_key(key) {
            places.insert(key.into(), before);
        }
    }
}

impl Index {
    /// Precedes the changes of a commit, to hide them from the views that are open.
    pub fn begin_commit(&mut self, garbage: &mut Garbage) {
        self.remove_ended_views(garbage);
        if Arc::strong_count(&self.current_view) > 1 {
            let next = Arc::new(*self.current_view + 1);
            let token = std::mem::replace(&mut self.current_view, next);
            let (places, dropped) = Default::default();
            self.views.insert(*token, Before { token, places, dropped });
        }
    }

    /// Notes a change whose record is at a place. For the removal of one key, returns the segments
    /// that may hold the puts which it cancels.
    pub fn apply(
        &mut self,
        change: &Change<'_>,
        place: Place,
        garbage: &mut Garbage,
    ) -> Option<Range<u32>> {
        match *change {
            Change::Put { space, key, .. } => drop(self.replace(space, key, Some(place))),
            Change::Remove { space, key } => {
                let removed = self.replace(space, key, None);
                return Some(removed.map_or(0..0, |put| put.since..put.segment + 1));
            }
            Change::RemoveBefore { space, key } => {
                garbage.places.extend(self.remove_before(space, key));
            }
            Change::Drop { space } => garbage.places.extend(self.drop_space(space)),
        }
        None
    }

    /// Completes a commit that had garbage.
    pub fn subtract(&mut self, removed: Removed) {
        self.key_bytes -= removed.key_bytes;
        for (segment, bytes) in removed.bytes {
            *self.live_bytes.entry(segment).or_default() -= bytes;
        }
    }

    fn replace(&mut self, space: u32, key: &[u8], place: Option<Place>) -> Option<Place> {
        let places = self.spaces.entry(space).or_default();
        let before = match place {
            Some(place) => {
                *self.live_bytes.entry(place.segment).or_default() += u64::from(place.bytes);
                self.key_bytes += key.len() as u64;
                match places.entry(key.into()) {
                    Entry::Occupied(mut it) => {
                        Some(it.insert(Place { since: it.get().since, ..place }))
                    }
                    Entry::Vacant(it) => {
                        it.insert(Place { since: place.segment, ..place });
                        None
                    }
                }
            }
            None => places.remove(key),
        };
        self.views.values_mut().for_each(|view| view.note(space, key, before));
        before.iter().for_each(|before| self.forget(key, *before));
        before
    }

    fn remove_before(&mut self, space: u32, key: &[u8]) -> Option<Arc<Places>> {
        let places = self.spaces.get_mut(&space)?;
        let rest = places.split_off(key);
        let removed = std::mem::replace(places, rest);
        for view in self.views.values_mut() {
            removed.iter().for_each(|(key, place)| view.note(space, key, Some(*place)));
        }
        Some(Arc::new(removed))
    }

    fn drop_space(&mut self, space: u32) -> Option<Arc<Places>> {
        let places = Arc::new(self.spaces.remove(&space)?);
        for view in self.views.values_mut() {
            view.dropped.entry(space).or_insert_with(|| places.clone());
        }
        Some(places)
    }

    /// A record counts no more.
    fn forget(&mut self, key: &[u8], place: Place) {
        if let Some(bytes) = self.live_bytes.get_mut(&place.segment) {
            *bytes -= u64::from(place.bytes);
            self.key_bytes -= key.len() as u64;
        }
    }

    /// Notes that the record of a key was written again, as it was.
    pub fn relocate(&mut self, change: &Change<'_>, place: Place) {
        let Change::Put { space, key, .. } = *change else { return };
        let key = IndexKey::from(key);
        let stored = self.spaces.get_mut(&space).and_then(|places| places.get_mut(&key));
        let stored = stored.expect("only records that count are written again");
        let before = std::mem::replace(stored, Place { since: stored.since, ..place });
        *self.live_bytes.entry(place.segment).or_default() += u64::from(place.bytes);
        self.key_bytes += key.len() as u64;
        self.forget(&key, before);
    }

    /// The bytes of the records that count in one segment.
    pub fn live_bytes_in(&self, segment: u32) -> u64 {
        self.live_bytes.get(&segment).copied().unwrap_or(0)
    }

    /// The bytes of the records that count.
    pub fn live_bytes(&self) -> u64 {
        self.live_bytes.values().sum()
    }

    /// The size of the records that would delete every key.
    pub fn deletion_bytes(&self) -> u64 {
        let keys: usize = self.spaces.values().map(BTreeMap::len).sum();
        self.key_bytes + (keys * RECORD_BYTES) as u64
    }

    /// Nothing in a segment counts, and nothing will again.
    pub fn forget_segment(&mut self, segment: u32) {
        let live_bytes = self.live_bytes.remove(&segment);
        assert_eq!(live_bytes.unwrap_or(0), 0, "segment {segment} holds records");
    }

    /// How many keys a space has.
    pub fn key_count(&self, space: u32) -> usize {
        self.spaces.get(&space).map_or(0, BTreeMap::len)
    }

    /// The keys of all spaces in their order, and where their records are.
    pub fn all(&self) -> impl Iterator<Item = (u32, &[u8], Place)> {
        self.all_from(0, &[])
    }

    /// The same from a key of a space on.
    pub fn all_from(&self, first: u32, key: &[u8]) -> impl Iterator<Item = (u32, &[u8], Place)> {
        self.spaces.range(first..).flat_map(move |(space, places)| {
            let from = IndexKey::from(if *space == first { key } else { &[] });
            places.range(from..).map(move |(key, place)| (*space, &**key, *place))
        })
    }

    /// Begins a view of what is there now. It ends when the token is dropped.
    pub fn begin_view(&self) -> Arc<ViewId> {
        self.current_view.clone()
    }

    /// How many keys it has noted for a view, because they have changed since.
    pub fn changed_keys(&self, view: ViewId) -> usize {
        self.views.get(&view).map_or(0, |view| view.places.values().map(|it| it.len()).sum())
    }

    /// Whether it keeps something for views that have ended.
    pub fn has_ended_views(&self) -> bool {
        self.views.values().any(Before::has_ended)
    }

    pub fn remove_ended_views(&mut self, garbage: &mut Garbage) {
        let ended = self.views.extract_if(.., |_, view| view.has_ended());
        garbage.views.extend(ended.map(|(_, view)| view));
    }

    /// The view that would begin now. Only earlier ones can see records that no longer count.
    pub fn current_view(&self) -> ViewId {
        *self.current_view
    }

    /// The oldest view that has not ended, or the one that would begin now.
    pub fn oldest_view(&self) -> ViewId {
        let open = self.views.iter().find(|(_, view)| !view.has_ended());
        open.map_or(self.current_view(), |(id, _)| *id)
    }

    /// Where the record of a key is, now or for a view.
    pub fn get(&self, view: Option<ViewId>, space: u32, key: &[u8]) -> Option<Place> {
        let (now, before) = self.seen_by(view, space);
        if let Some(before) = before.and_then(|before| before.get(key)) {
            return *before;
        }
        now?.get(&IndexKey::from(key)).copied()
    }

    /// The same for several keys. One that closely follows the previous key needs no search.
    pub fn get_many(
        &self,
        view: ViewId,
        space: u32,
        keys: &[&[u8]],
    ) -> impl Iterator<Item = Option<Place>> {
        let (now, before) = self.seen_by(Some(view), space);
        let mut following = std::collections::btree_map::Range::<IndexKey, Place>::default();
        keys.iter().map(move |key| {
            if let Some(before) = before.and_then(|before| before.get(*key)) {
                return *before;
            }
            let is_it = |(other, _): &(&IndexKey, &Place)| other[..] == **key;
            let near = following.by_ref().take(NEAR_KEYS).find(is_it);
            let found = near.or_else(|| {
                following = now?.range(IndexKey::from(*key)..);
                following.next().filter(is_it)
            });
            found.map(|(_, place)| *place)
        })
    }

    /// Whether a put is the newest record of its key.
    pub fn is_live(&self, (space, key, place): &Put) -> bool {
        self.get(None, *space, key) == Some(*place)
    }

    /// The places of a range of keys in their order, now or for a view.
    pub fn range<'a>(
        &'a self,
        view: Option<ViewId>,
        space: u32,
        bounds: (Bound<&'a [u8]>, Bound<&'a [u8]>),
    ) -> impl Iterator<Item = (&'a [u8], Place)> {
        let (now, before) = self.seen_by(view, space);
        let now = now.into_iter().flat_map(move |places| places.range::<[u8], _>(bounds));
        let before = before.into_iter().flat_map(move |places| places.range::<[u8], _>(bounds));
        let mut now = now.map(|(key, place)| (&**key, Some(*place))).peekable();
        let mut before = before.map(|(key, place)| (&**key, *place)).peekable();
        let merged = std::iter::from_fn(move || {
            let order = match (now.peek(), before.peek()) {
                (Some((now, _)), Some((before, _))) => now.cmp(before),
                (Some(_), None) => Ordering::Less,
                (None, _) => Ordering::Greater,
            };
            if order == Ordering::Equal {
                now.next();
            }
            if order == Ordering::Less { now.next() } else { before.next() }
        });
        merged.filter_map(|(key, place)| Some((key, place?)))
    }

    /// The place of the highest key, now or for a view.
    pub fn last(&self, view: Option<ViewId>, space: u32) -> Option<(&[u8], Place)> {
        let (now, before) = self.seen_by(view, space);
        let is_changed = |key: &[u8]| before.is_some_and(|before| before.contains_key(key));
        let unchanged = now.iter().flat_map(|places| places.iter().rev());
        let unchanged = unchanged.map(|(key, place)| (&**key, *place));
        let mut changed = before.iter().flat_map(|places| places.iter().rev());
        let unchanged = { unchanged }.find(|(key, _)| !is_changed(key));
        let changed = changed.find_map(|(key, place)| Some((&**key, (*place)?)));
        unchanged.into_iter().chain(changed).max_by_key(|(key, _)| *key)
    }

    /// The places in a space, and those that a view sees instead.
    fn seen_by(
        &self,
        view: Option<ViewId>,
        space: u32,
    ) -> (Option<&Places>, Option<&FormerPlaces>) {
        let before = view.and_then(|view| self.views.get(&view));
        let dropped = before.and_then(|before| before.dropped.get(&space)).map(|places| &**places);
        (
            dropped.or_else(|| self.spaces.get(&space)),
            before.and_then(|before| before.places.get(&space)),
        )
    }
}

/// Builds the index while a log is opened. A start with many keys does little else. So changes
/// are sorted and merged, many at once; to search for each would take three times as long.
#[derive(Default)]
pub struct Builder {
    /// Its live bytes are counted at the end.
    index: Index,
    /// What is not in the index yet, by space and in the order of the log; `None` removes.
    pending: BTreeMap<u32, Vec<(IndexKey, Option<Place>)>>,
}

impl Builder {
    /// How many changes of a space are sorted at once: with short keys they take some 20 MB.
    const MAX_PENDING: usize = 1 << 18;

    /// Takes the next change of the log.
    pub fn push(&mut self, change: &Change<'_>, place: Place) {
        let (space, key, place) = match *change {
            Change::Put { space, key, .. } => (space, key, Some(place)),
            Change::Remove { space, key } => (space, key, None),
            Change::RemoveBefore { space, .. } | Change::Drop { space } => {
                self.merge(space);
                self.index.apply(change, place, &mut Garbage::default());
                return;
            }
        };
        let pending = self.pending.entry(space).or_default();
        pending.push((key.into(), place));
        if pending.len() == Self::MAX_PENDING {
            self.merge(space);
        }
    }

    /// Takes in all that is pending. Called behind each segment, it bounds what long keys take.
    pub fn merge_all(&mut self) {
        while let Some(space) = self.pending.keys().next() {
            self.merge(*space);
        }
    }

    fn merge(&mut self, space: u32) {
        let Some(mut changes) = self.pending.remove(&space) else { return };
        // Of each key the newest comes first, and stays.
        changes.reverse();
        changes.sort_by(|one, other| one.0.cmp(&other.0));
        changes.dedup_by(|one, other| one.0 == other.0);
        let places = self.index.spaces.entry(space).or_default();
        for (key, _) in changes.iter().filter(|(_, place)| place.is_none()) {
            places.remove(key);
        }
        let are_many = changes.len() > places.len() / 8;
        let puts = changes.into_iter().filter_map(|(key, place)| Some((key, place?)));
        match are_many {
            true => places.append(&mut puts.collect()),
            false => places.extend(puts),
        }
    }

    /// The index after all changes.
    pub fn finish(mut self) -> Index {
        self.merge_all();
        for (key, place) in self.index.spaces.values().flatten() {
            self.index.key_bytes += key.len() as u64;
            *self.index.live_bytes.entry(place.segment).or_default() += u64::from(place.bytes);
        }
        self.index
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{Rng, SeedableRng};

    use super::*;

    /// Keys that begin alike, some another one, some with zeros.
    fn draw_key(random: &mut SmallRng) -> Vec<u8> {
        let begin: &[u8] = [&b""[..], b"/a/common/beginning", b"\0\0\0"][random.random_range(0..3)];
        let rest = (0..random.random_range(0..12)).map(|_| random.random_range(0..2));
        begin.iter().copied().chain(rest).collect()
    }

    #[test]
    fn changes_that_are_merged_come_to_the_same_as_one_by_one() {
        let mut random = SmallRng::seed_from_u64(1);
        for _ in 0..200 {
            let (mut merged, mut applied) = (Builder::default(), Index::default());
            for segment in 0..4 {
                let keys: Vec<_> = (0..400).map(|_| draw_key(&mut random)).collect();
                for (offset, key) in (0..).zip(&keys[..random.random_range(0..400)]) {
                    let space = random.random_range(0..3);
                    let change = match random.random_range(0..200) {
                        0 => Change::RemoveBefore { space, key },
                        1 => Change::Drop { space },
                        2..60 => Change::Remove { space, key },
                        _ => Change::Put { space, key, value: &[] },
                    };
                    let place = Place::new(segment, offset, 10 + offset);
                    let mut garbage = Garbage::default();
                    applied.apply(&change, place, &mut garbage);
                    applied.subtract(garbage.free().unwrap_or_default());
                    merged.push(&change, place);
                }
            }
            let merged = merged.finish();
            assert!(merged.all().eq(applied.all()));
            assert_eq!(merged.deletion_bytes(), applied.deletion_bytes());
            for segment in 0..4 {
                assert_eq!(merged.live_bytes_in(segment), applied.live_bytes_in(segment));
            }
        }
    }
}
