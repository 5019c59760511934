//! The counters that a replica's watch hubs (up to one per thread) share to enforce joint limits.
//!
//! A *hub* serves a set of etcd watch streams, and *retains* recent events for them in memory. A
//! `Selector` is a watcher's key range, filters and `prev_kv` option. Hubs index their selectors by
//! `prefix`, the common prefix of all keys in the range.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;

use super::searches::Searches;
use super::selector::Selector;

/// Bounds the total size of the watched ranges.
const MAX_SELECTOR_BYTES: usize = 64 << 20;
/// Limits the selectors per prefix, because an event is compared with each. Only ranges that are
/// neither a single key nor a whole prefix can reach this limit.
const MAX_SELECTORS_PER_PREFIX: usize = 4096;

/// State shared between hubs, which enforce [`Limits`](super::Limits) jointly through its clones.
#[derive(Clone, Debug, Default)]
pub struct SharedCounters {
    totals: Arc<Totals>,
    /// Shares long searches of the history between watchers of the same range.
    pub(super) searches: Searches,
}

#[derive(Debug, Default)]
struct Totals {
    watchers: AtomicUsize,
    selector_bytes: AtomicUsize,
    retained_bytes: AtomicUsize,
    /// The number of hubs that currently buffer recent events.
    retainers: AtomicUsize,
    selectors: Mutex<Selectors>,
}

/// The distinct selectors of all hubs.
#[derive(Debug, Default)]
struct Selectors {
    /// How many hubs have each selector.
    hubs: BTreeMap<Selector, usize>,
    per_prefix: BTreeMap<Bytes, usize>,
}

impl SharedCounters {
    /// Counts a watcher and the bytes that its range adds, unless either would exceed its limit.
    pub(super) fn try_add_watcher(
        &self,
        selector_bytes: usize,
        max_watchers: usize,
    ) -> Result<(), String> {
        if !try_add(&self.totals.watchers, 1, max_watchers) {
            return Err(format!(
                "too many watchers on this member, which serves {max_watchers}; cancel some or use \
                 another member"
            ));
        }
        if !try_add(&self.totals.selector_bytes, selector_bytes, MAX_SELECTOR_BYTES) {
            self.remove_watcher(0);
            return Err(format!(
                "the names of the keys that are watched on this member may total \
                 {MAX_SELECTOR_BYTES} bytes; cancel some watchers or use another member"
            ));
        }
        Ok(())
    }

    pub(super) fn remove_watcher(&self, selector_bytes: usize) {
        self.totals.watchers.fetch_sub(1, Relaxed);
        self.totals.selector_bytes.fetch_sub(selector_bytes, Relaxed);
    }

    /// Counts a selector that is new to a hub, unless its prefix would have too many.
    pub(super) fn try_add_selector(&self, selector: &Selector) -> Result<(), String> {
        let Selectors { hubs, per_prefix } = &mut *self.selectors();
        if !hubs.contains_key(selector) {
            // Copy the prefix, because a slice would keep the selector's whole key alive.
            let count = per_prefix.entry(Bytes::copy_from_slice(&selector.prefix)).or_default();
            if *count == MAX_SELECTORS_PER_PREFIX {
                return Err(format!(
                    "this member already watches {MAX_SELECTORS_PER_PREFIX} different ranges with \
                     the same common prefix; watch single keys or whole prefixes instead"
                ));
            }
            *count += 1;
        }
        *hubs.entry(selector.clone()).or_default() += 1;
        Ok(())
    }

    pub(super) fn remove_selector(&self, selector: &Selector) {
        let Selectors { hubs, per_prefix } = &mut *self.selectors();
        if count_down(hubs, selector) {
            count_down(per_prefix, &selector.prefix);
        }
    }

    fn selectors(&self) -> MutexGuard<'_, Selectors> {
        self.totals.selectors.lock().expect("nothing panics while it holds the lock")
    }

    /// How many bytes of events a hub that holds `own_bytes` may buffer: what other hubs leave of
    /// `max_bytes`, but at least an equal share. Hubs with too much shrink at their next change.
    pub(super) fn retention_bytes(&self, own_bytes: usize, max_bytes: usize) -> usize {
        let others_bytes = self.totals.retained_bytes.load(Relaxed) - own_bytes;
        let retainers = self.totals.retainers.load(Relaxed) + usize::from(own_bytes == 0);
        max_bytes.saturating_sub(others_bytes).max(max_bytes / retainers)
    }

    /// Records a change in the bytes of events that one hub retains.
    pub(super) fn retain(&self, before_bytes: usize, after_bytes: usize) {
        if before_bytes != after_bytes {
            // Adding a wrapped difference subtracts.
            let retainers = usize::from(after_bytes > 0).wrapping_sub((before_bytes > 0).into());
            self.totals.retainers.fetch_add(retainers, Relaxed);
            self.totals.retained_bytes.fetch_add(after_bytes.wrapping_sub(before_bytes), Relaxed);
        }
    }
}

/// Decrements the count of `key`. If that makes it zero, removes the entry and returns true.
fn count_down<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) -> bool {
    let count = counts.get_mut(key).expect("it was counted");
    *count -= 1;
    *count == 0 && counts.remove(key).is_some()
}

fn try_add(total: &AtomicUsize, amount: usize, max: usize) -> bool {
    total.try_update(Relaxed, Relaxed, |sum| Some(sum + amount).filter(|sum| *sum <= max)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hub_retains_what_the_others_leave_or_an_equal_share() {
        let common = SharedCounters::default();
        assert_eq!(common.retention_bytes(0, 100), 100);
        common.retain(0, 100);
        assert_eq!(common.retention_bytes(0, 100), 50);
        common.retain(0, 30);
        assert_eq!([100, 30].map(|own| common.retention_bytes(own, 100)), [70, 50]);
        common.retain(100, 0);
        assert_eq!(common.retention_bytes(30, 100), 100);
    }

    #[test]
    fn a_rejected_watcher_counts_for_nothing() {
        let common = SharedCounters::default();
        assert!(common.try_add_watcher(MAX_SELECTOR_BYTES, 2).is_ok());
        assert_eq!(
            [1, 0, 0].map(|bytes| common.try_add_watcher(bytes, 2).is_ok()),
            [false, true, false]
        );
        common.remove_watcher(MAX_SELECTOR_BYTES);
        assert!(common.try_add_watcher(1, 2).is_ok());
    }
}
