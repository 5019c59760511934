//! The mode of automatic compaction that keeps as much history as fits.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use etcd_proto::Error;
use mvcc::Proposal;
use tokio::time::{Instant, sleep};

use super::V3;
use super::retention::{Fill, Fitter, History, bytes_with_snapshot};
use crate::headroom::disk_room_bytes;

const INTERVAL: Duration = Duration::from_millis(100);
/// How long a write waits for a compaction to make room in the quota.
const QUOTA_PATIENCE: Duration = Duration::from_secs(2);

impl V3 {
    /// Whether this member discards the oldest history when room is short.
    #[doc(hidden)]
    pub fn fits_history(&self) -> bool {
        self.member.fits_history.load(Relaxed)
    }

    /// Every voter acts on its own shortage, because it cannot follow the leader once it is full.
    pub(super) async fn keep_what_fits(&self) {
        self.member.fits_history.store(true, Relaxed);
        let started = Instant::now();
        let mut fitter = Fitter::default();
        loop {
            sleep(INTERVAL).await;
            let status = self.status();
            let history = History {
                revision: status.revision,
                compacted: status.compacted,
                is_reclaiming: status.reclaimed < status.compacted,
                old_versions: status.versions.saturating_sub(status.keys),
                keys: status.keys,
            };
            let Some(step) = fitter.tick(started.elapsed(), history, self.fill()) else { continue };
            // A member that lags may not have seen the compaction that ended the shortage.
            let is_done = !self.replica().state().members().is_learner(self.member.id)
                && self.catch_up().await.is_ok()
                && self.status().compacted == history.compacted
                && self.discard_before(step.revision, step.why).await;
            if !is_done {
                sleep(5 * INTERVAL).await;
            }
        }
    }

    /// Waits for room instead of raising the alarm, which only an operator could clear.
    pub(super) async fn await_quota(&self, proposal: &Proposal) -> Result<(), Error> {
        let deadline = Instant::now() + QUOTA_PATIENCE;
        let bytes = proposal.size_bytes() as u64;
        while self.exceeds_quota(proposal) {
            let status = self.status();
            // Each deleted key that a compaction has kept counts as two versions.
            if self.replica().unblocks_compaction(proposal)
                && status.reclaimed == status.compacted
                && status.versions > status.keys + 1
            {
                break;
            }
            let is_hopeless = status.versions <= status.keys || Some(bytes) > self.quota_bytes();
            if is_hopeless || Instant::now() >= deadline {
                return Err(Error::NoSpace);
            }
            self.member.awaited_bytes.fetch_max(bytes, Relaxed);
            sleep(INTERVAL / 4).await;
        }
        Ok(())
    }

    fn fill(&self) -> Fill {
        let permille =
            |bytes: u64, limit: Option<u64>| limit.map_or(0, |limit| bytes * 1000 / limit.max(1));
        let disk = self.replica().state().disk();
        let held_bytes =
            disk.memory().used_bytes().saturating_sub(self.context().memory().used_bytes());
        let disk_bytes =
            disk_room_bytes(disk).map(|room| room.saturating_add(disk.log().allocated_bytes()));
        let wanted_bytes = self.status().size_bytes + self.member.awaited_bytes.swap(0, Relaxed);
        Fill {
            memory: permille(held_bytes, disk.memory().limit_bytes()),
            memory_stage: disk.memory().stage(),
            disk: permille(disk.size_bytes(), disk_bytes),
            disk_with_snapshot: permille(bytes_with_snapshot(disk.size_bytes()), disk_bytes),
            is_disk_full: disk.is_full(),
            quota: permille(wanted_bytes, self.quota_bytes()),
        }
    }
}
