//! Measures the memory of this process, as Linux reports it.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use disk::Ledger;
use room::{Measurement, Stage};

use super::machine;

/// A node's memory without data, clients and caches: threads, buffers and spare allocator pages.
const PROCESS_BYTES: u64 = 8 << 20;
/// The maximum size of each of a node's two caches. One holds records or registers, and the other
/// the Raft log or promises.
const CACHE_BYTES: usize = 32 << 20;
/// The assumed fastest growth of memory use. Measurements are frequent enough to keep up with it.
const FASTEST_BYTES_PER_MS: u64 = 1 << 20;
const MIN_INTERVAL: Duration = Duration::from_millis(20);
pub(crate) const MAX_INTERVAL: Duration = Duration::from_secs(1);

/// The time from this measurement to the next.
pub fn interval(measurement: &Measurement) -> Duration {
    let Measurement { limit_bytes, others_bytes, used_bytes, .. } = *measurement;
    if limit_bytes == 0 {
        return MAX_INTERVAL;
    }
    let room_bytes = limit_bytes.saturating_sub(others_bytes + used_bytes);
    Duration::from_millis(room_bytes / FASTEST_BYTES_PER_MS).clamp(MIN_INTERVAL, MAX_INTERVAL)
}

/// Measures memory. It caches the limits for [`MAX_INTERVAL`], as they take several files to read.
pub struct Meter {
    groups: Vec<PathBuf>,
    /// The measurement with which the limits were read, and its time.
    limits: Option<(Measurement, Instant)>,
}

impl Meter {
    pub fn new() -> Meter {
        Meter { groups: machine::groups(Path::new("/")), limits: None }
    }

    pub fn measure(&mut self) -> Option<Measurement> {
        let measurement = self.read()?;
        let available_bytes = measurement.limit_bytes - measurement.others_bytes;
        if measurement.used_bytes < available_bytes / 100 * Stage::Low.percent() {
            return Some(measurement);
        }
        // Return freed memory to the system and measure again, so that the node does not look full.
        system::release_freed_memory();
        self.read()
    }

    fn read(&mut self) -> Option<Measurement> {
        let root = Path::new("/");
        let (used_bytes, socket_bytes) = machine::used_bytes(root, &self.groups)?;
        if let Some((limits, read_at)) = self.limits
            && read_at.elapsed() < MAX_INTERVAL
        {
            return Some(Measurement { used_bytes, socket_bytes, ..limits });
        }
        let limit_bytes = machine::lowest_limit(root, &self.groups)?.max(1);
        let available_bytes =
            machine::available_bytes(root, &self.groups, used_bytes)?.min(limit_bytes);
        let cache_bytes = Ledger::cache_bytes_within(available_bytes, CACHE_BYTES) as u64;
        let measurement = Measurement {
            limit_bytes,
            others_bytes: limit_bytes - available_bytes,
            base_bytes: PROCESS_BYTES + 2 * cache_bytes,
            used_bytes,
            socket_bytes,
        };
        self.limits = Some((measurement, Instant::now()));
        Some(measurement)
    }
}
