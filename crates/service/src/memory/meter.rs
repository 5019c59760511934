//! Measures the memory of this process, as Linux reports it. A node does this periodically, so that
//! it can reject work before it runs out of memory. `machine.rs` parses the files in `/proc` and
//! the cgroup file system.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use health::capacity::{Measurement, Stage};
use storage::SharedAccount;

use super::machine;

/// A node's memory without data, clients and caches: threads, buffers and spare allocator pages.
const PROCESS_BYTES: u64 = 8 << 20;
/// The maximum size of each of a node's two caches. With Raft they hold the keys' records and the
/// end of the Raft log, and with CASPaxos the registers and promises.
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
    root: PathBuf,
    /// A limit that the process cannot see itself.
    declared_limit_bytes: Option<u64>,
    /// The contents of `/proc/self/cgroup`, from which the cgroup directories in `groups` derive.
    membership: String,
    groups: Vec<PathBuf>,
    /// The measurement with which the limits were read, and its time.
    limits: Option<(Measurement, Instant)>,
}

impl Meter {
    /// Creates a meter that reads the file system at `root`.
    pub fn new(root: &Path, declared_limit_bytes: Option<u64>) -> Meter {
        Meter {
            root: root.into(),
            declared_limit_bytes,
            membership: String::new(),
            groups: Vec::new(),
            limits: None,
        }
    }

    /// The `used_bytes` of the result are 0 if the system does not show them. `None` if a source
    /// that has worked before fails, as it does while the process has no free descriptor.
    pub(crate) fn measure(&mut self) -> Option<Measurement> {
        let measurement = self.read()?;
        let available_bytes = measurement.limit_bytes - measurement.others_bytes;
        if measurement.used_bytes < available_bytes / 100 * Stage::Low.percent() {
            return Some(measurement);
        }
        // Return freed memory to the system and measure again, so that the node does not look full.
        os::allocator::release_freed_memory();
        self.read()
    }

    fn read(&mut self) -> Option<Measurement> {
        let cached = self.limits.filter(|(_, read_at)| read_at.elapsed() < MAX_INTERVAL);
        if cached.is_none() {
            self.find_groups();
        }
        let Meter { root, groups, limits, .. } = self;
        let has_worked = limits.is_some_and(|(earlier, _)| earlier.used_bytes > 0);
        let (used_bytes, socket_bytes) =
            machine::used_bytes(root, groups).or((!has_worked).then_some((0, 0)))?;
        if let Some((limits, _)) = cached {
            return Some(Measurement { used_bytes, socket_bytes, ..limits });
        }
        let limit_bytes = machine::lowest_limit(root, groups, self.declared_limit_bytes)?.max(1);
        let available_bytes = machine::available_bytes(root, groups, used_bytes);
        let available_bytes = available_bytes.unwrap_or(limit_bytes).min(limit_bytes);
        let cache_bytes = SharedAccount::cache_bytes_within(available_bytes, CACHE_BYTES) as u64;
        let measurement = Measurement {
            limit_bytes,
            others_bytes: limit_bytes - available_bytes,
            base_bytes: PROCESS_BYTES + 2 * cache_bytes,
            used_bytes,
            socket_bytes,
        };
        *limits = Some((measurement, Instant::now()));
        Some(measurement)
    }

    /// Follows a move to another cgroup. The table of mounts can be long, so it is rarely read.
    fn find_groups(&mut self) {
        if let Some(membership) = machine::membership(&self.root)
            && (membership != self.membership || self.groups.is_empty())
        {
            self.groups = machine::groups(&self.root, &membership);
            self.membership = membership;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MOUNTS: (&str, &str) = ("proc/self/mountinfo", "3 2 0:2 / /cg rw - cgroup2 cgroup2 rw");

    /// Writes the files, and returns the limit, the others' use and the own use in KiB.
    fn measure(meter: &mut Meter, files: &[(&str, &str)]) -> Option<[u64; 3]> {
        for (name, text) in files {
            let path = meter.root.join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        meter.limits.iter_mut().for_each(|(_, read_at)| *read_at -= MAX_INTERVAL);
        let Measurement { limit_bytes, others_bytes, used_bytes, .. } = meter.measure()?;
        Some([limit_bytes, others_bytes, used_bytes].map(|bytes| bytes >> 10))
    }

    #[test]
    fn gvisor_is_measured_by_the_pages_that_were_touched() {
        let root = tempfile::tempdir().unwrap();
        for (status, meminfo, used_kib) in [
            ("VmRSS: 60 kB", "MemTotal: 99 kB\nAnonPages: 6 kB", 6),
            ("VmRSS: 60 kB", "MemTotal: 99 kB\nAnonPages: 80 kB", 60),
            ("VmRSS: 60 kB", "MemTotal: 99 kB", 60),
            ("VmRSS: 60 kB\nRssAnon: 9 kB", "MemTotal: 99 kB\nAnonPages: 6 kB", 9),
        ] {
            let files = [("proc/self/status", status), ("proc/meminfo", meminfo)];
            assert_eq!(
                measure(&mut Meter::new(root.path(), None), &files),
                Some([99, 0, used_kib])
            );
        }
    }

    #[test]
    fn each_source_that_a_restricted_proc_leaves_is_used() {
        let root = tempfile::tempdir().unwrap();
        let meter = &mut Meter::new(root.path(), None);
        let machine_kib = os::kernel::physical_memory_bytes().unwrap() >> 10;
        assert_eq!(measure(meter, &[]), Some([machine_kib, 0, 0]));
        let status = ("proc/self/status", "RssAnon: 1 kB");
        assert_eq!(measure(meter, &[status]), Some([machine_kib, 0, 1]));
        let groups = [MOUNTS, ("proc/self/cgroup", "0::/a"), ("cg/memory.stat", "anon 5120")];
        assert_eq!(measure(meter, &groups), Some([machine_kib, 4, 1]));
        std::fs::remove_file(root.path().join(status.0)).unwrap();
        assert_eq!(measure(meter, &[]), None, "a passing failure must not look like free memory");
    }

    #[test]
    fn a_limit_may_appear_change_and_end_and_the_process_may_move() {
        let root = tempfile::tempdir().unwrap();
        let meter = &mut Meter::new(root.path(), None);
        let machine = [("proc/meminfo", "MemTotal: 99 kB"), ("cg/b/memory.max", "7168")];
        measure(meter, &machine);
        for (file, limit_kib) in [
            (("proc/self/cgroup", "0::/a"), 99),
            (MOUNTS, 99),
            (("cg/a/memory.max", "2048"), 2),
            (("cg/a/memory.max", "4096"), 4),
            (("proc/self/cgroup", "0::/b"), 7),
            (("cg/b/memory.max", "max"), 99),
        ] {
            assert_eq!(measure(meter, &[file]), Some([limit_kib, 0, 0]), "{file:?}");
        }
    }
}
