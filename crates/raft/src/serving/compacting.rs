//! Shortens the Raft log as [`compaction`](crate::storage::compaction) decides, and gives space
//! back on request.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use openraft::metrics::RaftMetrics;
use tokio::time::{Instant, sleep};

use crate::replica::Replica;
use crate::storage::compaction::Standing;
use crate::support::lock::lock;
use crate::types::Types;

/// How long a request has the log trimmed: some turns of [`Replica::compact`].
const TRIM_TIME: Duration = Duration::from_millis(400);
const POLL: Duration = Duration::from_millis(20);

impl Replica {
    /// Has openraft make a snapshot when one is due, and purge what is behind it.
    pub(crate) async fn compact(&self, metrics: &RaftMetrics<Types>) {
        let contacts = self.contacts();
        let others = metrics.membership_config.nodes().filter(|(id, _)| **id != self.settings.id);
        self.retention.note_members(others.filter_map(|(id, _)| {
            let is_silent =
                contacts.get(id).is_some_and(|it| it.silence > 2 * self.settings.election.1);
            let standing =
                match metrics.replication.as_ref().map(|all| all.get(id).copied().flatten()) {
                    Some(Some(matched)) => Standing::Has(matched.index),
                    Some(None) => Standing::Unknown,
                    // This replica may be the next leader.
                    None => is_silent.then_some(Standing::Unknown)?,
                };
            Some((*id, standing))
        }));
        // An error says that the replica has stopped, which is noticed elsewhere.
        if self.retention.is_snapshot_due(self.state.summary().applied.index()) {
            // One that is being made is not begun again.
            let _ = self.raft.trigger().snapshot().await;
        }
        self.incoming.remove_abandoned().await;
        if let Some(upto) = self.retention.purge_upto() {
            let _ = self.raft.trigger().purge_log(upto).await;
        }
    }

    /// Trims the log and cleans the disk. That goes on in the background after the deadline.
    #[doc(hidden)]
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

    /// What the state takes on the disk with its garbage, and without. As in etcd, neither counts
    /// the Raft log.
    #[doc(hidden)]
    pub fn state_sizes(&self) -> (u64, u64) {
        let (log, log_bytes) = (self.state.disk().log(), lock(&self.log).sizes.bytes());
        let used_bytes =
            log.live_bytes().saturating_sub(log_bytes).max(self.state.v3_status().size_bytes);
        (log.allocated_bytes().saturating_sub(log_bytes).max(used_bytes), used_bytes.max(1))
    }
}
