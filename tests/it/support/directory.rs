//! Where tests keep their data.
//!
//! A real fsync proves nothing to a test, because SIGKILL keeps the page cache, but on a shared
//! disk it can take longer than a request may.

use rustix::fs::{StatVfsMountFlags, statvfs};
use tempfile::TempDir;

const MEMORY: &str = "/dev/shm";
/// Room for all tests that run at once. Containers often offer only 64 MiB.
const MIN_FREE_BYTES: u64 = 2 << 30;
/// The modules that are about disks.
const ON_DISK: [&str; 2] = ["disks::", "damage::"];

/// A temporary directory, in memory if there is room. Campaigns measure a real disk.
pub fn directory() -> TempDir {
    let test = std::thread::current();
    let wants_disk = std::env::var_os("CAMPAIGN").is_some()
        || ON_DISK.iter().any(|module| test.name().is_some_and(|name| name.contains(module)));
    if wants_disk { on_disk() } else { memory_directory() }
}

/// A temporary directory, in memory if there is room, whatever the test is about.
pub fn memory_directory() -> TempDir {
    let is_usable = statvfs(MEMORY).is_ok_and(|memory| {
        memory.f_bavail * memory.f_frsize >= MIN_FREE_BYTES
            && !memory.f_flag.contains(StatVfsMountFlags::NOEXEC)
    });
    is_usable.then(|| tempfile::tempdir_in(MEMORY).ok()).flatten().unwrap_or_else(on_disk)
}

fn on_disk() -> TempDir {
    tempfile::tempdir().expect("a temporary directory")
}
