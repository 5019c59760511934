//! The row in which a learner records how current its store is.
//!
//! Writes become durable in order, so no copy of the store has the row without the entries that it
//! covers. The row only informs the operator, and earlier releases ignore it.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use storage::{Disk, Durability, OpenError, Space, StoppedStore, StoreError, Writes};

const KEY: &[u8] = b"complete until";

/// A time such that the store has every write that was acknowledged before it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct CompleteUntil(pub SystemTime);

impl CompleteUntil {
    /// Reads the time from an open store.
    pub fn read(disk: &Disk) -> Option<CompleteUntil> {
        Self::decode(&disk.view().get(Space::Meta, KEY).ok()??)
    }

    /// Reads the time from the store of a stopped node.
    pub fn find(store: &StoppedStore) -> Result<Option<CompleteUntil>, OpenError> {
        let mut found = None;
        store.dump(|space, key, value| {
            if (space, key) == (Space::Meta, KEY) {
                found = Self::decode(value);
            }
        })?;
        Ok(found)
    }

    /// Records a time in whole seconds, or removes the row. It waits for a sync.
    pub fn write(disk: &Disk, time: Option<CompleteUntil>) -> Result<(), StoreError> {
        let mut writes = Writes::default();
        match time.and_then(|CompleteUntil(time)| time.duration_since(UNIX_EPOCH).ok()) {
            Some(time) => writes.put(Space::Meta, KEY, time.as_secs().to_string()),
            None => writes.remove(Space::Meta, KEY),
        }
        disk.commit(writes, Durability::Now)
    }

    fn decode(value: &[u8]) -> Option<CompleteUntil> {
        let seconds: u32 = str::from_utf8(value).ok()?.parse().ok()?;
        Some(CompleteUntil(UNIX_EPOCH + Duration::from_secs(seconds.into())))
    }
}
