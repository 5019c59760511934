//! How much memory this process uses and may use, according to Linux. Sandboxes hide parts of that:
//! gVisor has no `RssAnon`, and a `/proc` that is mounted with `subset=pid` has no `meminfo`.
//!
//! `meter.rs` calls these functions periodically. The operator sets the *declared* limit with
//! `GRYADKA_MEMORY_LIMIT_BYTES`, for a limit that the process cannot see.

use std::fs::read_to_string;
use std::path::{Path, PathBuf};

/// Returns the lowest of the physical memory, the declared limit, and the limits of the process's
/// cgroup and its ancestors. `root` is the file system's root, and `groups` is from [`groups`].
pub fn lowest_limit(root: &Path, groups: &[PathBuf], declared: Option<u64>) -> Option<u64> {
    let physical =
        kib_field(&meminfo(root), "MemTotal:").or_else(os::kernel::physical_memory_bytes);
    let of_groups = groups.iter().filter_map(|directory| group_limit(directory));
    let visible = of_groups.chain(physical).min();
    // Use the declared limit only if no cgroup limit applies: that one can be raised at runtime.
    let declared = declared.filter(|_| visible == physical);
    visible.into_iter().chain(declared).min()
}

/// Returns this process's unreclaimable memory, and the part of it in socket buffers. The former is
/// its anonymous memory, in RAM or in swap, plus the `kernel_bytes` of its cgroup. Those are left
/// out if other processes hold most of that cgroup's memory.
pub fn used_bytes(root: &Path, groups: &[PathBuf]) -> Option<(u64, u64)> {
    let status = read_to_string(root.join("proc/self/status")).ok()?;
    // gVisor's `VmRSS` includes the program's file and pages that were never touched, 60 MiB on an
    // empty member. Its `AnonPages` is exact, but covers all processes of the sandbox.
    let anonymous_bytes = kib_field(&status, "RssAnon:").or_else(|| {
        let in_sandbox = kib_field(&meminfo(root), "AnonPages:").filter(|bytes| *bytes > 0);
        Some(kib_field(&status, "VmRSS:")?.min(in_sandbox.unwrap_or(u64::MAX)))
    })?;
    let own_bytes = anonymous_bytes + kib_field(&status, "VmSwap:").unwrap_or(0);
    let stat = groups.first().and_then(|own| read_to_string(own.join("memory.stat")).ok());
    let stat = stat.filter(|stat| field(stat, "anon ") < Some(2 * own_bytes)).unwrap_or_default();
    Some((own_bytes + kernel_bytes(&stat), field(&stat, "sock ").unwrap_or(0)))
}

/// The bytes that cgroup v2 charges to a cgroup for socket buffers and kernel structures.
fn kernel_bytes(stat: &str) -> u64 {
    let names = ["sock ", "slab_unreclaimable ", "kernel_stack ", "pagetables "];
    names.into_iter().filter_map(|name| field(stat, name)).sum()
}

/// The memory that other processes leave to this process, including its own `used_bytes`.
/// `None` if nothing is known about them.
pub fn available_bytes(root: &Path, groups: &[PathBuf], used_bytes: u64) -> Option<u64> {
    let machine = meminfo(root);
    let bytes = |name| kib_field(&machine, name);
    // Without `meminfo`, only the cgroups show what other processes hold of the machine.
    let physical = machine.is_empty().then(os::kernel::physical_memory_bytes).flatten();
    let more_bytes =
        used_bytes + bytes("SwapFree:").unwrap_or(0) + zfs_cache_bytes(root).unwrap_or(0);
    let reachable = bytes("MemAvailable:").map(|free| free.saturating_add(more_bytes));
    let in_groups = groups.iter().filter_map(|directory| {
        let limit = group_limit(directory).into_iter().chain(physical).min()?;
        let stat = read_to_string(directory.join("memory.stat")).unwrap_or_default();
        let either = |v1, v2| field(&stat, v1).or_else(|| field(&stat, v2)).unwrap_or(0);
        let all =
            either("total_rss ", "anon ") + either("total_shmem ", "shmem ") + kernel_bytes(&stat);
        // Measure again, so that what this process allocated meanwhile is not counted as others'.
        let own_bytes = used_bytes.max(self::used_bytes(root, groups).unwrap_or_default().0);
        Some(limit.saturating_sub(all.saturating_sub(own_bytes)))
    });
    in_groups.chain(bytes("MemTotal:")).chain(reachable).min()
}

/// The bytes of its cache that ZFS releases when memory is short. `MemAvailable` omits them.
fn zfs_cache_bytes(root: &Path) -> Option<u64> {
    let statistics = read_to_string(root.join("proc/spl/kstat/zfs/arcstats")).ok()?;
    // Each line has a name, a type and a value.
    let value = |name: &str| -> Option<u64> {
        let line = statistics.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().nth(1)?.parse().ok()
    };
    Some(value("size ")?.saturating_sub(value("c_min ")?))
}

/// The names of this process's cgroups, which change when it is moved.
pub fn membership(root: &Path) -> Option<String> {
    read_to_string(root.join("proc/self/cgroup")).ok()
}

/// The directories of all cgroups that can limit the memory of a process with this [`membership`].
pub fn groups(root: &Path, membership: &str) -> Vec<PathBuf> {
    let mounts = read_to_string(root.join("proc/self/mountinfo")).unwrap_or_default();
    let groups = mounts.lines().filter_map(|mount| group_directories(root, mount, membership));
    groups.flatten().collect()
}

/// The directories of the process's group and its visible ancestors, if this line of `mountinfo`
/// is a hierarchy that can limit memory. See proc_pid_mountinfo(5) and cgroups(7).
fn group_directories(root: &Path, mount: &str, groups: &str) -> Option<Vec<PathBuf>> {
    let has_memory = |list: &str| list.split(',').any(|name| name == "memory");
    let (place, file_system) = mount.split_once(" - ")?;
    let is_v2 = match file_system.split(' ').collect::<Vec<_>>()[..] {
        ["cgroup2", ..] => true,
        ["cgroup", _, options] if has_memory(options) => false,
        _ => return None,
    };
    let group = groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        (if is_v2 { controllers.is_empty() } else { has_memory(controllers) }).then_some(path)
    })?;
    let mut paths = place.split(' ').skip(3).map(unescape);
    let (mounted_group, mount_point) = (paths.next()?, paths.next()?);
    // A container may see only its own part of the hierarchy.
    let below = Path::new(group).strip_prefix(mounted_group).ok()?;
    let top = root.join(mount_point.trim_start_matches('/'));
    Some(below.ancestors().map(|ancestor| top.join(ancestor)).collect())
}

fn unescape(path: &str) -> String {
    path.replace("\\040", " ").replace("\\134", "\\")
}

/// A cgroup's memory limit. Without one, cgroup v2 reports `max` and v1 a huge number.
fn group_limit(directory: &Path) -> Option<u64> {
    let read = |name| read_to_string(directory.join(name)).unwrap_or_default();
    let own = ["memory.max", "memory.high", "memory.limit_in_bytes"].map(read);
    // On v1 this includes the ancestors that are not visible.
    let inherited = field(&read("memory.stat"), "hierarchical_memory_limit ");
    own.iter().filter_map(|text| text.trim().parse().ok()).chain(inherited).min()
}

fn meminfo(root: &Path) -> String {
    read_to_string(root.join("proc/meminfo")).unwrap_or_default()
}

/// Like `field`, but converts the number from KiB to bytes.
fn kib_field(text: &str, name: &str) -> Option<u64> {
    field(text, name).map(|kib| kib.saturating_mul(1024))
}

/// The number on the line that starts with `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str = "30 23 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1: &str = "31 23 0:27 / /cpu rw - cgroup cgroup rw,cpu\n\
                      32 23 0:28 /pods/a\\134x2db /cg rw - cgroup cgroup rw,memory";

    fn limit(mounts: &str, groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        let root = tempfile::tempdir().unwrap();
        let proc = [
            ("proc/self/mountinfo", mounts),
            ("proc/meminfo", "MemTotal:       8 kB\nMemFree:        1 kB\n"),
        ];
        for (name, text) in proc.iter().chain(files) {
            let path = root.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        lowest_limit(root.path(), &super::groups(root.path(), groups), None)
    }

    #[test]
    fn the_lowest_limit_of_nested_v2_groups_applies() {
        let nested = |files: &[(&str, &str)]| limit(V2, "0::/a/b\n", files);
        assert_eq!(nested(&[("cg/a/b/memory.max", "max\n"), ("cg/c/memory.max", "1")]), Some(8192));
        assert_eq!(nested(&[("cg/a/b/memory.max", "9000\n")]), Some(8192));
        assert_eq!(nested(&[("cg/a/b/memory.max", "7\n"), ("cg/a/memory.max", "5\n")]), Some(5));
        assert_eq!(nested(&[("cg/a/b/memory.high", "4\n"), ("cg/memory.max", "5\n")]), Some(4));
        assert_eq!(limit(V2, "0::/\n", &[("cg/memory.max", "6\n")]), Some(6));
    }

    #[test]
    fn a_v1_container_sees_its_own_and_inherited_limits() {
        let groups = "5:cpu:/\n4:memory:/pods/a\\x2db/c\n0::/\n";
        let unlimited = ("cg/c/memory.limit_in_bytes", "9223372036854771712\n");
        assert_eq!(limit(V1, groups, &[unlimited]), Some(8192));
        assert_eq!(limit(V1, groups, &[unlimited, ("cg/memory.limit_in_bytes", "7\n")]), Some(7));
        let inherited = ("cg/c/memory.stat", "cache 1\nhierarchical_memory_limit 3\n");
        assert_eq!(limit(V1, groups, &[unlimited, inherited]), Some(3));
    }

    #[test]
    fn other_processes_lower_the_limit_but_cached_files_do_not() {
        let root = tempfile::tempdir().unwrap();
        let write = |name, text| std::fs::write(root.path().join(name), text).unwrap();
        let available = || available_bytes(root.path(), &[root.path().into()], 1000);
        std::fs::create_dir(root.path().join("proc")).unwrap();
        write("proc/meminfo", "MemTotal: 8 kB\nMemAvailable: 8 kB\n");
        assert_eq!(available(), Some(8192));
        write("proc/meminfo", "MemTotal: 8 kB\nMemAvailable: 4 kB\n");
        assert_eq!(available(), Some(5096));
        std::fs::create_dir_all(root.path().join("proc/spl/kstat/zfs")).unwrap();
        write("proc/spl/kstat/zfs/arcstats", "name type data\nc_min 4 500\nsize 4 2500\n");
        assert_eq!(available(), Some(7096));
        write("memory.max", "4000\n");
        write("memory.stat", "anon 1500\nfile 2500\nshmem 100\n");
        assert_eq!(available(), Some(3400));
        write("memory.stat", "anon 900\nsock 700\n");
        assert_eq!(available(), Some(3400));
        write("memory.stat", "rss 1\nshmem 1\ntotal_rss 2000\ntotal_shmem 0\n");
        assert_eq!(available(), Some(3000));
    }

    #[test]
    fn sockets_count_as_its_own_only_if_a_process_holds_the_most_in_its_group() {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(root.path().join("proc/self")).unwrap();
        std::fs::write(root.path().join("proc/self/status"), "RssAnon: 1 kB\n").unwrap();
        for (anonymous, expected) in [(1100, (1774, 700)), (9000, (1024, 0))] {
            let stat = format!("anon {anonymous}\nfile 5000\nsock 700\nslab_unreclaimable 50\n");
            std::fs::write(root.path().join("memory.stat"), stat).unwrap();
            assert_eq!(used_bytes(root.path(), &[root.path().into()]), Some(expected));
        }
    }
}
