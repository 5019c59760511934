//! Automatic compaction of the etcd v3 history (old versions of keys). Start at
//! `compact_automatically`.
//!
//! `Periodic` keeps the history of a span of time (the *retention*), and `Revision` keeps a number
//! of revisions. Every member follows the schedule, so that a new leader continues it, but only the
//! leader proposes. The mode `Fit` is in `fit.rs`. A *mark* is the stored wall-clock time of a
//! revision.

use std::time::Duration;

use config::AutoCompaction;
use etcd_proto::Error;
use etcd_proto::times::{TimesRequest, TimesResponse};
use mvcc::{Command, Compactor};
use tokio::time::{Instant, sleep};

use super::retention::{believed_start_ms, revision_at};
use crate::v3::V3;

/// How often `resume_schedule` looks for expired history from before this member's start.
const RESUME_INTERVAL: Duration = Duration::from_millis(500);

impl V3 {
    /// Runs automatic compaction in the mode that `setting` selects.
    pub async fn compact_automatically(self, setting: AutoCompaction) {
        match setting {
            AutoCompaction::Periodic(time) => {
                let schedule = self.follow_schedule(Compactor::periodic(time), setting);
                futures::future::join(self.resume_schedule(time), schedule).await;
            }
            AutoCompaction::Revision(count) => {
                self.follow_schedule(Compactor::by_revision(count), setting).await;
            }
            AutoCompaction::Fit => self.keep_what_fits().await,
            _ => {}
        }
    }

    /// The earliest time that the history covers, in milliseconds since 1970.
    pub fn history_start_ms(&self) -> Option<i64> {
        self.times_from(0, None).marks.first().map(|mark| mark.time_ms)
    }

    async fn follow_schedule(&self, mut compactor: Compactor, setting: AutoCompaction) {
        let is_counted = matches!(setting, AutoCompaction::Revision(_));
        let started = Instant::now();
        loop {
            let status = self.status();
            if let Some(due) = compactor.tick(started.elapsed(), status.revision)
                && self.leads()
            {
                // Revisions that a restore or a recovery has skipped do not count as kept.
                let revision = if is_counted { status.discount_skipped(due) } else { due };
                self.discard_before(revision, "its retention has passed").await;
            }
            sleep(compactor.interval()).await;
        }
    }

    /// Compacts history from before this member's start. The schedule knows only later revisions,
    /// so for one retention period the stored times of revisions are used instead.
    async fn resume_schedule(&self, retention: Duration) {
        let context = self.context();
        let started = Instant::now();
        while self.replica().state().is_being_replaced() {
            sleep(RESUME_INTERVAL).await;
        }
        let Some(newest) = self.times_from(i64::MAX, None).marks.pop() else { return };
        // Distrust a clock that is far ahead of the newest revision: it would expire all history.
        let start_ms = believed_start_ms(context.environment.unix_ms(), newest.time_ms, retention);
        let schedule = Compactor::periodic(retention);
        let mut pause = RESUME_INTERVAL;
        while started.elapsed() < retention {
            sleep(std::mem::replace(&mut pause, RESUME_INTERVAL)).await;
            if !self.leads() {
                continue;
            }
            // Use the slowest member's clock, so that a fast clock cannot expire history early.
            // `clocks.leads` is how far each member's clock is ahead of ours; `false` only selects
            // the format of their names.
            let lag_ms = context.clocks.leads(false).into_values().fold(0, i64::min);
            let slowest_ms = context.environment.unix_ms() + lag_ms;
            let now_ms = slowest_ms.min(start_ms + started.elapsed().as_millis() as i64);
            let kept_ms = i64::try_from(retention.as_millis()).unwrap_or(i64::MAX);
            // Subtract a second, because a revision may be that much younger than its stored time.
            let time_ms = (now_ms - 1000).saturating_sub(kept_ms);
            if let Some(revision) = revision_at(time_ms, &self.times_from(0, Some(time_ms)))
                && self.discard_before(revision, "its retention has passed").await
            {
                pause = schedule.period();
            }
        }
    }

    /// Compacts up to `revision` unless that is already done. Returns whether this call compacted.
    pub(super) async fn discard_before(&self, revision: i64, why: &str) -> bool {
        if revision <= self.status().compacted {
            return false;
        }
        let result = self.execute(Command::Compact(revision)).await;
        match &result {
            Ok(_) => log::info!("compacted the v3 history before revision {revision}: {why}"),
            // Another member or a client compacted first.
            Err(Error::Compacted) => {}
            Err(error) => log::warn!("automatic compaction at revision {revision}: {error}"),
        }
        if let Ok(_) | Err(Error::Timeout | Error::Stopped) = result {
            let outcome = if result.is_ok() { "done" } else { "unknown" };
            let target = format!("history before revision {revision}");
            crate::clients::audit::record_own("Compact", target, outcome);
        }
        result.is_ok()
    }

    fn leads(&self) -> bool {
        self.replica().leader() == Some(self.member.id)
    }

    /// Returns the stored times of revisions, or none while a snapshot replaces the state.
    fn times_from(&self, revision: i64, time_ms: Option<i64>) -> TimesResponse {
        let reader = self.replica().state().try_v3();
        reader.map_or_default(|reader| reader.times(TimesRequest { revision, time_ms }))
    }
}
