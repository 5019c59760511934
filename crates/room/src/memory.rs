//! The parts of a member's memory, and the pool that they leave for responses.

use crate::stage::{HYSTERESIS_PERCENT, Stage};

/// However full a member is, its pool has this size, or a sixteenth of its limit if that is less.
const MIN_POOL_BYTES: u64 = 16 << 20;

/// What a large write takes at its entry and at the leader, as a multiple of its size. That includes
/// the copies which the allocator has not returned yet.
const REQUEST_COPIES: u64 = 16;

/// What the environment says about the memory of the process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Measurement {
    /// The limit of its container or machine. It is 0 while that is unknown.
    pub limit_bytes: u64,
    /// What other processes hold under the same limit.
    pub others_bytes: u64,
    /// What a process under this limit needs without data or clients, with its caches full.
    pub base_bytes: u64,
    /// What the process holds.
    pub used_bytes: u64,
    /// The part of that in socket buffers, if the kernel charges those to the process.
    pub socket_bytes: u64,
}

/// What the stored data takes, as the indexes count it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Holdings {
    /// The live keys of all keyspaces.
    pub key_bytes: u64,
    /// The v3 leases.
    pub lease_bytes: u64,
    /// The countdowns of v2 and Redis keys.
    pub ttl_bytes: u64,
    /// Old versions and deleted keys, which a compaction or a garbage collection frees.
    pub history_bytes: u64,
    /// What deleting all live keys would add. It is not allocated.
    pub set_aside_bytes: u64,
}

impl Holdings {
    /// What only deletes can free.
    pub fn live_bytes(self) -> u64 {
        self.key_bytes + self.lease_bytes + self.ttl_bytes
    }

    /// The same with the history.
    pub fn data_bytes(self) -> u64 {
        self.live_bytes() + self.history_bytes
    }
}

/// What clients and peers hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// What clients hold open: connections, their socket buffers, watch streams and lock waiters.
    pub connection_bytes: u64,
    /// Requests that have arrived, and events that are queued. They do not wait for the pool.
    pub queued_bytes: u64,
    /// What is reserved from the pool.
    pub pooled_bytes: u64,
}

impl Traffic {
    /// All of it.
    pub fn bytes(self) -> u64 {
        self.connection_bytes + self.queued_bytes + self.pooled_bytes
    }
}

/// What takes the most memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    /// [`Holdings::key_bytes`].
    Keys,
    /// [`Holdings::lease_bytes`].
    Leases,
    /// [`Holdings::ttl_bytes`].
    Ttls,
    /// [`Holdings::history_bytes`].
    History,
    /// The [`Traffic`].
    Clients,
    /// [`Measurement::others_bytes`].
    OtherProcesses,
    /// What is measured but not counted, such as the gaps that scattered deletes leave.
    Uncounted,
}

/// The use and the limit of a member's memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Memory {
    /// The limit, and the backstop.
    pub measurement: Measurement,
    /// The data.
    pub holdings: Holdings,
    /// The traffic when the measurement was taken.
    pub traffic: Traffic,
}

impl Memory {
    /// What the process may use beside the other processes, if that is known.
    pub fn available_bytes(&self) -> Option<u64> {
        let Measurement { limit_bytes, others_bytes, .. } = self.measurement;
        if limit_bytes == 0 { None } else { Some(limit_bytes.saturating_sub(others_bytes).max(1)) }
    }

    /// A percentage of that. Without a limit, nothing reaches it.
    pub(crate) fn bytes_at(&self, percent: u64) -> u64 {
        self.available_bytes().map_or(u64::MAX, |bytes| bytes / 100 * percent)
    }

    /// The backstop: how much the whole process may hold before it counts as having reached a
    /// percentage. The counts must leave room for what they miss. The measurement misses nothing, so
    /// it needs only half of their distance to the limit.
    pub(crate) fn backstop_bytes(&self, percent: u64) -> u64 {
        self.bytes_at(percent).midpoint(self.bytes_at(100))
    }

    pub(crate) fn room_below_backstop(&self, percent: u64) -> u64 {
        self.backstop_bytes(percent).saturating_sub(self.unpooled_bytes())
    }

    /// What remains above the backstop of the last stage.
    pub(crate) fn last_reserve_bytes(&self) -> u64 {
        self.bytes_at((100 - Stage::Exhausted.percent()) / 2)
    }

    /// Whether this much data, or else the whole process, has reached a percentage of the limit.
    pub(crate) fn reaches(&self, data_bytes: u64, percent: u64) -> bool {
        data_bytes >= self.bytes_at(percent) || self.room_below_backstop(percent) == 0
    }

    /// What the process holds for its data, by the counts.
    pub fn held_bytes(&self) -> u64 {
        self.measurement.base_bytes + self.holdings.data_bytes()
    }

    /// The same with the traffic. This is the figure to compare with the measurement.
    pub fn counted_bytes(&self) -> u64 {
        self.held_bytes() + self.traffic.bytes()
    }

    /// Whether the data has grown into memory that responses have reserved already.
    pub(crate) fn is_overcommitted(&self) -> bool {
        self.counted_bytes() >= self.bytes_at(Stage::Exhausted.percent() + HYSTERESIS_PERCENT)
    }

    /// What the process holds apart from the pool: as measured, or as counted if that is more.
    /// The pool bounds itself, and a large response must not get writes rejected.
    fn unpooled_bytes(&self) -> u64 {
        let whole_bytes = self.measurement.used_bytes.max(self.counted_bytes());
        whole_bytes - self.traffic.pooled_bytes
    }

    /// The size of the pool while no request is in transit. Only a response that exceeds this is
    /// refused. The pool leaves the room that is set aside for deletes.
    pub fn idle_pool_bytes(&self) -> u64 {
        let beside_deletes = self.bytes_at(100).saturating_sub(self.holdings.set_aside_bytes);
        let ceiling = self.bytes_at(Stage::Exhausted.percent()).min(beside_deletes);
        let taken_bytes = self.held_bytes() + self.traffic.connection_bytes;
        ceiling.saturating_sub(taken_bytes).max(self.min_pool_bytes())
    }

    /// The size of the pool now. Requests in transit and the backstop make responses wait.
    pub fn pool_bytes(&self) -> u64 {
        let counted = self.idle_pool_bytes().saturating_sub(self.traffic.queued_bytes);
        counted.min(self.room_below_backstop(Stage::Exhausted.percent())).max(self.min_pool_bytes())
    }

    /// Large requests wait while others of this total size are being served. Each is copied many
    /// times on its way to the disk and to the other members, and those copies must fit the pool.
    pub fn request_bytes(&self) -> u64 {
        self.pool_bytes() / REQUEST_COPIES
    }

    /// What the memory allows for all messages in transit, including the queued ones.
    pub fn transit_bytes(&self) -> u64 {
        self.pool_bytes().saturating_add(self.traffic.queued_bytes).min(self.idle_pool_bytes())
    }

    /// How much more clients may hold open without making the member full. It is half of the
    /// remaining room, because the size of a stream is an estimate.
    pub fn openable_bytes(&self) -> u64 {
        let room_bytes = self.room_below_backstop(Stage::Full.percent() - HYSTERESIS_PERCENT);
        room_bytes.saturating_sub(self.traffic.pooled_bytes) / 2
    }

    /// How much of what clients hold open must be closed, because it makes the member full.
    ///
    /// They may always keep what full data leaves below the backstop, so a member whose data is the
    /// cause stays usable. Nothing is closed if the process would exceed its limit even then.
    pub fn excess_open_bytes(&self) -> u64 {
        let percent = Stage::Full.percent();
        let kept_bytes = self.backstop_bytes(percent) - self.bytes_at(percent);
        let closable_bytes = self.traffic.connection_bytes.saturating_sub(kept_bytes);
        let is_hopeless = self.unpooled_bytes() - closable_bytes > self.bytes_at(100);
        if self.room_below_backstop(percent) > 0 || is_hopeless {
            return 0;
        }
        let target_bytes = self.backstop_bytes(percent - 2 * HYSTERESIS_PERCENT);
        closable_bytes.min(self.unpooled_bytes() - target_bytes)
    }

    /// The size up to which a response is served even if the pool is smaller. It then runs alone.
    /// With its encoded copy, it fits the smallest pool.
    pub fn sure_response_bytes(&self) -> u64 {
        self.min_pool_bytes() / 2
    }

    fn min_pool_bytes(&self) -> u64 {
        MIN_POOL_BYTES.min(self.measurement.limit_bytes / 16)
    }

    /// What takes the most, apart from history that `fit` takes back.
    pub(crate) fn cause(&self, lasting_history_bytes: u64) -> Cause {
        let Holdings { key_bytes, lease_bytes, ttl_bytes, .. } = self.holdings;
        // A key with a TTL also has the rows of an ordinary key, which are about as large.
        let kinds =
            [(key_bytes, Cause::Keys), (lease_bytes, Cause::Leases), (2 * ttl_bytes, Cause::Ttls)];
        let (_, kind) = kinds.into_iter().max().expect("there are kinds");
        let uncounted_bytes = self.measurement.used_bytes.saturating_sub(self.counted_bytes());
        let parts = [
            (self.holdings.live_bytes(), kind),
            (lasting_history_bytes, Cause::History),
            (self.traffic.bytes(), Cause::Clients),
            (self.measurement.others_bytes, Cause::OtherProcesses),
            (uncounted_bytes, Cause::Uncounted),
        ];
        parts.into_iter().max().expect("there are parts").1
    }
}
