//! Accounts for the memory, disk and quota used by a Raft member's data and commands.

use etcd_proto::Error;
use health::capacity::{Cost, ResourceAccount, Role, Shortage, Usage};
use mvcc::{Command, Proposal, Status};
use os::lock;

use crate::v3::{V3, v3_error};

/// The most keys looked up to cost a command. Further keys are costed as if they did not exist.
const MAX_LOOKUPS: usize = 256;

impl V3 {
    /// Records the data's current size in the node's account.
    pub fn count_data(&self) -> ResourceAccount {
        let state = self.replica().state();
        let status = self.status();
        let (_, data_bytes) = self.replica().state_sizes();
        let disk = state.disk().occupancy(data_bytes, status.history_bytes);
        let mut data_memory = state.data_memory();
        // Add a quarter, because the metrics keep another copy of each lease's ID and last renewal.
        data_memory.lease_bytes += self.leases().timers.memory_bytes() / 4 * 5;
        let now = self.context().environment.now();
        lock(&self.member.feed.quota_users).tick(now, &self.quota_account());
        self.context().count_data(data_memory, |account| {
            account.disk = disk;
            account.may_lag = true;
            account.quota = self.quota_usage(status);
            account.tombstone_quota_bytes = status.tombstone_bytes;
            account.fits_history = self.fits_history();
        })
    }

    fn quota_usage(&self, Status { size_bytes, history_bytes, .. }: Status) -> Usage {
        let (limit_bytes, live_bytes) = (self.quota_bytes(), size_bytes - history_bytes);
        Usage { limit_bytes, others_bytes: 0, live_bytes, history_bytes }
    }

    /// Checks the cost of the current client's command against the node's account.
    pub(crate) fn admit_cost(&self, command: &Command) -> Result<(), Error> {
        self.context().accountant.admit(self.cost_of(command)).map_err(v3_error)
    }

    /// A command's memory cost. An overwrite must never count as a new key, because its
    /// client would then rank among those that add the most.
    fn cost_of(&self, command: &Command) -> Cost {
        let moment = self.replica().state().pin_v3();
        let mut lookups = 0;
        command.cost(&mut |key| {
            lookups += 1;
            if lookups <= MAX_LOOKUPS { moment.lease_of(key) } else { None }
        })
    }

    /// Whether the quota rejects a proposal, given the current usage.
    pub(crate) fn exceeds_quota(&self, proposal: &Proposal) -> bool {
        let role = Role::Entry { is_heavy: false };
        self.quota_bytes().is_some()
            && self.quota_account().admit(role, proposal.cost()) == Err(Shortage::Quota)
    }

    /// An account of the quota alone, which is more current than the node's account.
    pub(crate) fn quota_account(&self) -> ResourceAccount {
        let status = self.status();
        ResourceAccount {
            quota: self.quota_usage(status),
            tombstone_quota_bytes: status.tombstone_bytes,
            fits_history: self.fits_history(),
            ..ResourceAccount::default()
        }
    }
}
