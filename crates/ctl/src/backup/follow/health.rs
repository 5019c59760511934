//! How far an archive is behind, for Prometheus.

use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

use crate::v3_data::when::Time;

/// Clones share their times.
#[derive(Clone)]
#[doc(hidden)]
pub struct ArchiveHealth {
    /// The archive has all changes up to this time.
    complete: Arc<AtomicI64>,
    full_due: Arc<AtomicI64>,
}

impl Default for ArchiveHealth {
    fn default() -> Self {
        let now = || Arc::new(AtomicI64::new(Time::now().0));
        ArchiveHealth { complete: now(), full_due: now() }
    }
}

impl ArchiveHealth {
    pub(super) fn note_complete(&self, time: Time) {
        self.complete.store(time.0, Relaxed);
    }

    pub(super) fn complete(&self) -> Time {
        Time(self.complete.load(Relaxed))
    }

    pub(super) fn note_full_due(&self, time: Time) {
        self.full_due.store(time.0, Relaxed);
    }

    /// In Prometheus's text format.
    pub fn metrics(&self) -> String {
        let gauge = |name: &str, help: &str, since: &AtomicI64| {
            let seconds = (Time::now().0 - since.load(Relaxed)).max(0) as f64 / 1000.0;
            format!("# HELP {name} {help}\n# TYPE {name} gauge\n{name} {seconds}\n")
        };
        let lag = "The time since the archive was last known to have every change.";
        let delay = "The time since the next full backup became due.";
        gauge("gryadka_archive_lag_seconds", lag, &self.complete)
            + &gauge("gryadka_archive_full_backup_delay_seconds", delay, &self.full_due)
    }
}
