//! The in-memory `Index`, which maps each key to its newest record. Start reading in this file.
//!
//! A *place* is the position of a record in the log, and a *space* is one of the store's ordered
//! maps. A *view* is a read snapshot, which copies nothing: while it is open, the index saves the
//! previous place of each key that changes. Views that begin between the same two commits share one
//! `Arc` (a *token*). Commits check its count, so opening or closing a view needs no write lock.
//!
//! The log is stored in *segment* files, and the index counts the live bytes in each. Many keys
//! consist of a user's key (the *name*) and a few numbers. Those are *packed*: the name is
//! interned, and so is in memory only once. A commit calls `begin_commit`, then `apply` for each
//! change, and frees the resulting `Garbage` after it has released the lock.

mod builder;
mod key;
mod location;
mod locations;
mod packed_key;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};
use std::sync::Arc;

use kv::packed::Interner;

pub use self::builder::Builder;
pub use self::location::RecordLocation;
pub use self::locations::{Bounds, SearchPosition};
use self::locations::{Entry, RecordLocations, highest, merge};
use crate::engine::format::record::{Change, RECORD_BYTES};
use crate::engine::index::key::IndexKey;

/// The space and key of a record, and where it is.
pub type Put = (u32, IndexKey, RecordLocation);

/// The number of a view; later ones have higher numbers.
pub type ViewId = u64;

const ALL_KEYS: Bounds<'static> = (Bound::Unbounded, Bound::Unbounded);
/// How many references to interned key names are released under one lock.
const RELEASED_NAMES: usize = 1024;

/// The places of all live records.
#[derive(Default)]
pub struct Index {
    spaces: BTreeMap<u32, RecordLocations>,
    /// The user keys (*names*) inside packed keys, stored once for all spaces and views.
    names: Interner,
    /// The size of the live records, by segment.
    live_bytes: BTreeMap<u32, u64>,
    /// The total length of all live keys, in bytes.
    key_bytes: u64,
    /// The views that began before the latest commit.
    views: BTreeMap<ViewId, ViewOverlay>,
    /// The token shared by the views that began after the latest commit. Each view holds a clone.
    current_view: Arc<ViewId>,
}

/// The memory that the index has allocated, in total and for one space (one map of the store).
/// *Packed* keys are stored as table rows, with the user's key (the *name*) interned separately.
#[derive(Clone, Copy, Debug, Default)]
pub struct IndexMemory {
    /// The total for all spaces, interned key names and views.
    pub total_bytes: u64,
    /// The memory of the interned key names, which packed keys refer to.
    pub name_bytes: u64,
    /// The memory of the one space's keys, without the interned names.
    pub space_bytes: u64,
    /// The part of `space_bytes` that is used by packed keys.
    pub packed_bytes: u64,
    /// The number of packed keys in the space.
    pub packed_keys: u64,
    /// The average heap allocation for the bytes of a key that is not packed.
    pub mean_name_bytes: u64,
}

/// The entries that a commit removed from the index in bulk. Counting and freeing them may be slow,
/// and needs no lock.
#[derive(Default)]
pub struct Garbage {
    places: Vec<Arc<RecordLocations>>,
    views: Vec<ViewOverlay>,
}

/// The sizes and name references of freed entries, which the index has yet to
/// [subtract](Index::subtract).
#[derive(Default)]
pub struct Removed {
    bytes: BTreeMap<u32, u64>,
    key_bytes: u64,
    names: Vec<u32>,
}

impl Garbage {
    /// Frees the entries, and passes their sizes and name references to `subtract` in batches.
    pub fn free(self, mut subtract: impl FnMut(Removed)) {
        let mut removed = Removed::default();
        for (key_bytes, place) in self.places.iter().flat_map(|places| places.sizes()) {
            *removed.bytes.entry(place.segment).or_default() += u64::from(place.bytes);
            removed.key_bytes += key_bytes as u64;
        }
        let mut release = |places: RecordLocations| {
            for id in places.name_ids() {
                removed.names.push(id);
                if removed.names.len() == RELEASED_NAMES {
                    subtract(std::mem::take(&mut removed));
                }
            }
        };
        // A dropped space releases its interned names only when no other view refers to it.
        self.places.into_iter().filter_map(Arc::into_inner).for_each(&mut release);
        for ViewOverlay { places, dropped, .. } in self.views {
            places.into_values().for_each(&mut release);
            dropped.into_values().filter_map(Arc::into_inner).for_each(&mut release);
        }
        if !removed.bytes.is_empty() || !removed.names.is_empty() {
            subtract(removed);
        }
    }
}

/// What a view must see instead of the current index: the old state of all that changed since.
struct ViewOverlay {
    token: Arc<ViewId>,
    /// The previous position of each changed key, by space; [`RecordLocation::ABSENT`] if it is
    /// new.
    places: BTreeMap<u32, RecordLocations>,
    /// Spaces that were dropped or created, as they were just before that. Such a copy replaces the
    /// current space for this view and never changes, so no later change needs saving in `places`.
    /// The positions that were saved before the drop still override it.
    dropped: BTreeMap<u32, Arc<RecordLocations>>,
}

impl ViewOverlay {
    fn has_ended(&self) -> bool {
        Arc::strong_count(&self.token) == 1
    }

    /// Saves a key's place from before a change, unless the view has saved an earlier one.
    fn note(
        &mut self,
        space: u32,
        key: &[u8],
        before: Option<RecordLocation>,
        names: &mut Interner,
    ) {
        if self.dropped.contains_key(&space) {
            return;
        }
        let places = self.places.entry(space).or_default();
        places.update(key, names, |noted| noted.or(before).unwrap_or(RecordLocation::ABSENT));
    }
}

impl Index {
    /// Call this before applying a commit's changes, to hide them from the open views.
    pub fn begin_commit(&mut self, garbage: &mut Garbage) {
        self.remove_ended_views(garbage);
        if Arc::strong_count(&self.current_view) > 1 {
            let next = Arc::new(*self.current_view + 1);
            let token = std::mem::replace(&mut self.current_view, next);
            let (places, dropped) = Default::default();
            self.views.insert(*token, ViewOverlay { token, places, dropped });
        }
    }

    /// Applies a change whose record is at `place`. For the removal of one key, returns the
    /// segments that may hold the puts which it cancels.
    pub fn apply(
        &mut self,
        change: &Change<'_>,
        place: RecordLocation,
        garbage: &mut Garbage,
    ) -> Option<Range<u32>> {
        match *change {
            Change::Put { space, key, .. } => drop(self.replace(space, key, Some(place))),
            Change::Remove { space, key } => {
                let removed = self.replace(space, key, None);
                // `since` is the oldest segment that may hold a put of this key.
                return Some(removed.map_or(0..0, |put| put.since..put.segment + 1));
            }
            Change::RemoveBefore { space, key } => {
                garbage.places.extend(self.remove_before(space, key));
            }
            Change::Drop { space } => garbage.places.extend(self.drop_space(space)),
        }
        None
    }

    /// Subtracts entries that were removed in bulk from the totals, and releases their names.
    pub fn subtract(&mut self, removed: Removed) {
        self.key_bytes -= removed.key_bytes;
        removed.names.into_iter().for_each(|id| self.names.release(id));
        for (segment, bytes) in removed.bytes {
            *self.live_bytes.entry(segment).or_default() -= bytes;
        }
    }

    fn replace(
        &mut self,
        space: u32,
        key: &[u8],
        place: Option<RecordLocation>,
    ) -> Option<RecordLocation> {
        let places = self.spaces.entry(space).or_insert_with(|| {
            // The space is new. Record it as empty in each open view, so no key needs saving later.
            self.views.values_mut().for_each(|view| _ = view.dropped.entry(space).or_default());
            RecordLocations::default()
        });
        let before = match place {
            Some(place) => {
                assert!(place.is_present(), "no record is empty");
                *self.live_bytes.entry(place.segment).or_default() += u64::from(place.bytes);
                self.key_bytes += key.len() as u64;
                places.update(key, &mut self.names, |old| RecordLocation {
                    since: old.map_or(place.segment, |old| old.since),
                    ..place
                })
            }
            None => places.remove(key, &mut self.names),
        };
        self.views.values_mut().for_each(|view| view.note(space, key, before, &mut self.names));
        before.iter().for_each(|before| self.forget(key, *before));
        before
    }

    fn remove_before(&mut self, space: u32, key: &[u8]) -> Option<Arc<RecordLocations>> {
        const PAGE_KEYS: usize = if cfg!(test) { 3 } else { 256 };
        let removed = self.spaces.get_mut(&space)?.remove_before(key, &self.names);
        // Saving a key for the views may change `names`, so copy the keys first, a page at a time.
        let mut next = (!self.views.is_empty()).then(Vec::new);
        while let Some(from) = next {
            let mut rest = (removed.range((Bound::Included(&from), Bound::Unbounded), &self.names))
                .map(|(key, place)| (key.into_owned(), place));
            let page = Vec::from_iter(rest.by_ref().take(PAGE_KEYS));
            next = { rest }.next().map(|(key, _)| key);
            for view in self.views.values_mut() {
                page.iter()
                    .for_each(|(key, place)| view.note(space, key, Some(*place), &mut self.names));
            }
        }
        Some(Arc::new(removed))
    }

    fn drop_space(&mut self, space: u32) -> Option<Arc<RecordLocations>> {
        let places = Arc::new(self.spaces.remove(&space)?);
        for view in self.views.values_mut() {
            view.dropped.entry(space).or_insert_with(|| places.clone());
        }
        Some(places)
    }

    fn forget(&mut self, key: &[u8], place: RecordLocation) {
        if let Some(bytes) = self.live_bytes.get_mut(&place.segment) {
            *bytes -= u64::from(place.bytes);
            self.key_bytes -= key.len() as u64;
        }
    }

    /// Records that *cleaning*, the compaction of a segment, has copied a key's record to `place`.
    /// The value is the same, so open views save nothing and read the copy too. `since` is kept,
    /// because the key's earlier puts remain on disk until their segments are removed.
    pub fn relocate(&mut self, change: &Change<'_>, place: RecordLocation) {
        let Change::Put { space, key, .. } = *change else { return };
        let moved = |old: Option<RecordLocation>| RecordLocation {
            since: old.map_or(0, |old| old.since),
            ..place
        };
        let before = self.spaces.entry(space).or_default().update(key, &mut self.names, moved);
        let before = before.expect("only records that count are written again");
        *self.live_bytes.entry(place.segment).or_default() += u64::from(place.bytes);
        self.key_bytes += key.len() as u64;
        self.forget(key, before);
    }

    pub fn live_bytes_in(&self, segment: u32) -> u64 {
        self.live_bytes.get(&segment).copied().unwrap_or(0)
    }

    pub fn live_bytes(&self) -> u64 {
        self.live_bytes.values().sum()
    }

    /// The size of the records that would delete every key.
    pub fn deletion_bytes(&self) -> u64 {
        let keys: usize = self.spaces.values().map(RecordLocations::len).sum();
        self.key_bytes + (keys * RECORD_BYTES) as u64
    }

    /// How many keys of the current average length fit in `bytes`.
    pub fn keys_within(&self, bytes: usize) -> usize {
        let keys: usize = self.spaces.values().map(RecordLocations::len).sum();
        bytes / (self.key_bytes as usize / keys.max(1)).max(1)
    }

    /// Forgets a removed segment, which must have no live records.
    pub fn forget_segment(&mut self, segment: u32) {
        let live_bytes = self.live_bytes.remove(&segment);
        assert_eq!(live_bytes.unwrap_or(0), 0, "segment {segment} holds records");
    }

    pub fn key_count(&self, space: u32) -> usize {
        self.spaces.get(&space).map_or(0, RecordLocations::len)
    }

    /// The allocated memory, with the details of one space.
    pub fn memory(&self, space: u32) -> IndexMemory {
        let noted = self.views.values().flat_map(|view| view.places.values());
        let place_bytes: usize =
            self.spaces.values().chain(noted).map(RecordLocations::memory_bytes).sum();
        let name_bytes = self.names.memory_bytes();
        let places = self.spaces.get(&space);
        let (packed_keys, packed_bytes) = places.map_or((0, 0), RecordLocations::packed_memory);
        IndexMemory {
            total_bytes: (place_bytes + name_bytes) as u64,
            name_bytes: name_bytes as u64,
            space_bytes: places.map_or(0, RecordLocations::memory_bytes) as u64,
            packed_bytes: packed_bytes as u64,
            packed_keys: packed_keys as u64,
            mean_name_bytes: places.map_or(0, RecordLocations::mean_name_bytes) as u64,
        }
    }

    /// The keys of all spaces in their order, and where their records are.
    pub fn all(&self) -> impl Iterator<Item = (u32, Cow<'_, [u8]>, RecordLocation)> {
        self.spaces.iter().flat_map(|(space, places)| {
            places.range(ALL_KEYS, &self.names).map(|(key, place)| (*space, key, place))
        })
    }

    /// Examines about `budget` keys, starting at `position` in `space`, and adds those whose
    /// records are in `segment` to `found`. Returns where to continue, or `None` at the end.
    pub fn search(
        &self,
        segment: u32,
        (space, position): (u32, SearchPosition),
        budget: usize,
        found: &mut Vec<Put>,
    ) -> Option<(u32, SearchPosition)> {
        let visit = |key: &[u8], place| found.push((space, key.into(), place));
        let places = self.spaces.get(&space);
        let rest = places.and_then(|it| it.search(segment, position, budget, &self.names, visit));
        rest.map(|position| (space, position)).or_else(|| {
            let (next, _) = self.spaces.range((Bound::Excluded(space), Bound::Unbounded)).next()?;
            Some((*next, SearchPosition::START))
        })
    }

    /// Begins a view of the current state. It ends when the token is dropped.
    pub fn begin_view(&self) -> Arc<ViewId> {
        self.current_view.clone()
    }

    /// Roughly the memory in which the view keeps the old places of keys changed since it began.
    pub fn noted_bytes(&self, view: ViewId) -> usize {
        self.views
            .get(&view)
            .map_or(0, |view| view.places.values().map(RecordLocations::memory_bytes).sum())
    }

    /// Whether the index still holds state for views that have ended.
    pub fn has_ended_views(&self) -> bool {
        self.views.values().any(ViewOverlay::has_ended)
    }

    pub fn remove_ended_views(&mut self, garbage: &mut Garbage) {
        let ended = self.views.extract_if(.., |_, view| view.has_ended());
        garbage.views.extend(ended.map(|(_, view)| view));
    }

    /// The ID of a view that would begin now. Only earlier views can see records that are not live.
    pub fn current_view(&self) -> ViewId {
        *self.current_view
    }

    /// The oldest view that has not ended, or the one that would begin now.
    pub fn oldest_view(&self) -> ViewId {
        let open = self.views.iter().find(|(_, view)| !view.has_ended());
        open.map_or(self.current_view(), |(id, _)| *id)
    }

    /// Finds the record of `key` as `view` sees it, or in the current state if `view` is `None`.
    pub fn get(&self, view: Option<ViewId>, space: u32, key: &[u8]) -> Option<RecordLocation> {
        let (now, before) = self.seen_by(view, space);
        let noted = before.and_then(|before| before.get(key, &self.names));
        noted.or_else(|| now?.get(key, &self.names)).filter(RecordLocation::is_present)
    }

    /// Like `get` for several keys. It is fastest if the keys ascend and lie close together.
    pub fn get_many(
        &self,
        view: ViewId,
        space: u32,
        keys: &[&[u8]],
    ) -> impl Iterator<Item = Option<RecordLocation>> {
        let (now, before) = self.seen_by(Some(view), space);
        let mut find = now.map(|places| places.finder(&self.names));
        keys.iter().map(move |key| {
            let noted = before.and_then(|before| before.get(key, &self.names));
            noted.or_else(|| find.as_mut()?(key)).filter(RecordLocation::is_present)
        })
    }

    /// Whether a put is the newest record of its key.
    pub fn is_live(&self, (space, key, place): &Put) -> bool {
        self.get(None, *space, key) == Some(*place)
    }

    /// Iterates over the keys within `bounds` and their places, in order. `view` is as in `get`.
    pub fn range<'a>(
        &'a self,
        view: Option<ViewId>,
        space: u32,
        bounds: Bounds<'a>,
    ) -> impl Iterator<Item = Entry<'a>> {
        let (now, before) = self.seen_by(view, space);
        let entries = |places: Option<&'a RecordLocations>| {
            let mut range = places.map(|places| places.range(bounds, &self.names));
            std::iter::from_fn(move || range.as_mut()?.next())
        };
        merge(entries(now), entries(before)).filter(|(_, place)| place.is_present())
    }

    /// The places of the first `limit` keys that `range` yields.
    pub fn places(
        &self,
        view: ViewId,
        space: u32,
        bounds: Bounds<'_>,
        limit: usize,
    ) -> Vec<RecordLocation> {
        let (now, before) = self.seen_by(Some(view), space);
        let is_changed = before.is_some_and(|it| it.range(bounds, &self.names).next().is_some());
        match now.filter(|_| !is_changed).and_then(|it| it.packed_places(bounds, &self.names)) {
            Some(places) => places.take(limit).collect(),
            None => self.range(Some(view), space, bounds).take(limit).map(|it| it.1).collect(),
        }
    }

    /// The highest key in `space` and its place. `view` is as in `get`.
    pub fn last(&self, view: Option<ViewId>, space: u32) -> Option<Entry<'_>> {
        let (now, before) = self.seen_by(view, space);
        let is_unchanged = |key: &[u8]| before.and_then(|it| it.get(key, &self.names)).is_none();
        highest(
            now.and_then(|it| it.last(&self.names, |(key, _)| is_unchanged(key))),
            before.and_then(|it| it.last(&self.names, |(_, place)| place.is_present())),
        )
    }

    /// Returns a space's index (`now`), and the saved positions that override it (`before`). A view
    /// sees a key's place in `before` if there is one, even `ABSENT`, and otherwise its place in
    /// `now`. A view that began after the latest commit has no overlay, and sees only `now`.
    fn seen_by(
        &self,
        view: Option<ViewId>,
        space: u32,
    ) -> (Option<&RecordLocations>, Option<&RecordLocations>) {
        let before = view.and_then(|view| self.views.get(&view));
        let dropped = before.and_then(|before| before.dropped.get(&space)).map(|places| &**places);
        (
            dropped.or_else(|| self.spaces.get(&space)),
            before.and_then(|before| before.places.get(&space)),
        )
    }
}
