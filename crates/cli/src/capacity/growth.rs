//! Estimates how many bytes a set of writes adds to a member's quota, memory and disk usage.

use etcd_proto::KeyValue;
use etcd_proto::share::ShareRequest;
use health::capacity::Resource;

/// The bytes that a key version or tombstone takes on top of its key and value (quota and disk).
const STORED_OVERHEAD_BYTES: i64 = 64;
/// The memory per key, on top of two copies of its name, and (below) per additional version.
const KEY_MEMORY_BYTES: i64 = 128;
const VERSION_MEMORY_BYTES: i64 = 40;

/// A change in size, in bytes. A value that a write replaces moves from live data to history.
#[derive(Clone, Copy, Default)]
pub struct Change {
    pub live_bytes: i64,
    pub history_bytes: i64,
}

impl Change {
    fn add(&mut self, written_bytes: i64, live_bytes: i64) {
        self.live_bytes += live_bytes;
        self.history_bytes += written_bytes - live_bytes;
    }

    pub(crate) fn total_bytes(self) -> i64 {
        self.live_bytes + self.history_bytes
    }
}

#[derive(Clone, Copy, Default)]
pub struct Growth {
    stored: Change,
    memory: Change,
    /// Raw, v2 and Redis keys, which have no history and are outside the quota.
    other_bytes: i64,
    /// What the writes take of their user's share of the quota.
    pub(crate) share: ShareRequest,
}

impl Growth {
    /// Adds a write that takes a v3 key from one state to another. `None` means that it is absent.
    pub fn add(&mut self, before: Option<&KeyValue>, after: Option<&KeyValue>) {
        let Some(KeyValue { key, .. }) = after.or(before) else { return };
        let tombstone_bytes = STORED_OVERHEAD_BYTES + key.len() as i64;
        let bytes = |it: Option<&KeyValue>| it.map(|it| tombstone_bytes + it.value.len() as i64);
        let live_bytes = bytes(after).unwrap_or(0) - bytes(before).unwrap_or(0);
        self.stored.add(bytes(after).unwrap_or(tombstone_bytes), live_bytes);
        self.share.stored_bytes = self.stored.total_bytes();
        self.share.added_bytes += live_bytes.max(0);
        self.share.deleted_bytes -= if after.is_none() { live_bytes } else { 0 };
        self.share.tombstone_bytes += if before.is_none() { tombstone_bytes } else { 0 };
        let key_bytes = KEY_MEMORY_BYTES + 2 * key.len() as i64;
        match (before, after) {
            (None, _) => self.memory.add(key_bytes, key_bytes),
            (Some(_), Some(_)) => self.memory.add(VERSION_MEMORY_BYTES, 0),
            (Some(_), None) => self.memory.add(VERSION_MEMORY_BYTES, -key_bytes),
        }
    }

    /// Adds a key of another keyspace, with this many bytes in its name and value.
    pub(crate) fn add_other(&mut self, bytes: usize) {
        self.other_bytes += STORED_OVERHEAD_BYTES + bytes as i64;
    }

    /// Returns the growth of the v3 keyspace alone.
    pub(crate) fn of_v3(self) -> Growth {
        Growth { other_bytes: 0, ..self }
    }

    pub(crate) fn is_zero(self) -> bool {
        self.of(Resource::Disk).total_bytes() == 0
    }

    pub fn of(self, resource: Resource) -> Change {
        match resource {
            Resource::Quota => self.stored,
            Resource::Memory => self.memory,
            Resource::Disk => {
                Change { live_bytes: self.stored.live_bytes + self.other_bytes, ..self.stored }
            }
        }
    }
}
