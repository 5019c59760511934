//! Groups the watchers that select the same events, so that they share one buffer of recent events.
//!
//! A `Selector` is a watcher's key range, filters and `prev_kv` option. Each *hub* (the watch
//! service of one thread) has its own `Groups`, and shares its limits with the other hubs through
//! `SharedCounters`. A watcher whose events were evicted reads them from the store.
//!
//! `is_planted!` guards deliberate bugs, which only tests can turn on.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound::{Included, Unbounded};

use bytes::Bytes;
use etcd_proto::Event;
use identity::is_planted;

use super::response::{Encoded, encode, revision_of};
use super::selector::{Selector, shared_length};
use super::shared_counters::SharedCounters;
use super::{StreamId, WatchId};

/// The memory that a group needs for an event, apart from the encoding.
const ENTRY_BYTES: usize = 96;

pub(super) type GroupId = u64;

pub(super) struct Group {
    pub selector: Selector,
    /// `events` is complete from this revision on.
    pub since: i64,
    /// The watchers that have every event, and wait for the next one.
    pub idle: BTreeSet<(StreamId, WatchId)>,
    events: VecDeque<Encoded>,
    watchers: usize,
}

impl Group {
    /// Returns the events of complete revisions from `from` on, until `budget_bytes` is spent, and
    /// the first revision that was left out.
    pub fn read(&self, from: i64, budget_bytes: &mut usize) -> (Vec<Encoded>, Option<i64>) {
        let first = self.events.partition_point(|(revision, _)| *revision < from);
        let (mut events, mut last) = (Vec::new(), 0);
        for (revision, event) in self.events.range(first..) {
            if *budget_bytes == 0 && *revision != last {
                return (events, Some(*revision));
            }
            *budget_bytes = budget_bytes.saturating_sub(event.len());
            events.push((*revision, event.clone()));
            last = *revision;
        }
        (events, None)
    }
}

#[derive(Default)]
pub(super) struct Groups {
    by_id: BTreeMap<GroupId, Group>,
    /// The groups by the common prefix of their key range, to find those that an event may match.
    by_prefix: BTreeMap<Bytes, Vec<GroupId>>,
    last_id: GroupId,
    /// The group and cost of every retained event, oldest first.
    retained: VecDeque<(GroupId, usize)>,
    retained_bytes: usize,
    /// The part of `retained_bytes` that `common` has counted.
    reported_bytes: usize,
    pub common: SharedCounters,
    pub watchers: usize,
    /// How many watchers asked for `prev_kv`.
    pub watchers_with_previous: usize,
}

impl Groups {
    pub fn new(common: SharedCounters) -> Self {
        Groups { common, ..Groups::default() }
    }

    pub fn get(&mut self, id: GroupId) -> &mut Group {
        self.by_id.get_mut(&id).expect("a group outlives its watchers")
    }

    /// Adds a watcher, or names the limit that it hit. A new group starts after `revision`.
    pub fn join(
        &mut self,
        selector: Selector,
        revision: i64,
        max_watchers: usize,
    ) -> Result<GroupId, String> {
        let with_previous = selector.with_previous;
        let siblings = self.by_prefix.get(&selector.prefix).map_or(&[][..], Vec::as_slice);
        let existing = siblings.iter().copied().find(|id| self.by_id[id].selector == selector);
        let added_bytes = if existing.is_some() { 0 } else { selector.size_bytes };
        self.common.try_add_watcher(added_bytes, max_watchers)?;
        if existing.is_none() {
            let added = self.common.try_add_selector(&selector);
            added.inspect_err(|_| self.common.remove_watcher(added_bytes))?;
        }
        let id = existing.unwrap_or_else(|| self.insert(selector, revision + 1));
        self.get(id).watchers += 1;
        self.watchers += 1;
        self.watchers_with_previous += usize::from(with_previous);
        Ok(id)
    }

    fn insert(&mut self, selector: Selector, since: i64) -> GroupId {
        self.last_id += 1;
        // Copy the prefix, because a slice would keep the selector's whole key alive.
        let prefix = Bytes::copy_from_slice(&selector.prefix);
        self.by_prefix.entry(prefix).or_default().push(self.last_id);
        let (idle, events) = Default::default();
        self.by_id.insert(self.last_id, Group { selector, since, idle, events, watchers: 0 });
        self.last_id
    }

    /// Removes a watcher from group `id`, and removes the group if that was its last watcher.
    pub(crate) fn leave(&mut self, id: GroupId, watcher: (StreamId, WatchId)) {
        let group = self.by_id.get_mut(&id).expect("a group outlives its watchers");
        group.idle.remove(&watcher);
        group.watchers -= 1;
        self.watchers -= 1;
        self.watchers_with_previous -= usize::from(group.selector.with_previous);
        if group.watchers > 0 {
            // The group stays, so none of its selector's bytes are released.
            return self.common.remove_watcher(0);
        }
        self.common.remove_watcher(group.selector.size_bytes);
        self.common.remove_selector(&group.selector);
        let siblings = self.by_prefix.get_mut(&group.selector.prefix).expect("groups are indexed");
        siblings.retain(|sibling| *sibling != id);
        if siblings.is_empty() {
            self.by_prefix.remove(&group.selector.prefix);
        }
        self.by_id.remove(&id);
        // A hub without watchers may get no more changes, so it releases its event memory now.
        if self.by_id.is_empty() {
            (self.retained, self.retained_bytes) = (VecDeque::new(), 0);
            self.report_retained();
        }
    }

    /// Appends an event to the groups that select it, and wakes their idle watchers.
    pub(crate) fn append(&mut self, event: &Event, mut wake: impl FnMut((StreamId, WatchId))) {
        let Some(kv) = &event.kv else { return };
        // The event is encoded at most twice, without and with `prev_kv`. Only the first group that
        // uses an encoding is charged for it.
        let mut encodings = [None, None];
        for id in candidates(&self.by_prefix, &kv.key) {
            let group = self.by_id.get_mut(&id).expect("indexed groups exist");
            if !group.selector.matches(event) {
                continue;
            }
            let (with_previous, mut cost) = (group.selector.with_previous, ENTRY_BYTES);
            let encoded = encodings[usize::from(with_previous)].get_or_insert_with(|| {
                let encoded = encode(event, with_previous);
                cost += encoded.len();
                encoded
            });
            group.events.push_back((revision_of(event), encoded.clone()));
            self.retained.push_back((id, cost));
            self.retained_bytes += cost;
            std::mem::take(&mut group.idle).into_iter().for_each(&mut wake);
        }
    }

    /// How much this hub may retain, if all hubs together may retain `max_bytes`.
    pub(crate) fn retention_bytes(&self, max_bytes: usize) -> usize {
        self.common.retention_bytes(self.reported_bytes, max_bytes)
    }

    /// Reports the bytes that this hub retains to the totals shared by all hubs.
    pub(crate) fn report_retained(&mut self) {
        self.common.retain(self.reported_bytes, self.retained_bytes);
        self.reported_bytes = self.retained_bytes;
    }

    /// Drops the oldest events until the rest fit into `max_bytes`.
    pub(crate) fn evict(&mut self, max_bytes: usize) {
        while self.retained_bytes > max_bytes
            && let Some((id, cost)) = self.retained.pop_front()
        {
            self.retained_bytes -= cost;
            let Some(group) = self.by_id.get_mut(&id) else { continue };
            let (revision, _) = group.events.pop_front().expect("both queues have every event");
            if !is_planted!(SlowStreamLosesEvents) {
                group.since = revision + 1;
            }
            if group.events.len() < group.events.capacity() / 4 {
                group.events.shrink_to_fit();
            }
        }
    }

    /// Discards all buffered events, so groups cover only later revisions, and wakes idle watchers.
    pub(crate) fn restart(&mut self, revision: i64, mut wake: impl FnMut((StreamId, WatchId))) {
        self.evict(0);
        self.report_retained();
        for group in self.by_id.values_mut() {
            group.since = revision + 1;
            std::mem::take(&mut group.idle).into_iter().for_each(&mut wake);
        }
    }
}

/// Finds the groups indexed under any prefix of `key`. Each step looks up the greatest indexed
/// prefix that is at most the key, and then shortens the key to the part that can still match.
fn candidates(index: &BTreeMap<Bytes, Vec<GroupId>>, key: &[u8]) -> impl Iterator<Item = GroupId> {
    let mut length = Some(key.len());
    let lookups = std::iter::from_fn(move || {
        let rest = &key[..length?];
        let (prefix, groups) = index.range::<[u8], _>((Unbounded, Included(rest))).next_back()?;
        let shared = shared_length(prefix, rest);
        let is_prefix = shared == prefix.len();
        length = shared.checked_sub(usize::from(is_prefix));
        Some(if is_prefix { groups.as_slice() } else { &[] })
    });
    lookups.flatten().copied()
}
