//! Alarms, and the quota that raises one.

mod accounting;
mod reported_sizes;
mod sharing;

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{AlarmMember, AlarmRequest, AlarmType, Error};
use mvcc::{Command, Proposal};

use super::V3;

/// How often the member checks whether writes through other members have exceeded its quota.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

impl V3 {
    /// The replicated alarms that this replica has applied. A full disk is not among them.
    pub fn alarms(&self) -> Vec<AlarmMember> {
        self.replica().state().pin_v3().alarms().active.clone()
    }

    /// The limit on [`mvcc::Status::size_bytes`], if there is one.
    pub fn quota_bytes(&self) -> Option<u64> {
        self.api().quota_bytes
    }

    /// The quota, or without one, the data's allocated size plus the disk's `free_bytes`.
    pub fn size_limit(&self, free_bytes: Option<u64>) -> Option<u64> {
        self.quota_bytes().or_else(|| Some(free_bytes?.saturating_add(self.sizes().0)))
    }

    /// The data's size in bytes with and without garbage. A quota limits the latter.
    pub(crate) fn sizes(&self) -> (u64, u64) {
        let (allocated_bytes, used_bytes) = self.replica().state_sizes();
        (allocated_bytes, self.quota_bytes().map_or(used_bytes, |_| self.status().size_bytes))
    }

    /// Raises the alarm when puts through other members exceed this member's quota. A disarmed
    /// alarm is not raised again until the next put, so that an operator can free space.
    pub async fn watch_quota(self) {
        let Some(quota_bytes) = self.quota_bytes() else { return };
        let mut puts = self.status().puts;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let status = self.status();
            // Confirm after catching up: a member that replays its log passes through old sizes.
            let is_new = std::mem::replace(&mut puts, status.puts) != status.puts;
            if is_new
                && !self.fits_history()
                && status.size_bytes > quota_bytes
                && self.catch_up().await.is_ok()
                && self.status().size_bytes > quota_bytes
            {
                self.report_quota().await;
            }
        }
    }

    /// Records whether the latest write that needs room in the quota was admitted.
    pub(super) fn note_admission(&self, proposal: &Proposal, is_admitted: bool) {
        let rejected_bytes = &self.member.rejected_bytes;
        if !is_admitted {
            rejected_bytes.store(proposal.cost().quota_bytes, Relaxed);
        } else if rejected_bytes.load(Relaxed) > 0 && proposal.cost().quota_bytes > 0 {
            rejected_bytes.store(0, Relaxed);
        }
    }

    /// Raises this member's NOSPACE alarm, and returns the error for the write that did not fit.
    pub(super) async fn report_quota(&self) -> Error {
        match self.raise_alarm(AlarmType::Nospace).await {
            Ok(true) => log::warn!(
                "the v3 data has reached its quota; compact, defragment and disarm the NOSPACE \
                 alarm to allow writes again; a compaction ends undo for the history that it \
                 discards, and the auto-compaction mode `fit` keeps as much as fits"
            ),
            Ok(false) => {}
            Err(error) => log::debug!("the NOSPACE alarm was not raised: {error}"),
        }
        Error::NoSpace
    }

    /// Raises an alarm of this member. Returns whether it is new.
    pub async fn raise_alarm(&self, kind: AlarmType) -> Result<bool, Error> {
        let (member_id, alarm) = (self.member.id, kind.into());
        if self.alarms().contains(&AlarmMember { member_id, alarm }) {
            return Ok(false);
        }
        let request = AlarmRequest { action: AlarmAction::Activate.into(), member_id, alarm };
        let proposal = self.as_member().signed(&Proposal::new(&Command::Alarm(request))?);
        Ok(self.submit(proposal, None).await?.0.succeeded())
    }
}
