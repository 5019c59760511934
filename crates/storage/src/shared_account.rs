//! `SharedAccount` shares a node's latest memory and disk usage (an `ResourceAccount`) among its
//! threads, and derives the sizes of buffers, caches and listings from it.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Mutex, MutexGuard};

use health::capacity::{ResourceAccount, Stage};

/// Listings of this size are served however full the memory is.
const MIN_LISTING_BYTES: usize = 4 << 20;

/// A node's latest memory and disk usage and limits. There are no limits until the first update.
#[derive(Default)]
pub struct SharedAccount {
    account: Mutex<ResourceAccount>,
    /// Copied from `account`, so that commits can size buffers without a lock. 0 means no limit.
    available_bytes: AtomicU64,
    is_low: AtomicBool,
}

impl SharedAccount {
    /// While a directory is listed, its nodes and its JSON take this many times its size.
    pub const LISTING_COPIES: usize = 4;

    fn lock(&self) -> MutexGuard<'_, ResourceAccount> {
        self.account.lock().expect("nothing panics while it holds the lock")
    }

    /// The memory and disk usage as of the latest update.
    pub fn account(&self) -> ResourceAccount {
        *self.lock()
    }

    /// Changes the account, recomputes its level of memory pressure, and returns it.
    pub fn update(&self, change: impl FnOnce(&mut ResourceAccount)) -> ResourceAccount {
        let mut account = self.lock();
        change(&mut account);
        account.update_stage();
        self.available_bytes.store(account.memory.available_bytes().unwrap_or(0), Relaxed);
        self.is_low.store(account.stage > Stage::Ample, Relaxed);
        *account
    }

    /// The size of the largest directory listing that fits in the memory pool.
    pub fn largest_listing_bytes(&self) -> usize {
        let pool_bytes = self.account().memory.idle_pool_bytes();
        let bytes = (pool_bytes / Self::LISTING_COPIES as u64).min(kv::MAX_LISTING_BYTES as u64);
        (bytes as usize).max(MIN_LISTING_BYTES)
    }

    /// The size for the chunks of a bulk transfer. They are small if memory is low, because the
    /// allocator keeps several MiB for each size of large buffer.
    pub fn chunk_bytes(&self, wanted_bytes: usize) -> usize {
        if self.is_low.load(Relaxed) { wanted_bytes.min(64 << 10) } else { wanted_bytes }
    }

    /// The size for a cache. Under a low limit, caches must not crowd out the data.
    pub fn cache_bytes(&self, wanted_bytes: usize) -> usize {
        match self.available_bytes.load(Relaxed) {
            0 => wanted_bytes,
            bytes => Self::cache_bytes_within(bytes, wanted_bytes),
        }
    }

    /// The size for a cache under a memory limit: `wanted_bytes`, but at most 1/64 of the limit.
    pub fn cache_bytes_within(limit_bytes: u64, wanted_bytes: usize) -> usize {
        (limit_bytes / 64).min(wanted_bytes as u64) as usize
    }

    /// The size for a transient buffer, of which there may be several copies. Together, the copies
    /// must be too small to raise memory pressure by a whole stage. Otherwise a leader would count
    /// as full while it sends a snapshot.
    pub fn buffer_bytes(&self, usual_bytes: usize) -> usize {
        (self.cache_bytes(4 * usual_bytes) / 4).max(usual_bytes.min(256 << 10))
    }
}
