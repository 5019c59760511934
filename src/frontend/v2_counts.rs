//! Counts the v2 key operations that a node has served, for `/v2/stats/store` and `/metrics`.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use kv::v2::Action;
use prometheus::core::Collector;
use prometheus::proto::MetricFamily;
use prometheus::{IntCounterVec, Opts};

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

    /// etcd's metrics of reads and writes, which include those that failed.
    pub fn etcd_metrics(&self) -> Vec<MetricFamily> {
        let counter = |name: &str, help: &str| {
            IntCounterVec::new(Opts::new(name, help), &["action"]).expect("the names are sound")
        };
        let reads = counter("etcd_debugging_store_reads_total", "v2 reads served by this member.");
        let writes =
            counter("etcd_debugging_store_writes_total", "v2 writes served by this member.");
        for ((action, name), [failed, succeeded]) in KINDS.iter().zip(&self.0) {
            let metric = if action.is_some() { &writes } else { &reads };
            // The labels of `gets` and `sets` are singular.
            let label: &str = name.trim_end_matches('s');
            metric
                .with_label_values(&[label])
                .inc_by(failed.load(Relaxed) + succeeded.load(Relaxed));
        }
        [reads.collect(), writes.collect()].concat()
    }

    /// Each count under etcd's name.
    pub fn counts(&self) -> impl Iterator<Item = (String, u64)> {
        KINDS.iter().zip(&self.0).flat_map(|((_, name), [failed, succeeded])| {
            [("Fail", failed), ("Success", succeeded)]
                .map(|(outcome, count)| (format!("{name}{outcome}"), count.load(Relaxed)))
        })
    }
}
