//! The mode of automatic compaction that keeps as much history as fits.

use std::cell::Cell;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use etcd_proto::{Error, PutRequest, RangeRequest};
use mvcc::{Command, Proposal, Reader};
use tokio::time::{Instant, sleep};

use super::V3;
use super::retention::{Fill, Fitter, History, bytes_with_snapshot};
use crate::headroom::{census, disk_room_bytes};

const INTERVAL: Duration = Duration::from_millis(100);
/// How long a write waits for a compaction to make room in the quota.
const QUOTA_PATIENCE: Duration = Duration::from_secs(2);
/// While this much of the memory is in use, an overwrite does not count against its client, because
/// compaction takes its memory back. Below, that is not worth a lookup. Above, compaction is not
/// keeping up, and the busiest writers must wait before the memory is full for everybody.
const FREE_OVERWRITES_PERCENT: Range<u64> = 50..86;
/// The lookups run on an event loop. Any further puts of a transaction count as new keys.
const MAX_LOOKUPS: usize = 256;

/// Whether a put adds only a version. Attaching a key to its first lease also copies its name.
fn is_overwrite(reader: &Reader, put: &PutRequest) -> bool {
    let range = RangeRequest { key: put.key.clone(), keys_only: true, ..RangeRequest::default() };
    let found = reader.range(&range).unwrap_or_default();
    found.kvs.first().is_some_and(|old| old.lease != 0 || put.lease == 0)
}

impl V3 {
    /// Whether this member discards the oldest history when room is short.
    #[doc(hidden)]
    pub fn fits_history(&self) -> bool {
        self.member.fits_history.load(Relaxed)
    }

    /// Roughly how much memory a command takes for good.
    pub(super) fn growth_bytes(&self, command: &Command) -> u64 {
        let gauge = &self.context().headroom.gauge;
        let is_lenient =
            |limit: u64| FREE_OVERWRITES_PERCENT.contains(&(gauge.used_bytes() * 100 / limit));
        if self.fits_history()
            && gauge.limit_bytes().is_some_and(is_lenient)
            && let Ok(reader) = self.replica().state().try_v3()
        {
            let lookups = Cell::new(0);
            return census::of_v3(command, &|put| {
                lookups.replace(lookups.get() + 1) < MAX_LOOKUPS && is_overwrite(&reader, put)
            });
        }
        census::of_v3(command, &|_| false)
    }

    /// Every voter acts on its own shortage, because it cannot follow the leader once it is full.
    pub(super) async fn keep_what_fits(&self) {
        self.member.fits_history.store(true, Relaxed);
        let started = Instant::now();
        let mut fitter = Fitter::default();
        loop {
            sleep(INTERVAL).await;
            let status = self.status();
            let (_, state_bytes) = self.replica().state_sizes();
            let history = History {
                revision: status.revision,
                compacted: status.compacted,
                is_reclaiming: status.reclaimed < status.compacted,
                old_versions: status.versions.saturating_sub(status.keys),
                keys: status.keys,
                old_bytes: status.history_bytes,
                size_bytes: status.size_bytes.max(state_bytes),
            };
            let Some(step) = fitter.tick(started.elapsed(), history, self.fill(state_bytes)) else {
                continue;
            };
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

    fn fill(&self, state_bytes: u64) -> Fill {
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
            disk_with_snapshot: permille(bytes_with_snapshot(state_bytes), disk_bytes),
            raft_log: permille(disk.size_bytes().saturating_sub(state_bytes), disk_bytes),
            is_disk_full: disk.is_full(),
            quota: permille(wanted_bytes, self.quota_bytes()),
        }
    }
}
