//! Proposing compactions on a schedule.

use config::AutoCompaction;
use mvcc::{Command, Compactor};
use tokio::time::{Instant, sleep};

use super::V3;

impl V3 {
    /// Compacts whenever that is due and this replica leads.
    #[doc(hidden)]
    pub async fn compact_automatically(self, setting: AutoCompaction) {
        let mut compactor = match setting {
            AutoCompaction::Periodic(time) => Compactor::periodic(time),
            AutoCompaction::Revision(count) => Compactor::by_revision(count),
            _ => return,
        };
        let started = Instant::now();
        loop {
            let status = self.status();
            let is_counted = matches!(setting, AutoCompaction::Revision(_));
            let due = compactor.tick(started.elapsed(), status.revision);
            if let Some(revision) =
                due.map(|it| if is_counted { status.discount_skipped(it) } else { it })
                && revision > status.compacted
                && self.replica().leader() == Some(self.member.id)
            {
                match self.execute(Command::Compact(revision)).await {
                    Ok(_) => log::info!("compacted the v3 history before revision {revision}"),
                    Err(error) => {
                        log::warn!("automatic compaction at revision {revision}: {error}")
                    }
                }
            }
            sleep(compactor.interval()).await;
        }
    }
}
