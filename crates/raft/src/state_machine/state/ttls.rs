//! Reads and restarts the timers of the v2 keys and directories that have a TTL. Each replica has
//! its own timers. When one is due, the leader proposes a `Countdown`, a command that expires the
//! key or stores the time that it has left.

use std::time::Duration;

use kv::Key;
use kv::tree::{Countdown, Kind, Lease};
use kv::v2::Ttl;

use super::State;

impl State {
    /// How many keys and directories have a TTL.
    pub fn ttl_count(&self) -> u64 {
        self.read().expiry.timers.count() as u64
    }

    /// The number of expiries applied since the process started.
    pub fn expired_count(&self) -> u64 {
        self.read().expiry.expired
    }

    /// The remaining time of a v2 TTL (`lease`), or its stored time if it has no running timer.
    pub(crate) fn time_left(&self, kind: Kind, key: &Key, lease: Lease) -> Ttl {
        let counted = self.read().expiry.timers.get(kind, key, || self.clock.now());
        let counted = counted.filter(|(index, _)| *index == lease.index);
        counted.map_or(Ttl::from_millis(lease.remaining_ms), |(_, ttl)| ttl)
    }

    /// The size of a v2 key or directory in bytes, or `None` if it has no TTL.
    pub(crate) fn leased_bytes(&self, kind: Kind, key: &Key) -> Option<u64> {
        self.read().expiry.timers.node_bytes(kind, key)
    }

    /// The time until the next `Countdown` is due: a command that expires or checkpoints a TTL.
    pub(crate) fn next_countdown(&self) -> Option<Duration> {
        self.read().expiry.timers.next_due().map(|due| due.saturating_sub(self.clock.now()))
    }

    /// Resets each v2 TTL to its stored time. Bumps `countdown_restarts`, so v3 leases restart too.
    pub(crate) fn restart_countdowns(&self) {
        let expiry = &mut self.write().expiry;
        expiry.timers.restart(self.clock.now());
        expiry.restarts += 1;
    }

    pub(crate) fn countdown_restarts(&self) -> u64 {
        self.read().expiry.restarts
    }

    /// The oldest countdowns that are due.
    pub(crate) fn due_countdowns(&self, limit: usize) -> Vec<Countdown> {
        self.read().expiry.timers.due(self.clock.now()).take(limit).collect()
    }
}
