//! How much history (old versions and deleted keys) the compaction mode `fit` keeps.
//!
//! A voter has two history budgets. Its *own* budget depends only on its limits and live data. It
//! enforces that one regardless of the others, because a full member could not follow the leader.
//! Its *present* budget also subtracts what other programs use, and is enforced only as far as a
//! majority lacks room too. For the disk there is no own budget, because the disk's size may depend
//! on other programs, as on ZFS. Neither budget depends on traffic or on measured memory.

use crate::capacity::account::{ResourceAccount, Usage};
use crate::capacity::limit::{Resource, kept_bytes, limit_of, of_majority, own_budget};

/// The history bytes that fit, for each of [`Resource::ALL`]. `None` where live data fills it.
pub type Budget = [Option<u64>; 3];

/// How much of the oldest history must go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Excess {
    /// The resource that is short.
    pub resource: Resource,
    /// The number of bytes that must be freed.
    pub bytes: u64,
}

impl ResourceAccount {
    /// The history that fits beside the live data and other programs. It is reported to all voters.
    pub fn present_budget(&self) -> Budget {
        Resource::ALL.map(|resource| match self.present_limit(resource) {
            Some(limit) => limit.history_budget(self.usage(resource).live_bytes),
            None => Some(u64::MAX),
        })
    }

    /// Whether deleting all keys in one request could not be undone, because `fit` would discard
    /// their history to free this resource. A member warns before that can happen.
    pub fn endangers_undo(&self, resource: Resource) -> bool {
        let Usage { limit_bytes, others_bytes, live_bytes, .. } = self.usage(resource);
        let Some(limit_bytes) = limit_bytes.filter(|_| self.fits_history) else { return false };
        let data_memory = self.memory.data_memory;
        let (deleted_bytes, tombstone_bytes) = match resource {
            Resource::Quota => (live_bytes, self.tombstone_quota_bytes),
            Resource::Memory => (data_memory.key_bytes, data_memory.set_aside_bytes),
            Resource::Disk => (live_bytes, 0),
        };
        let left_bytes = live_bytes - deleted_bytes;
        let limit = limit_of(resource, limit_bytes.saturating_sub(others_bytes), left_bytes);
        let budget_bytes = limit.history_budget(left_bytes);
        budget_bytes.is_some_and(|bytes| deleted_bytes + tombstone_bytes > kept_bytes(bytes))
    }

    /// Whether this member needs the other voters' budgets to decide how much history to discard.
    pub fn needs_budgets(&self) -> bool {
        self.fits_history && self.excess(&[Some(self.present_budget())]) != self.excess(&[])
    }

    /// Returns how much history this voter must discard, given each voter's present budget. A voter
    /// that has not reported is assumed to have unlimited room.
    pub fn excess(&self, voters: &[Option<Budget>]) -> Option<Excess> {
        let present = self.present_budget();
        for (at, resource) in Resource::ALL.into_iter().enumerate() {
            let Usage { limit_bytes, live_bytes, history_bytes, .. } = self.usage(resource);
            let Some(limit_bytes) = limit_bytes else { continue };
            let own = own_budget(resource, limit_bytes, live_bytes)
                .filter(|_| resource != Resource::Disk);
            let reported = voters.iter().map(|it| it.map_or(Some(u64::MAX), |budget| budget[at]));
            // Never go below this member's present budget. Another voter's report may be too low,
            // because it may predate a deletion that turned live data into history.
            let shared =
                of_majority(reported).zip(present[at]).map(|(theirs, own)| theirs.max(own));
            let budget_bytes = own.into_iter().chain(shared).min();
            if let Some(budget_bytes) = budget_bytes.filter(|bytes| history_bytes > *bytes) {
                let bytes = history_bytes - kept_bytes(budget_bytes);
                assert!(history_bytes - bytes <= budget_bytes, "the remaining history fits");
                return Some(Excess { resource, bytes });
            }
        }
        None
    }
}
