//! Divides a member's memory among stored data, traffic and the *pool*, from which responses
//! reserve their memory.
//!
//! A *stage* is a level of memory pressure, which begins at a percentage of the limit. At `Tight`
//! the clients that add the most data are rejected, at `Full` all new data is, and at `Exhausted` a
//! Raft follower stops taking entries that add data. Decisions use the sizes that the indexes and
//! connections count. The measured size of the process is a *backstop*: a higher threshold that
//! catches what the counts miss.

use crate::capacity::stage::{HYSTERESIS_PERCENT, Stage};

/// The minimum pool size, even on a full member. A sixteenth of the limit applies if that is less.
const MIN_POOL_BYTES: u64 = 16 << 20;

/// A large write's memory at the receiving member and at the leader, as a multiple of its size.
/// It includes the copies that the allocator has not returned yet.
const REQUEST_COPIES: u64 = 16;

/// The margin for uncounted memory: a stage's threshold for the whole process is normally this many
/// percentage points above its threshold for counted data.
const UNCOUNTED_PERCENT: u64 = 7;
/// The `Exhausted` stage begins at the latest when only this percentage of the limit is free.
const LAST_RESERVE_PERCENT: u64 = 3;

/// The process size at which a stage begins, given the stage's threshold `percent` for counted
/// data. Both are percentages of the limit. The result is never below the start of `Tight`, so that
/// the allocator's gaps after a compaction cause no warning.
fn backstop_percent(percent: u64) -> u64 {
    (percent + UNCOUNTED_PERCENT).clamp(Stage::Tight.percent(), 100 - LAST_RESERVE_PERCENT)
}

/// The memory limit and usage of the process, as the environment reports them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Measurement {
    /// The memory limit of the process's container or machine. It is 0 while that is unknown.
    pub limit_bytes: u64,
    /// The memory that other processes use under the same limit.
    pub others_bytes: u64,
    /// The baseline memory of a process under this limit: full caches, but no data or clients.
    pub base_bytes: u64,
    /// The memory that the process uses.
    pub used_bytes: u64,
    /// The part of `used_bytes` in socket buffers, if the kernel charges those to the process.
    pub socket_bytes: u64,
}

/// The memory of the stored data, as the indexes count it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DataMemory {
    /// The live keys of all keyspaces.
    pub key_bytes: u64,
    /// The v3 leases.
    pub lease_bytes: u64,
    /// The TTL timers of v2 and Redis keys.
    pub ttl_bytes: u64,
    /// Old versions and deleted keys, which a compaction or a garbage collection frees.
    pub history_bytes: u64,
    /// The memory set aside for the tombstones of all live keys. It is not allocated yet.
    pub set_aside_bytes: u64,
}

impl DataMemory {
    /// The memory that only deletes can free.
    pub fn live_bytes(self) -> u64 {
        self.key_bytes + self.lease_bytes + self.ttl_bytes
    }

    /// The memory of the live data and the history together.
    pub fn data_bytes(self) -> u64 {
        self.live_bytes() + self.history_bytes
    }
}

/// The memory of connections and of messages in transit, for clients and peers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Open connections, their socket buffers, watch streams and lock waiters.
    pub connection_bytes: u64,
    /// Requests that have arrived, and events that are queued. They do not wait for the pool.
    pub queued_bytes: u64,
    /// The bytes reserved from the response pool.
    pub pooled_bytes: u64,
}

impl Traffic {
    /// The total memory of the traffic.
    pub fn bytes(self) -> u64 {
        self.connection_bytes + self.queued_bytes + self.pooled_bytes
    }
}

/// The largest consumer of a member's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// Live keys, in any keyspace.
    Keys,
    /// The v3 leases.
    Leases,
    /// Keys with a TTL, and their timers.
    Ttls,
    /// Old versions and deleted keys that compaction or garbage collection has not freed yet.
    History,
    /// Connections, watch streams and messages in transit.
    Clients,
    /// Other processes under the same memory limit.
    OtherProcesses,
    /// Memory that is measured but not counted, such as the gaps that scattered deletes leave.
    Uncounted,
}

/// The use and the limit of a member's memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// The memory limit and the measured usage.
    pub measurement: Measurement,
    /// The counted memory of the stored data.
    pub data_memory: DataMemory,
    /// The traffic when the measurement was taken.
    pub traffic: Traffic,
}

impl Memory {
    /// The memory limit minus what other processes use, or `None` if the limit is unknown.
    pub fn available_bytes(&self) -> Option<u64> {
        let Measurement { limit_bytes, others_bytes, .. } = self.measurement;
        if limit_bytes == 0 { None } else { Some(limit_bytes.saturating_sub(others_bytes).max(1)) }
    }

    /// A percentage of the available memory, in bytes. It is `u64::MAX` without a limit.
    pub(crate) fn bytes_at(&self, percent: u64) -> u64 {
        self.available_bytes().map_or(u64::MAX, |bytes| bytes / 100 * percent)
    }

    /// The backstop in bytes: the size at which the whole process reaches the stage that begins at
    /// `percent` of the limit.
    pub(crate) fn backstop_bytes(&self, percent: u64) -> u64 {
        self.bytes_at(backstop_percent(percent))
    }

    pub(crate) fn room_below_backstop(&self, percent: u64) -> u64 {
        self.backstop_bytes(percent).saturating_sub(self.unpooled_bytes())
    }

    /// The bytes between the backstop of the `Exhausted` stage and the limit.
    pub(crate) fn last_reserve_bytes(&self) -> u64 {
        self.bytes_at(LAST_RESERVE_PERCENT)
    }

    /// Whether `data_bytes` has reached a stage's threshold, or the whole process has reached its
    /// higher backstop. `margin` lowers both by that many percentage points.
    pub(crate) fn reaches(&self, data_bytes: u64, stage: Stage, margin: u64) -> bool {
        let reaches = |bytes, percent: u64| bytes >= self.bytes_at(percent.saturating_sub(margin));
        reaches(data_bytes, stage.percent())
            || reaches(self.unpooled_bytes(), backstop_percent(stage.percent()))
    }

    /// The baseline memory of the process plus the counted memory of its data.
    pub(crate) fn held_bytes(&self) -> u64 {
        self.measurement.base_bytes + self.data_memory.data_bytes()
    }

    /// `held_bytes` plus the traffic. This is the number to compare with the measurement.
    pub fn counted_bytes(&self) -> u64 {
        self.held_bytes() + self.traffic.bytes()
    }

    /// Whether the data has grown into memory that responses have reserved already. Unlike
    /// `reaches`, this compares the counted memory, including the pool, with the backstop of
    /// `Full`.
    pub(crate) fn is_overcommitted(&self) -> bool {
        self.counted_bytes() >= self.backstop_bytes(Stage::Full.percent())
    }

    /// The memory in use outside the pool: as measured, or as counted if that is more. The pool is
    /// left out so that a large response cannot cause writes to be rejected.
    fn unpooled_bytes(&self) -> u64 {
        let whole_bytes = self.measurement.used_bytes.max(self.counted_bytes());
        whole_bytes - self.traffic.pooled_bytes
    }

    /// The size of the response pool while no request is in transit. Only a response that exceeds
    /// this is rejected. It is what the data and the connections leave below `Exhausted`, or below
    /// the limit less the memory that is set aside for deletes, if that is lower. It is never less
    /// than the minimum pool.
    pub fn idle_pool_bytes(&self) -> u64 {
        let beside_deletes = self.bytes_at(100).saturating_sub(self.data_memory.set_aside_bytes);
        let ceiling = self.bytes_at(Stage::Exhausted.percent()).min(beside_deletes);
        let taken_bytes = self.held_bytes() + self.traffic.connection_bytes;
        ceiling.saturating_sub(taken_bytes).max(self.min_pool_bytes())
    }

    /// The current size of the response pool. Queued requests and a large process size shrink it.
    pub fn pool_bytes(&self) -> u64 {
        let counted = self.idle_pool_bytes().saturating_sub(self.traffic.queued_bytes);
        counted.min(self.room_below_backstop(Stage::Exhausted.percent())).max(self.min_pool_bytes())
    }

    /// The total size of the large requests that may be served at once; others wait. Each is copied
    /// many times on its way to the disk and the other members, and those copies must fit the pool.
    pub fn request_bytes(&self) -> u64 {
        self.pool_bytes() / REQUEST_COPIES
    }

    /// The memory available to all messages in transit. Queued messages count against this amount,
    /// so their bytes, which `pool_bytes` has subtracted, are added back.
    pub fn transit_bytes(&self) -> u64 {
        self.pool_bytes().saturating_add(self.traffic.queued_bytes).min(self.idle_pool_bytes())
    }

    /// The bytes that further connections and streams may take without making the member full.
    /// It is half of the remaining room, because the size of a stream is an estimate.
    pub fn openable_bytes(&self) -> u64 {
        let room_bytes = self.room_below_backstop(Stage::Full.percent() - HYSTERESIS_PERCENT);
        room_bytes.saturating_sub(self.traffic.pooled_bytes) / 2
    }

    /// The bytes that the process may add before its size alone makes the member full.
    pub fn room_until_full_bytes(&self) -> u64 {
        self.room_below_backstop(Stage::Full.percent())
    }

    /// How many bytes of connections and streams the member must close to avoid running out of
    /// memory. Closing starts when the process is expected to reach the backstop of `Full`. That
    /// stage ends `HYSTERESIS_PERCENT` lower, and a member that `is_full` goes on closing down to
    /// there, because connections may free less than estimated. The result aims twice as far below
    /// the backstop, to leave a margin.
    ///
    /// Clients may always keep `UNCOUNTED_PERCENT` of the limit (`kept_bytes`), so that a member
    /// full of data stays usable. Nothing is closed if the process would still exceed its limit.
    pub fn excess_open_bytes(&self, is_full: bool) -> u64 {
        let percent = Stage::Full.percent();
        let kept_bytes = self.backstop_bytes(percent) - self.bytes_at(percent);
        let closable_bytes = self.traffic.connection_bytes.saturating_sub(kept_bytes);
        let is_hopeless = self.unpooled_bytes() - closable_bytes > self.bytes_at(100);
        // Count socket buffers twice: one event for many watchers can double them at once.
        let expected_bytes = self.unpooled_bytes() + self.measurement.socket_bytes;
        let margin = if is_full { HYSTERESIS_PERCENT } else { 0 };
        if expected_bytes < self.backstop_bytes(percent - margin) || is_hopeless {
            return 0;
        }
        let target_bytes = self.backstop_bytes(percent - 2 * HYSTERESIS_PERCENT);
        closable_bytes.min(expected_bytes - target_bytes)
    }

    /// The largest response that is served even if the pool is smaller, in which case it runs
    /// alone. Such a response and its encoded copy together fit the minimum pool.
    pub fn sure_response_bytes(&self) -> u64 {
        self.min_pool_bytes() / 2
    }

    fn min_pool_bytes(&self) -> u64 {
        MIN_POOL_BYTES.min(self.measurement.limit_bytes / 16)
    }

    /// Returns the largest consumer of memory. `lasting_history_bytes` is the part of the history
    /// that automatic compaction will not discard.
    pub(crate) fn cause(&self, lasting_history_bytes: u64) -> Cause {
        let DataMemory { key_bytes, lease_bytes, ttl_bytes, .. } = self.data_memory;
        // Double `ttl_bytes`: a key with a TTL also has ordinary rows of about the same size.
        let kinds =
            [(key_bytes, Cause::Keys), (lease_bytes, Cause::Leases), (2 * ttl_bytes, Cause::Ttls)];
        let (_, kind) = kinds.into_iter().max().expect("there are kinds");
        let uncounted_bytes = self.measurement.used_bytes.saturating_sub(self.counted_bytes());
        let parts = [
            (self.data_memory.live_bytes(), kind),
            (lasting_history_bytes, Cause::History),
            (self.traffic.bytes(), Cause::Clients),
            (self.measurement.others_bytes, Cause::OtherProcesses),
            (uncounted_bytes, Cause::Uncounted),
        ];
        parts.into_iter().max().expect("there are parts").1
    }
}
