//! Keeps a connection's deletions behind its earlier writes, while its keys commit concurrently.
//!
//! A client that releases a lock has sent the writes that the lock protected before. Whether a
//! script deletes is known only once it has been evaluated, so a deletion waits in its key's queue.
//! It waits only for requests that were queued before it, which rules out a cycle.

use std::collections::BTreeMap;
use std::panic::RefUnwindSafe;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use tokio::sync::Notify;
use tokio::time::timeout_at;

use crate::kv::Key;
use crate::raft::lock;

/// The unfinished writes of one connection, except those that are known to delete.
#[derive(Default)]
pub(crate) struct WriteOrder {
    writes: Mutex<BTreeMap<u64, Key>>,
    count: AtomicU64,
    changed: Notify,
}

/// A panic ends the process.
impl RefUnwindSafe for WriteOrder {}

/// The place of one write among those of its connection.
pub(crate) struct Turn {
    order: Arc<WriteOrder>,
    number: u64,
    key: Key,
    is_deletion: AtomicBool,
}

impl WriteOrder {
    pub fn append(self: &Arc<Self>, key: &Key, is_deletion: bool) -> Arc<Turn> {
        let number = self.count.fetch_add(1, Relaxed);
        if !is_deletion {
            lock(&self.writes).insert(number, key.clone());
        }
        Arc::new(Turn {
            order: self.clone(),
            number,
            key: key.clone(),
            is_deletion: is_deletion.into(),
        })
    }
}

impl Turn {
    /// Whether the write may delete its key now. If that `is_final` and the write does not set the
    /// key again, later deletions no longer wait for it.
    pub fn may_delete(&self, is_final: bool) -> bool {
        self.is_deletion.store(true, Relaxed);
        if is_final {
            self.end();
        }
        self.is_first()
    }

    /// The key's queue keeps the order of the writes to the same key.
    fn is_first(&self) -> bool {
        lock(&self.order.writes).range(..self.number).all(|(_, key)| *key == self.key)
    }

    /// Returns at once unless the write is known to be a deletion.
    pub(super) async fn wait(&self, deadline: Instant) {
        while self.is_deletion.load(Relaxed) {
            let mut changed = pin!(self.order.changed.notified());
            changed.as_mut().enable();
            if self.is_first() || timeout_at(deadline.into(), changed).await.is_err() {
                return;
            }
        }
    }

    pub(super) fn end(&self) {
        if lock(&self.order.writes).remove(&self.number).is_some() {
            self.order.changed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_waits_only_for_earlier_writes_that_do_not_delete() {
        let order = Arc::<WriteOrder>::default();
        let append = |key: &str, is_deletion| order.append(&key.try_into().unwrap(), is_deletion);
        let [data, script, renewal] = ["data", "other lock", "lock"].map(|key| append(key, false));
        let (_deletion, release, _later) =
            (append("a", true), append("lock", true), append("b", false));
        assert!(!release.may_delete(true) && !script.may_delete(true));
        data.end();
        assert!(release.may_delete(true) && script.may_delete(true));
        drop(renewal);
    }
}
