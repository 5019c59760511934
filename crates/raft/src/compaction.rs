//! Shortens the Raft log as [`compaction`](crate::storage::compaction) decides, removes compacted
//! versions of v3 keys, and frees disk space on request.

use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use os::lock;
use tokio::time::{Instant, sleep};

use crate::core::Core;
use crate::storage::compaction::{MemberProgress, Retention};
use crate::storage::incoming::Incoming;
use crate::storage::job::Job;
use crate::types::Metrics;

/// How long a defragmentation keeps trimming the log: a few rounds of [`Compactor::compact`].
const TRIM_TIME: Duration = Duration::from_millis(400);
const POLL: Duration = Duration::from_millis(20);
/// How often an idle replica looks for versions to reclaim.
const RECLAIM_INTERVAL: Duration = Duration::from_millis(100);

/// Frees the disk space that a replica no longer needs.
pub struct Compactor {
    pub core: Arc<Core>,
    pub retention: Arc<Retention>,
    pub incoming: Arc<Incoming>,
}

impl Compactor {
    /// Makes a snapshot when one is due, and purges the entries that need not be kept.
    pub(crate) async fn compact(&self, metrics: &Metrics) {
        let contacts = self.core.contacts();
        let others = metrics.membership_config.nodes().filter(|(id, _)| **id != self.core.id);
        self.retention.note_members(others.filter_map(|(id, _)| {
            let is_silent =
                contacts.get(id).is_some_and(|it| it.silence > 2 * self.core.settings.election.max);
            let standing =
                match metrics.replication.as_ref().map(|all| all.get(id).copied().flatten()) {
                    Some(Some(matched)) => MemberProgress::Has(matched.index),
                    Some(None) => MemberProgress::Unknown,
                    // A follower may lead next, so it keeps entries for unresponsive members.
                    None => is_silent.then_some(MemberProgress::Unknown)?,
                };
            Some((*id, standing))
        }));
        if self.retention.is_snapshot_due(self.core.state.summary().applied.index()) {
            self.core.consensus.start_snapshot().await;
        }
        self.incoming.remove_abandoned().await;
        if let Some(upto) = self.retention.purge_upto() {
            self.core.consensus.start_purge(upto).await;
        }
    }

    /// Trims the Raft log and compacts the store. Compaction may go on after the deadline.
    pub(crate) fn defragment(&self, deadline: Instant) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            if self.retention.trim_until(Instant::now() + TRIM_TIME) {
                sleep(TRIM_TIME).await;
            }
            let log = self.core.state.disk().log();
            log.defragment();
            while log.is_defragmenting() && Instant::now() < deadline {
                sleep(POLL).await;
            }
        })
    }

    /// The size of the state on disk, with and without garbage. As in etcd, neither includes the
    /// Raft log.
    pub(crate) fn state_sizes(&self) -> (u64, u64) {
        let (log, log_bytes) = (self.core.state.disk().log(), lock(&self.core.log).sizes.bytes());
        let used_bytes =
            log.live_bytes().saturating_sub(log_bytes).max(self.core.state.v3_status().size_bytes);
        (log.allocated_bytes().saturating_sub(log_bytes).max(used_bytes), used_bytes.max(1))
    }

    /// Removes compacted versions step by step, using at most half of the storage thread's time.
    pub(crate) async fn reclaim(self: Arc<Self>) {
        loop {
            let (status, began) = (self.core.state.v3_status(), Instant::now());
            // Check the disk space too, because removals are writes that take space at first.
            let is_due = status.reclaimed < status.compacted
                && self.core.state.disk().has_space_for_deletes(0)
                && (!self.core.state.is_disk_full() || self.core.state.has_space_for(0));
            let has_worked = is_due && self.core.jobs.run(Job::Reclaim).await.unwrap_or(false);
            match has_worked {
                true => sleep(began.elapsed().min(RECLAIM_INTERVAL)).await,
                false => self.core.tick(RECLAIM_INTERVAL).await,
            }
        }
    }
}
