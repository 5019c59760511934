//! The sizes in Status and in etcd's metrics.
//!
//! In etcd the quota limits the total size, so alerts and tools compare the two. Here, garbage
//! (space not yet reclaimed) never causes a rejection, so it is reported only far from the quota.

use crate::v3::V3;

impl V3 {
    /// Returns etcd's `dbSize` and `dbSizeInUse`. Only the first includes garbage, and only up to a
    /// total of half the quota.
    pub fn reported_sizes(&self) -> (u64, u64) {
        let (allocated_bytes, used_bytes) = self.sizes();
        (total_bytes(allocated_bytes, used_bytes, self.quota_bytes()), used_bytes)
    }
}

fn total_bytes(allocated_bytes: u64, used_bytes: u64, quota_bytes: Option<u64>) -> u64 {
    allocated_bytes.min(quota_bytes.unwrap_or(u64::MAX) / 2).max(used_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_in_use_brings_the_total_near_the_quota() {
        for (allocated, used, total) in [(30, 10, 30), (200, 10, 50), (200, 60, 60), (200, 96, 96)]
        {
            assert_eq!(total_bytes(allocated, used, Some(100)), total);
            assert_eq!(total_bytes(allocated, used, None), allocated);
        }
    }
}
