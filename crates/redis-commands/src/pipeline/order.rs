//! Orders a connection's deletions after its earlier writes, while its keys commit concurrently.
//!
//! A client sends the writes that a lock protects before it deletes the lock's key, so the deletion
//! must not overtake them. Whether a script deletes is known only after evaluation, so a deletion
//! waits in its key's queue. It waits only for earlier requests, which rules out a deadlock.
//!
//! This applies to Redis connections with the setting `redis_order` at `key`. Each write gets a
//! `Turn` when it starts, and whoever commits the write calls `Turn::wait` and `Turn::end`.
//! With either setting, `WriteOrder` also remembers the latest write with an unknown outcome, which
//! may yet take effect. `rules.rs` cancels releases of locks after such a write.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Poll, Waker};

use kv::{Key, RequestError};

/// The writes of one connection, by their sequence numbers in its pipeline.
#[derive(Default)]
pub(super) struct WriteOrder {
    unfinished: Mutex<Unfinished>,
    /// The number of the latest write with an unknown outcome, or 0. Set before that write ends.
    latest_unknown: AtomicU64,
}

#[derive(Default)]
struct Unfinished {
    /// The unfinished writes, except those known to delete their key.
    writes: BTreeMap<u64, Key>,
    /// The deletions that are waiting for earlier writes.
    waiting: BTreeMap<u64, Waker>,
}

/// The position of one write in its connection's write order.
pub struct Turn {
    order: Arc<WriteOrder>,
    number: u64,
    key: Key,
    is_deletion: AtomicBool,
}

impl WriteOrder {
    pub fn append(self: &Arc<Self>, number: u64, key: &Key, is_deletion: bool) -> Arc<Turn> {
        if !is_deletion {
            self.lock().writes.insert(number, key.clone());
        }
        let is_deletion = is_deletion.into();
        Arc::new(Turn { order: self.clone(), number, key: key.clone(), is_deletion })
    }

    pub fn note_outcome(&self, number: u64, rejection: Option<&RequestError>) {
        if rejection.is_some_and(RequestError::may_take_effect) {
            self.latest_unknown.fetch_max(number, SeqCst);
        }
    }

    pub fn latest_unknown(&self) -> u64 {
        self.latest_unknown.load(SeqCst)
    }

    fn lock(&self) -> MutexGuard<'_, Unfinished> {
        self.unfinished.lock().expect("a panic ends the process")
    }
}

impl Turn {
    /// Marks the write as a deletion. If `is_final`, the write does not set the key again, so
    /// later deletions stop waiting for it.
    pub(super) fn note_deletion(&self, is_final: bool) {
        self.is_deletion.store(true, SeqCst);
        if is_final {
            self.end(None);
        }
    }

    pub(super) fn is_first(&self) -> bool {
        self.is_first_of(&self.order.lock())
    }

    /// Whether all earlier writes to other keys have ended. The key's own queue orders the rest.
    fn is_first_of(&self, unfinished: &Unfinished) -> bool {
        unfinished.writes.range(..self.number).all(|(_, key)| *key == self.key)
    }

    /// Waits for the earlier writes if this write is known to be a deletion.
    pub fn wait(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            if !self.is_deletion.load(SeqCst) {
                return Poll::Ready(());
            }
            let mut unfinished = self.order.lock();
            if self.is_first_of(&unfinished) {
                return Poll::Ready(());
            }
            unfinished.waiting.insert(self.number, context.waker().clone());
            Poll::Pending
        })
    }

    /// Marks the write as ended, with its error if any. This is idempotent.
    pub fn end(&self, rejection: Option<&RequestError>) {
        self.order.note_outcome(self.number, rejection);
        let mut unfinished = self.order.lock();
        if unfinished.writes.remove(&self.number).is_some() {
            let later = unfinished.waiting.split_off(&self.number);
            drop(unfinished);
            later.into_values().for_each(Waker::wake);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deletion_waits_only_for_earlier_writes_that_do_not_delete() {
        let order = Arc::<WriteOrder>::default();
        let append = |number, key: &str, is_deletion| {
            order.append(number, &key.try_into().unwrap(), is_deletion)
        };
        let data = append(1, "data", false);
        let script = append(2, "other lock", false);
        let _renewal = append(3, "lock", false);
        let _deletion = append(4, "a", true);
        let release = append(5, "lock", true);
        let _later = append(6, "b", false);
        script.note_deletion(true);
        assert!(!release.is_first() && !script.is_first());
        data.end(None);
        assert!(release.is_first() && script.is_first());
    }
}
