//! Tracks how much data each client has recently tried to add, to find the heaviest writers. When
//! memory is tight, their writes are rejected first, so that the other clients can still write.
//!
//! The amounts are rough estimates of memory. They only rank the clients: whether anybody is
//! rejected depends on the node's `health::capacity::ResourceAccount`.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// How often counts of added bytes are reduced by [`decayed`]. They halve in about ten minutes.
pub const DECAY_INTERVAL: Duration = Duration::from_secs(30);
/// A client that has recently added less than this is never rejected as a heavy writer.
pub const MODEST_BYTES: u64 = 256 << 10;
/// A connection is *quiet* if it has added less than this per second since it opened, and less than
/// an eighth as much as its client's busiest connection. It may write even if its client is heavy.
const QUIET_BYTES_PER_SECOND: u64 = 8 << 10;

pub fn decayed(bytes: u64) -> u64 {
    bytes - bytes.div_ceil(30)
}

/// A count of added bytes that decays exponentially.
#[derive(Default)]
pub struct DecayingCount(AtomicU64);

impl DecayingCount {
    pub fn bytes(&self) -> u64 {
        self.0.load(Relaxed)
    }

    fn add(&self, bytes: u64) -> u64 {
        self.0.fetch_add(bytes, Relaxed) + bytes
    }

    fn subtract(&self, bytes: u64) {
        let _ = self.0.try_update(Relaxed, Relaxed, |it| Some(it.saturating_sub(bytes)));
    }

    pub fn decay(&self) {
        self.0.store(decayed(self.bytes()), Relaxed);
    }
}

/// The inputs that determine how much a client may add while memory is tight.
#[derive(Clone, Copy)]
pub struct Allowance {
    /// The bytes recently added by the cluster's heaviest writer.
    pub top_bytes: u64,
    /// The memory available to the node, in bytes.
    pub limit_bytes: u64,
}

/// Whether a client that has added `bytes` is not a heavy writer: it has added less than half of
/// the heaviest writer's `top_bytes` and less than `max_bytes`, or less than `MODEST_BYTES`.
pub fn is_modest(bytes: u64, top_bytes: u64, max_bytes: u64) -> bool {
    bytes < (top_bytes / 2).min(max_bytes).max(MODEST_BYTES)
}

/// The bytes that one client has recently added.
#[derive(Default)]
pub struct Growth {
    pub total: DecayingCount,
    busiest_connection: DecayingCount,
    /// The bytes added by the client's quiet connections while its others were rejected.
    spared: DecayingCount,
}

impl Growth {
    pub fn add(&self, connection: &DecayingCount, bytes: u64) {
        self.total.add(bytes);
        self.busiest_connection.0.fetch_max(connection.add(bytes), Relaxed);
    }

    /// Undoes [`Growth::add`].
    pub(crate) fn subtract(&self, connection: &DecayingCount, bytes: u64) {
        [&self.total, connection].into_iter().for_each(|added| added.subtract(bytes));
    }

    /// Whether a connection that has been open for `age` may add `bytes`. Several programs on one
    /// host may count as one client, so a heavy client's quiet connections may still write.
    pub(crate) fn admits(
        &self,
        allowance: Allowance,
        connection: &DecayingCount,
        age: Duration,
        bytes: u64,
    ) -> bool {
        // Without this cap, a client adding under half of `top_bytes` could still fill the memory.
        let max_bytes = allowance.limit_bytes / 64;
        if is_modest(self.total.bytes(), allowance.top_bytes, max_bytes) {
            return true;
        }
        let quiet_bytes = QUIET_BYTES_PER_SECOND * (age.as_secs() + 1);
        connection.bytes() + bytes < quiet_bytes.min(self.busiest_connection.bytes() / 8)
            && self.spared.add(bytes) < max_bytes
    }

    pub fn decay(&self) {
        [&self.total, &self.busiest_connection, &self.spared]
            .into_iter()
            .for_each(DecayingCount::decay);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALLOWANCE: Allowance = Allowance { top_bytes: 100 << 20, limit_bytes: 256 << 20 };

    fn adds_a_kib(client: &Growth, connection: &DecayingCount) -> bool {
        let is_admitted = client.admits(ALLOWANCE, connection, Duration::ZERO, 1024);
        client.add(connection, 1024);
        is_admitted
    }

    #[test]
    fn neither_a_second_flood_nor_new_connections_get_more_than_a_small_share() {
        let client = Growth::default();
        let busy = DecayingCount::default();
        assert_eq!((0..10_000).filter(|_| adds_a_kib(&client, &busy)).count(), 4096);
        assert_eq!(
            (0..10_000).filter(|_| adds_a_kib(&client, &DecayingCount::default())).count(),
            4095
        );
        (0..60).for_each(|_| client.decay());
        assert!(adds_a_kib(&client, &busy));
    }
}
