//! One replica's timers for the TTLs of etcd v2's keys and directories (*nodes*). Times are
//! readings of the replica's monotonic clock.
//!
//! A `Lease` is a node's replicated TTL: the time left, and the index of the write that set it.
//! When a timer is due, the leader (or a follower, if the leader is late) proposes a `Countdown`
//! with the time that remains. Zero removes the node. Any other value is a *checkpoint*: it is
//! stored, so that a restart resumes from it instead of granting the whole TTL again.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::Key;
use crate::tree::expiry::Countdown;
use crate::tree::nodes::{Kind, Lease};
use crate::v2::Ttl;

/// A checkpoint is due after a tenth of a lease's remaining time, but not sooner than this.
const MIN_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(60);
/// The limit on the total node size in one call of `Timers::due`, which bounds the expiry events.
const MAX_ROUND_BYTES: u64 = 8 << 20;

/// The expiry timers of all leases.
#[derive(Default)]
pub struct Timers {
    by_node: BTreeMap<(Kind, Key), Timer>,
    /// Ordered by due time and lease index.
    queue: BTreeMap<(Duration, u64), (Kind, Key)>,
}

struct Timer {
    lease: Lease,
    deadline: Duration,
    /// The deadline, or the next checkpoint if that is earlier.
    due: Duration,
}

impl Timer {
    fn remaining_ms(&self, now: Duration) -> u64 {
        self.deadline.saturating_sub(now).as_nanos().div_ceil(1_000_000) as u64
    }
}

impl Timers {
    /// Starts or replaces a node's timer, or stops it if `lease` is `None`. If the same lease
    /// already has a timer, its deadline never moves later.
    pub fn set(&mut self, kind: Kind, key: Key, lease: Option<Lease>, now: Duration) {
        let node = (kind, key);
        let previous = self.by_node.remove(&node);
        if let Some(previous) = &previous {
            self.queue.remove(&(previous.due, previous.lease.index));
        }
        let Some(lease) = lease else { return };
        let remaining = Duration::from_millis(lease.remaining_ms);
        let counted = previous.filter(|previous| previous.lease.index == lease.index);
        let deadline = counted.map_or(Duration::MAX, |timer| timer.deadline).min(now + remaining);
        let due = deadline.min(now + MIN_CHECKPOINT_INTERVAL.max(remaining / 10));
        self.queue.insert((due, lease.index), node.clone());
        self.by_node.insert(node, Timer { lease, deadline, due });
    }

    /// Keeps timers for exactly these `leases`, as after a snapshot. Running timers continue.
    pub fn replace(&mut self, leases: impl Iterator<Item = (Kind, Key, Lease)>, now: Duration) {
        let mut previous = std::mem::take(self).by_node;
        for (kind, key, lease) in leases {
            self.by_node.extend(previous.remove_entry(&(kind, key.clone())));
            self.set(kind, key, Some(lease), now);
        }
    }

    /// Stops the timers of the nodes for which `is_kept` is false.
    pub fn retain(&mut self, is_kept: impl Fn(&(Kind, Key)) -> bool) {
        self.by_node.retain(|node, _| is_kept(node));
        self.queue.retain(|_, node| is_kept(node));
    }

    /// Restarts each timer from its stored time, after a period in which nobody could renew leases.
    pub fn restart(&mut self, now: Duration) {
        for ((kind, key), timer) in std::mem::take(self).by_node {
            self.set(kind, key, Some(timer.lease), now);
        }
    }

    /// The number of leases.
    pub fn count(&self) -> usize {
        self.by_node.len()
    }

    /// The index of a node's lease, and its time left. Reads the clock only if the lease exists.
    pub fn get(&self, kind: Kind, key: &Key, now: impl FnOnce() -> Duration) -> Option<(u64, Ttl)> {
        let timer = self.by_node.get(&(kind, key.clone()))?;
        Some((timer.lease.index, Ttl::from_millis(timer.remaining_ms(now()))))
    }

    /// The size of a node, if it has a lease.
    pub fn node_bytes(&self, kind: Kind, key: &Key) -> Option<u64> {
        self.by_node.get(&(kind, key.clone())).map(|timer| timer.lease.node_bytes)
    }

    /// When the next countdown is due.
    pub fn next_due(&self) -> Option<Duration> {
        self.queue.first_key_value().map(|((due, _), _)| *due)
    }

    /// The next round of countdowns, oldest first. Each stays due until it is applied.
    pub fn due(&self, now: Duration) -> impl Iterator<Item = Countdown> {
        self.queue.range(..=(now, u64::MAX)).scan(0, move |bytes: &mut u64, (_, node)| {
            let (timer, (kind, key)) = (&self.by_node[node], node.clone());
            let has_room = *bytes < MAX_ROUND_BYTES;
            *bytes = bytes.saturating_add(timer.lease.node_bytes);
            let (index, remaining_ms) = (timer.lease.index, timer.remaining_ms(now));
            has_room.then_some(Countdown { kind, key, index, remaining_ms })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn lease(name: &str, index: u64, seconds: u64) -> (Kind, Key, Lease) {
        let lease = Lease { index, remaining_ms: seconds * 1000, node_bytes: 1 << 20 };
        (Kind::Key, Key::try_from(name).unwrap(), lease)
    }

    fn due(timers: &Timers, now: Duration) -> Vec<(u64, u64)> {
        timers.due(now).map(|countdown| (countdown.index, countdown.remaining_ms)).collect()
    }

    #[test]
    fn a_snapshot_restarts_only_the_leases_that_changed() {
        let mut timers = Timers::default();
        timers.replace([lease("a", 1, 5), lease("b", 2, 5), lease("c", 3, 5)].into_iter(), SECOND);
        timers.replace([lease("a", 1, 5), lease("b", 4, 5)].into_iter(), 3 * SECOND);
        assert_eq!(due(&timers, 6 * SECOND - Duration::from_nanos(1)), []);
        assert_eq!(due(&timers, 6 * SECOND), [(1, 0)]);
        assert_eq!(due(&timers, 8 * SECOND), [(1, 0), (4, 0)]);
    }

    #[test]
    fn a_round_is_bounded_in_bytes() {
        let mut timers = Timers::default();
        timers.replace((0..20).map(|index| lease(&index.to_string(), index, 0)), SECOND);
        assert_eq!(due(&timers, SECOND).len(), 8);
    }
}
