//! How full a node's memory is. A store keeps its index there, so it is part of the store's space.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU8, AtomicU64};

/// How close a process is to its memory limit. Each stage includes the ones before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryStage {
    /// Nothing is restricted.
    #[default]
    Ample,
    /// The node warns.
    Low,
    /// The clients that add the most may not add more.
    Tight,
    /// The store counts as full.
    Full,
    /// A Raft follower stops taking entries that add data.
    Exhausted,
}

impl MemoryStage {
    /// All stages, in order.
    pub const ALL: [Self; 5] = [Self::Ample, Self::Low, Self::Tight, Self::Full, Self::Exhausted];

    /// The percentage of the limit at which it begins.
    pub fn percent(self) -> u64 {
        match self {
            Self::Ample => 0,
            Self::Low => 70,
            Self::Tight => 80,
            Self::Full => 88,
            Self::Exhausted => 93,
        }
    }

    /// The stage whose position in [`MemoryStage::ALL`] is this number, or else the last.
    pub fn from_number(number: u8) -> Self {
        Self::ALL.get(usize::from(number)).copied().unwrap_or(Self::Exhausted)
    }
}

/// The latest measurement. Without one, as in a simulation, the memory is ample.
#[derive(Default)]
pub struct MemoryGauge {
    stage: AtomicU8,
    used_bytes: AtomicU64,
    limit_bytes: AtomicU64,
}

impl MemoryGauge {
    /// Publishes a measurement.
    pub fn set(&self, stage: MemoryStage, used_bytes: u64, limit_bytes: u64) {
        self.used_bytes.store(used_bytes, Relaxed);
        self.limit_bytes.store(limit_bytes, Relaxed);
        self.stage.store(stage as u8, Relaxed);
    }

    /// The current stage.
    pub fn stage(&self) -> MemoryStage {
        MemoryStage::from_number(self.stage.load(Relaxed))
    }

    /// Whether the store counts as full.
    pub fn is_full(&self) -> bool {
        self.stage() >= MemoryStage::Full
    }

    /// The anonymous memory of the process.
    pub fn used_bytes(&self) -> u64 {
        self.used_bytes.load(Relaxed)
    }

    /// How much the process may use, if that is known.
    pub fn limit_bytes(&self) -> Option<u64> {
        Some(self.limit_bytes.load(Relaxed)).filter(|bytes| *bytes > 0)
    }

    /// The size of the largest response that the free memory holds, together with its encoding. A
    /// small one is always allowed.
    pub fn largest_response_bytes(&self) -> usize {
        let free_bytes = self.limit_bytes().unwrap_or(u64::MAX).saturating_sub(self.used_bytes());
        (free_bytes / 5 * 2).max(4 << 20).try_into().unwrap_or(usize::MAX)
    }

    /// The same for the listing of a directory, whose nodes and JSON take more space.
    pub fn largest_listing_bytes(&self) -> usize {
        (self.largest_response_bytes() / 2).clamp(4 << 20, kv::MAX_LISTING_BYTES)
    }

    /// The size for the chunks of a bulk transfer. The allocator keeps several MiB for each size of
    /// large buffer, which a node that is low on memory cannot spare.
    pub fn chunk_bytes(&self, wanted_bytes: usize) -> usize {
        if self.stage() == MemoryStage::Ample { wanted_bytes } else { wanted_bytes.min(64 << 10) }
    }

    /// The size for a cache. Under a low limit, caches must not crowd out the data.
    pub fn cache_bytes(&self, wanted_bytes: usize) -> usize {
        (self.limit_bytes().unwrap_or(u64::MAX) / 64).min(wanted_bytes as u64) as usize
    }

    /// The same for data in passing, of which there may be several copies. Those must fit between two
    /// stages, or a leader that sends a snapshot would count as full.
    pub fn buffer_bytes(&self, usual_bytes: usize) -> usize {
        (self.cache_bytes(4 * usual_bytes) / 4).max(usual_bytes.min(256 << 10))
    }
}
