//! Shortens the Raft log as [`compaction`](crate::storage::compaction) decides, and frees disk
//! space on request.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use os::lock;
use tokio::time::{Instant, sleep};

use crate::replica::Replica;
use crate::storage::compaction::MemberProgress;
use crate::types::Metrics;

/// How long a defragmentation keeps trimming the log: a few rounds of [`Replica::compact`].
const TRIM_TIME: Duration = Duration::from_millis(400);
const POLL: Duration = Duration::from_millis(20);

impl Replica {
    /// Makes a snapshot when one is due, and purges the entries that need not be kept.
    pub(crate) async fn compact(&self, metrics: &Metrics) {
        let contacts = self.contacts();
        let others = metrics.membership_config.nodes().filter(|(id, _)| **id != self.settings.id);
        self.retention.note_members(others.filter_map(|(id, _)| {
            let is_silent =
                contacts.get(id).is_some_and(|it| it.silence > 2 * self.settings.election.max);
            let standing =
                match metrics.replication.as_ref().map(|all| all.get(id).copied().flatten()) {
                    Some(Some(matched)) => MemberProgress::Has(matched.index),
                    Some(None) => MemberProgress::Unknown,
                    // A follower may lead next, so it keeps entries for unresponsive members.
                    None => is_silent.then_some(MemberProgress::Unknown)?,
                };
            Some((*id, standing))
        }));
        if self.retention.is_snapshot_due(self.state.summary().applied.index()) {
            self.consensus.start_snapshot().await;
        }
        self.incoming.remove_abandoned().await;
        if let Some(upto) = self.retention.purge_upto() {
            self.consensus.start_purge(upto).await;
        }
    }

    /// Trims the Raft log and compacts the store. Compaction may go on after the deadline.
    pub fn defragment(&self, deadline: Instant) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            if self.retention.trim_until(Instant::now() + TRIM_TIME) {
                sleep(TRIM_TIME).await;
            }
            let log = self.state.disk().log();
            log.defragment();
            while log.is_defragmenting() && Instant::now() < deadline {
                sleep(POLL).await;
            }
        })
    }

    /// The size of the state on disk, with and without garbage. As in etcd, neither includes the
    /// Raft log.
    pub fn state_sizes(&self) -> (u64, u64) {
        let (log, log_bytes) = (self.state.disk().log(), lock(&self.log).sizes.bytes());
        let used_bytes =
            log.live_bytes().saturating_sub(log_bytes).max(self.state.v3_status().size_bytes);
        (log.allocated_bytes().saturating_sub(log_bytes).max(used_bytes), used_bytes.max(1))
    }
}
