//! Estimates the memory and quota that a command needs, before it is admitted.
//!
//! The sizes are estimates of what the indexes will allocate. They serve to rank clients and to
//! predict a shortage. Once a command is applied, the `ResourceAccount` counts what it really took.
//!
//! *History* is old versions and deleted keys (*tombstones*), which take memory until a compaction
//! or a garbage collection. The *quota* is the operator's limit on the data of etcd's v3 API.

use std::ops::Add;

/// A key's memory, excluding the copies of its name. Values stay on disk.
const KEY_BYTES: u64 = 128;
/// The memory of each further version of a v3 key.
const VERSION_BYTES: u64 = 40;
const LEASE_BYTES: u64 = 160;
/// A v3 range deletion's memory, excluding its tombstones and the copies of its bounds.
const RANGE_BYTES: u64 = 400;
/// Each live v3 key sets this much aside for its tombstone, so that a full member can delete it.
pub const SET_ASIDE_BYTES: u64 = 32;

/// How a command changes the amount of data. Each effect needs more room than those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// The command adds no data, and writes at most a few rows: a read, a delete or a v3 renewal.
    #[default]
    Frees,
    /// The command may remove every row, and each removal is written before any space is freed.
    FreesMany,
    /// The command restarts a TTL by writing its key again. The previous copy is reclaimed later.
    Rewrites,
    /// A small write whose new revision lets a compaction free the keys deleted before it.
    Unblocks,
    /// The command may add keys, values or leases.
    Adds,
}

/// The estimated memory and quota that a command needs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cost {
    /// How the command changes the amount of data.
    pub effect: Effect,
    /// The memory that the command's data takes until it is deleted.
    pub live_bytes: u64,
    /// The memory that the command leaves behind until a compaction or a garbage collection.
    pub history_bytes: u64,
    /// The bytes that count toward the quota.
    pub quota_bytes: u64,
}

impl Cost {
    /// The cost of a command that has this effect, and takes no further memory or quota.
    pub const fn of(effect: Effect) -> Cost {
        Cost { effect, live_bytes: 0, history_bytes: 0, quota_bytes: 0 }
    }

    /// The cost of creating a key in any keyspace.
    pub fn key(name_bytes: usize) -> Cost {
        Cost { live_bytes: KEY_BYTES + 2 * name_bytes as u64, ..Cost::of(Effect::Adds) }
    }

    /// The cost of overwriting a v3 key, which leaves its previous version as history.
    pub fn version() -> Cost {
        Cost { history_bytes: VERSION_BYTES, ..Cost::of(Effect::Adds) }
    }

    /// The cost of granting a v3 lease.
    pub fn lease() -> Cost {
        Cost { live_bytes: LEASE_BYTES, ..Cost::of(Effect::Adds) }
    }

    /// The cost of deleting one v3 key by its name.
    pub fn tombstone() -> Cost {
        Cost { history_bytes: SET_ASIDE_BYTES, ..Cost::of(Effect::Frees) }
    }

    /// The cost of deleting a v3 range whose two bounds total `bound_bytes`.
    pub fn range_deletion(bound_bytes: usize) -> Cost {
        Cost { history_bytes: RANGE_BYTES + 2 * bound_bytes as u64, ..Cost::of(Effect::Frees) }
    }

    /// The cost of deleting a CASPaxos key, whose name is then also listed for garbage collection.
    pub fn dead_register(name_bytes: usize) -> Cost {
        Cost { history_bytes: KEY_BYTES + name_bytes as u64, ..Cost::of(Effect::Frees) }
    }

    /// Whether the command may add keys, values or leases, so that a full member rejects it.
    pub fn adds_data(self) -> bool {
        self.effect == Effect::Adds
    }
}

/// The cost of two commands together.
impl Add for Cost {
    type Output = Cost;

    fn add(self, other: Cost) -> Cost {
        Cost {
            effect: self.effect.max(other.effect),
            live_bytes: self.live_bytes + other.live_bytes,
            history_bytes: self.history_bytes + other.history_bytes,
            quota_bytes: self.quota_bytes + other.quota_bytes,
        }
    }
}
