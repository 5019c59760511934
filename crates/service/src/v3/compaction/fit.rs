//! The compaction mode `fit`, which discards old history only when memory, disk or quota is short.
//!
//! *History* is the old versions of etcd v3 keys. Each voter reports a *budget*: how much history
//! it has room for. The *excess* is the history that this member must discard, judged by its own
//! limits and those budgets. `keep_what_fits` runs on every member, and a voter with an excess
//! proposes a compaction. A write that would exceed the quota waits for that in `await_quota`.
//!
//! A compaction first raises `status.compacted`. Its versions are removed later, which raises
//! `status.reclaimed`. There is no history if `status.versions` does not exceed `status.keys`.
//! `is_planted!` guards a deliberate bug that only tests can enable.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::time::Duration;

use etcd_proto::Error;
use health::capacity::{Budget, Excess, Resource};
use identity::is_planted;
use mvcc::Proposal;
use tokio::time::{Instant, sleep};

use crate::v3::V3;
use crate::v3::metrics::COUNTERS;

/// How often a member checks for an excess.
pub(crate) const INTERVAL: Duration = Duration::from_millis(100);
/// How long a write waits for room in the quota.
pub(crate) const QUOTA_TIMEOUT: Duration = Duration::from_secs(2);

/// Resets `awaited_bytes` when a write stops waiting for quota. Other waiting writes set it again.
struct QuotaWait<'a>(&'a AtomicU64);

impl Drop for QuotaWait<'_> {
    fn drop(&mut self) {
        self.0.store(0, SeqCst);
    }
}

impl V3 {
    /// Whether this member discards the oldest history when room is short.
    pub fn fits_history(&self) -> bool {
        self.member.fits_history.load(Relaxed)
    }

    pub(crate) async fn keep_what_fits(&self) {
        self.member.fits_history.store(true, Relaxed);
        loop {
            sleep(INTERVAL).await;
            let budgets = self.context().accountant.take_budgets();
            if self.excess(&budgets).is_none() {
                continue;
            }
            // Catch up before trimming: another member's compaction may have ended the shortage.
            let is_voter = !self.replica().state().members().is_learner(self.member.id);
            let is_done = is_voter && self.catch_up().await.is_ok() && self.trim(&budgets).await;
            if !is_done {
                sleep(5 * INTERVAL).await;
            }
        }
    }

    /// How much history to discard, given the voters' budgets and any write awaiting the quota.
    fn excess(&self, budgets: &[Option<Budget>]) -> Option<Excess> {
        let status = self.status();
        // Report no excess while the sizes still include versions that are already compacted.
        if status.reclaimed < status.compacted || status.versions <= status.keys {
            return None;
        }
        let mut account = self.count_data();
        // Read after the usage, so a write that was just applied is not also counted as waiting.
        let awaited_bytes = self.member.awaited_bytes.load(SeqCst);
        // Make room for the waiting write, unless it would not fit even without any history.
        if account.quota.limit_bytes > Some(account.quota.live_bytes + awaited_bytes) {
            account.quota.live_bytes += awaited_bytes;
        }
        match is_planted!(FitsAlone) {
            true => account.excess(&[Some(account.present_budget().map(|it| it.or(Some(0))))]),
            false => account.excess(budgets),
        }
    }

    /// Compacts enough history to remove the excess. Returns whether it compacted.
    async fn trim(&self, budgets: &[Option<Budget>]) -> bool {
        let compacted = self.status().compacted;
        let Some(excess) = self.excess(budgets) else { return false };
        let v3 = self.clone();
        let search = move || {
            let reader = v3.reader(usize::MAX);
            // Another member may have freed the same excess meanwhile.
            if reader.compacted() == compacted { reader.revision_freeing(excess) } else { Ok(None) }
        };
        let Ok(Ok(Some(revision))) = self.context().blocking((), search).await else {
            return false;
        };
        let why = match excess.resource {
            Resource::Quota => "the quota is nearly reached",
            Resource::Memory => "memory is short",
            Resource::Disk => "disk space is short",
        };
        let is_done = self.discard_before(revision, why).await;
        COUNTERS.fitting_compactions.inc_by(is_done.into());
        is_done
    }

    /// Waits until compaction makes room in the quota. On failure it raises no NOSPACE alarm,
    /// because only an operator could clear that.
    pub(crate) async fn await_quota(&self, proposal: &Proposal) -> Result<(), Error> {
        let deadline = Instant::now() + QUOTA_TIMEOUT;
        let bytes = proposal.size_bytes() as u64;
        let awaited = QuotaWait(&self.member.awaited_bytes);
        while self.exceeds_quota(proposal) {
            let status = self.status();
            // Keys deleted at the compacted revision stay until a later revision is compacted, and
            // only a write creates that revision. Waiting would not help, so admit this write
            // beyond the quota, if all of these hold:
            // - It is a small write, and the current revision is compacted (`unblocks_compaction`).
            // - That compaction has removed all that it can.
            // - A deleted key remains. It counts as two versions: its last put and its tombstone.
            if self.replica().unblocks_compaction(proposal)
                && status.reclaimed == status.compacted
                && status.versions > status.keys + 1
            {
                break;
            }
            // No compaction can help if there is no history, or the write alone exceeds the quota.
            let is_hopeless = status.versions <= status.keys || Some(bytes) > self.quota_bytes();
            if is_hopeless || Instant::now() >= deadline {
                return Err(Error::NoSpace);
            }
            awaited.0.fetch_max(bytes, SeqCst);
            sleep(INTERVAL / 4).await;
        }
        Ok(())
    }
}
