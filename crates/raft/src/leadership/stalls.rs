//! Reports how far each member is behind its leader, and which members block commits.

use std::collections::BTreeMap;

use identity::ReplicaId;
use os::lock;
use tokio::time::Instant;

use super::check_quorum::QuorumMonitor;
use crate::transport::lag::{AppendTimes, ReplicationLag, STALL_TIME};
use crate::types::Metrics;

impl QuorumMonitor {
    /// Each member's lag, including that of this leader's disk. Empty unless this replica leads.
    pub(crate) fn replication_lags(&self) -> BTreeMap<ReplicaId, ReplicationLag> {
        self.lags(Instant::now(), &self.core.metrics())
    }

    fn lags(&self, now: Instant, metrics: &Metrics) -> BTreeMap<ReplicaId, ReplicationLag> {
        let times = lock(&self.core.quorum.append_times);
        let committed = metrics.cluster_committed.map(|id| id.index);
        let is_stalled = times.age_after(now, committed) >= STALL_TIME;
        let is_voter = |id| metrics.membership_config.voter_ids().any(|voter| voter == id);
        let lags = metrics.replication.iter().flatten().map(|(id, matched)| {
            let matched = matched.map(|id| id.index);
            let blocks_writes = is_stalled && matched <= committed && is_voter(*id);
            (*id, ReplicationLag { time: times.age_after(now, matched), blocks_writes })
        });
        lags.collect()
    }

    /// Records the log's progress, and reports when commits stall or resume. True while they stall.
    pub(crate) fn check_stall(&self, now: Instant, metrics: &Metrics, was_stalled: bool) -> bool {
        let Some(replication) = &metrics.replication else {
            *lock(&self.core.quorum.append_times) = AppendTimes::default();
            return false;
        };
        let everywhere = replication.values().map(|it| it.map(|id| id.index)).min().flatten();
        lock(&self.core.quorum.append_times).note(now, metrics.last_log_index, everywhere);
        let blocking = self.lags(now, metrics).into_iter().filter(|(_, lag)| lag.blocks_writes);
        let blocking = Vec::from_iter(blocking.map(|(id, _)| format!("replica {id}")));
        let me = self.core.id;
        match (was_stalled, blocking.is_empty()) {
            (false, false) => log::warn!(
                "replica {me}: writes have waited for {} s because they are not stored by {}; \
                 check the network and the disks there",
                STALL_TIME.as_secs(),
                blocking.join(" or ")
            ),
            (true, true) => log::info!("replica {me}: writes are committed again"),
            _ => {}
        }
        !blocking.is_empty()
    }
}
