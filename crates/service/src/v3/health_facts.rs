//! The facts about a Raft member's health.

use std::sync::atomic::Ordering::Relaxed;

use etcd_proto::AlarmType;
use health::{Facts, Quota};

use super::V3;

impl V3 {
    /// The health facts that are known locally. A caller that has tried a read replaces
    /// [`Facts::read_error`] with its result.
    pub fn health_facts(&self) -> Facts {
        let (replica, status, alarms) = (self.replica(), self.status(), self.alarms());
        let is_active = |kind| alarms.iter().any(|it| it.alarm() == kind);
        let read_error = if replica.doubt().is_some_and(|(_, waits_for)| waits_for.is_some()) {
            Some("its store is being repaired")
        } else if !replica.hears_leader() {
            Some("it has no leader")
        } else if replica.snapshot_progress().is_some() || replica.state().is_being_replaced() {
            Some("it is behind, and fetches a snapshot")
        } else {
            None
        };
        Facts {
            read_error: read_error.map(Into::into),
            alone: replica.is_wrongly_alone().then(|| raft::WRONGLY_ALONE.into()),
            has_corrupt_alarm: is_active(AlarmType::Corrupt),
            has_nospace_alarm: is_active(AlarmType::Nospace),
            quota: self.quota_bytes().map(|limit_bytes| Quota {
                limit_bytes,
                live_bytes: status.size_bytes - status.history_bytes,
                history_bytes: status.history_bytes,
                fits_history: self.fits_history(),
                rejected_bytes: self.member.rejected_bytes.load(Relaxed),
            }),
            falls_behind: replica.rejects_entries()
                || replica.state().disk().is_displaced()
                    && replica.leader() != Some(self.member_id()),
            is_stalled: replica.replication_lags().values().any(|lag| lag.blocks_writes),
            is_cluster_full: replica.is_cluster_full(),
            ..self.context().health_facts(Some(replica.state().disk()))
        }
    }
}
