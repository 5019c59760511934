//! How far a continuous backup (archive) lags behind its cluster, as Prometheus metrics.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicI64};
use std::time::{Duration, Instant};

use crate::keyspace::v3::when::Time;

/// The lag of an archive and of its next full backup. Clones share the values. Times are stored as
/// milliseconds since `origin`, so that jumps of the wall clock do not move them.
#[derive(Clone)]
pub struct ArchiveHealth {
    origin: Instant,
    /// The archive has all changes up to this time.
    complete: Arc<AtomicI64>,
    full_due: Arc<AtomicI64>,
    has_only_fulls: Arc<AtomicBool>,
}

impl Default for ArchiveHealth {
    fn default() -> Self {
        ArchiveHealth {
            origin: Instant::now(),
            complete: Arc::default(),
            full_due: Arc::default(),
            has_only_fulls: Arc::default(),
        }
    }
}

impl ArchiveHealth {
    fn now_ms(&self) -> i64 {
        self.origin.elapsed().as_millis() as i64
    }

    pub(super) fn note_complete(&self, time: Time, now: Time) {
        self.complete.store(self.now_ms() + (time.0 - now.0), Relaxed);
    }

    pub(super) fn complete(&self, now: Time) -> Time {
        Time(now.0 + (self.complete.load(Relaxed) - self.now_ms()))
    }

    pub(super) fn note_full_due(&self, time: Time, now: Time) {
        self.full_due.store(self.now_ms() + (time.0 - now.0), Relaxed);
    }

    pub(super) fn note_only_fulls(&self, has_only_fulls: bool) {
        self.has_only_fulls.store(has_only_fulls, Relaxed);
    }

    pub(super) fn until_full(&self) -> Duration {
        Duration::from_millis((self.full_due.load(Relaxed) - self.now_ms()).max(0) as u64)
    }

    /// Returns the metrics in Prometheus's text format.
    pub fn metrics(&self) -> String {
        let gauge = |name: &str, help: &str, value: f64| {
            format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name} {value}\n")
        };
        let since = |time: &AtomicI64| (self.now_ms() - time.load(Relaxed)).max(0) as f64 / 1000.0;
        let lag = "The time since the archive was last known to have every change.";
        let delay = "The time since the next full backup became due.";
        let only = "1 if the cluster has no changes to follow, as on CASPaxos.";
        let has_only_fulls = f64::from(self.has_only_fulls.load(Relaxed));
        gauge("gryadka_archive_lag_seconds", lag, since(&self.complete))
            + &gauge("gryadka_archive_full_backup_delay_seconds", delay, since(&self.full_due))
            + &gauge("gryadka_archive_only_full_backups", only, has_only_fulls)
    }
}
