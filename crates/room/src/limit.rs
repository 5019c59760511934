//! How much history fits under one limit.

/// A limit on the sum of live data and history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit {
    /// The sum stays below this, unless the live data comes close to it.
    pub target_bytes: u64,
    /// Writes are rejected from this sum on.
    pub wall_bytes: u64,
}

impl Limit {
    /// How much history may stay beside this much live data. It may always take half of what the
    /// live data leaves. `None` if the live data alone is at the wall, because discarding history
    /// could not end that shortage.
    pub fn history_budget(self, live_bytes: u64) -> Option<u64> {
        if live_bytes >= self.wall_bytes {
            return None;
        }
        let below_target = self.target_bytes.saturating_sub(live_bytes);
        Some(below_target.max((self.wall_bytes - live_bytes) / 2))
    }
}

/// What a compaction keeps of a history that has exceeded its budget. The difference is room for
/// the next writes, which would otherwise each need a compaction.
pub fn kept_bytes(budget_bytes: u64) -> u64 {
    budget_bytes - budget_bytes / 16
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_falls_with_the_live_data_and_ends_at_the_wall() {
        let limit = Limit { target_bytes: 850, wall_bytes: 1000 };
        let budgets = [0, 500, 700, 870, 999, 1000].map(|live| limit.history_budget(live));
        assert_eq!(budgets, [Some(850), Some(350), Some(150), Some(65), Some(0), None]);
    }
}
