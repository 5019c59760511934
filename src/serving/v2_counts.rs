//! Counts the v2 key operations that a node has served, for `/v2/stats/store`.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use crate::kv::v2::Action;

/// etcd's name for each kind of operation. Reads have no action.
const KINDS: [(Option<Action>, &str); 7] = [
    (None, "gets"),
    (Some(Action::Set), "sets"),
    (Some(Action::Create), "create"),
    (Some(Action::Update), "update"),
    (Some(Action::CompareAndSwap), "compareAndSwap"),
    (Some(Action::Delete), "delete"),
    (Some(Action::CompareAndDelete), "compareAndDelete"),
];

/// Failures and successes of each kind.
#[derive(Default)]
pub(crate) struct Operations([[AtomicU64; 2]; KINDS.len()]);

impl Operations {
    pub fn count(&self, action: Option<Action>, is_success: bool) {
        if let Some(kind) = KINDS.iter().position(|(kind, _)| *kind == action) {
            self.0[kind][usize::from(is_success)].fetch_add(1, Relaxed);
        }
    }

    /// Each count under etcd's name.
    pub fn counts(&self) -> impl Iterator<Item = (String, u64)> {
        KINDS.iter().zip(&self.0).flat_map(|((_, name), [failed, succeeded])| {
            [("Fail", failed), ("Success", succeeded)]
                .map(|(outcome, count)| (format!("{name}{outcome}"), count.load(Relaxed)))
        })
    }
}
