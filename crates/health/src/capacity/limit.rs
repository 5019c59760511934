//! Computes how much *history* (old versions and deleted keys, which a compaction frees) fits under
//! one resource's limit. Live data plus history should stay below a *target*, which is at or below
//! the *hard limit*, at which writes are rejected. For memory, the limits depend on the `Stage`s of
//! memory pressure: `Tight`, `Full` and `Exhausted`, in rising order.
//!
//! The budget for history is what the live data leaves of the target, or half of what it leaves of
//! the hard limit if that is more. It depends on nothing that a member remembers, so a restart does
//! not change it, and `gryadkactl` can compute it from the members' status.

use serde::{Deserialize, Serialize};

use crate::capacity::stage::Stage;

/// The target for the quota. Beyond it, the users who add the most are also limited, so that others
/// can still write.
const QUOTA_TARGET_PERCENT: u64 = 85;
/// The target for memory. Compactions leave gaps in the allocator's pages, of up to a third of the
/// history. Even with those, the process must stay below `Tight`, where clients are rejected.
const MEMORY_TARGET_PERCENT: u64 = 60;
const _: () = assert!(MEMORY_TARGET_PERCENT < Stage::Tight.percent());
/// The target for the disk. The rest is left for the garbage between the store's records.
const DISK_TARGET_PERCENT: u64 = 70;
/// The most extra disk space that unpacking a snapshot needs, beyond the data and the snapshot.
const UNPACKING_BYTES: u64 = 128 << 20;

/// A resource that stored data consumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    /// The limit that an operator has put on the v3 data.
    Quota,
    /// The memory of the process.
    Memory,
    /// The file system of the store.
    Disk,
}

impl Resource {
    /// All resources, in the order that a `Budget` uses.
    pub const ALL: [Resource; 3] = [Resource::Quota, Resource::Memory, Resource::Disk];

    /// The resource's name in metrics and messages.
    pub fn name(self) -> &'static str {
        match self {
            Resource::Quota => "quota",
            Resource::Memory => "memory",
            Resource::Disk => "disk",
        }
    }
}

/// A limit on the sum of live data and history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Limit {
    /// The soft limit: history is discarded to stay below it, unless live data comes close to it.
    pub target_bytes: u64,
    /// The hard limit ("wall" in metrics): writes are rejected once the sum reaches it.
    pub hard_bytes: u64,
}

impl Limit {
    /// The bytes of history allowed with this much live data: at least half of the room below the
    /// hard limit. `None` if the live data alone reaches that limit, because discarding history
    /// could not end the shortage.
    pub fn history_budget(self, live_bytes: u64) -> Option<u64> {
        if live_bytes >= self.hard_bytes {
            return None;
        }
        let below_target = self.target_bytes.saturating_sub(live_bytes);
        Some(below_target.max((self.hard_bytes - live_bytes) / 2))
    }
}

/// The bytes of history that a compaction keeps once the budget is exceeded. This is less than the
/// budget, so that the next writes do not each need another compaction.
pub fn kept_bytes(budget_bytes: u64) -> u64 {
    budget_bytes - budget_bytes / 16
}

/// The soft and hard limits on live data plus history, given a resource's capacity.
pub fn limit_of(resource: Resource, capacity_bytes: u64, live_bytes: u64) -> Limit {
    let between = |target_percent, hard_percent| Limit {
        target_bytes: percent_of(capacity_bytes, target_percent),
        hard_bytes: percent_of(capacity_bytes, hard_percent),
    };
    let limit = match resource {
        Resource::Quota => between(QUOTA_TARGET_PERCENT, 100),
        Resource::Memory => between(MEMORY_TARGET_PERCENT, Stage::Full.percent()),
        Resource::Disk => {
            // Keep room for installing a snapshot, because a member that needs one cannot compact
            // to make room. Give that up if it would leave hardly any room for history.
            let bytes = largest_snapshot_bytes(capacity_bytes);
            if live_bytes < bytes / 8 * 7 {
                Limit { target_bytes: bytes, hard_bytes: bytes }
            } else {
                between(DISK_TARGET_PERCENT, 100)
            }
        }
    };
    assert!(limit.target_bytes <= limit.hard_bytes, "history goes before writes are rejected");
    assert!(limit.hard_bytes <= capacity_bytes, "writes are rejected before the resource ends");
    limit
}

/// The history budget that a voter enforces regardless of the others. If live data alone makes its
/// memory `Full`, the hard limit becomes `Exhausted`, where a follower stops accepting data.
pub fn own_budget(resource: Resource, capacity_bytes: u64, live_bytes: u64) -> Option<u64> {
    let hard_bytes = percent_of(capacity_bytes, Stage::Exhausted.percent());
    let following = (resource == Resource::Memory).then_some(Limit { target_bytes: 0, hard_bytes });
    let usual = limit_of(resource, capacity_bytes, live_bytes).history_budget(live_bytes);
    usual.or_else(|| following?.history_budget(live_bytes))
}

/// The largest amount that a majority of the members reaches or exceeds.
pub fn of_majority(amounts: impl Iterator<Item = Option<u64>>) -> Option<u64> {
    let mut amounts = Vec::from_iter(amounts);
    amounts.sort_unstable_by(|one, other| other.cmp(one));
    *amounts.get(amounts.len() / 2)?
}

fn percent_of(bytes: u64, percent: u64) -> u64 {
    (u128::from(bytes) * u128::from(percent) / 100) as u64
}

/// The largest data size at which a disk can also install a snapshot of that size. The disk must
/// hold the data plus 30% garbage, the packed snapshot, and unpacking space of the same size (at
/// most `UNPACKING_BYTES`).
fn largest_snapshot_bytes(disk_bytes: u64) -> u64 {
    // The disk needs 3.3 times the data, or 2.3 times plus `UNPACKING_BYTES` if that is less.
    (disk_bytes / 33 * 10).max(disk_bytes.saturating_sub(UNPACKING_BYTES) / 23 * 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_falls_with_the_live_data_and_ends_at_the_hard_limit() {
        let limit = Limit { target_bytes: 850, hard_bytes: 1000 };
        let budgets = [0, 500, 700, 870, 999, 1000].map(|live| limit.history_budget(live));
        assert_eq!(budgets, [Some(850), Some(350), Some(150), Some(65), Some(0), None]);
    }
}
