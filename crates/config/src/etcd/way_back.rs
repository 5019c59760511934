//! What etcd makes of a member's settings when it takes the member's place again.

use crate::etcd::raw_settings::{RawSettings, invalid};
use crate::etcd::table::Setting;

/// The size at which etcd rejects writes. Unlike this server, it has a default.
#[derive(Clone, Copy)]
pub struct Quota {
    pub bytes: u64,
}

impl Quota {
    pub fn of(given: &RawSettings) -> Quota {
        let bytes = match given.text("quota-backend-bytes").parse() {
            Ok(0) => 2 << 30,
            Ok(bytes) => bytes,
            // A negative number turns the quota off.
            Err(_) => u64::MAX,
        };
        Quota { bytes }
    }

    /// The largest snapshot that leaves etcd a tenth of the quota for new writes.
    pub fn max_snapshot_bytes(self) -> u64 {
        self.bytes / 10 * 9
    }

    /// Checks the size of a snapshot. The error says that `what` is too large, and names a quota
    /// that also leaves room for the data to grow until the next attempt.
    pub fn check(self, what: &str, size_bytes: u64) -> Result<(), String> {
        if size_bytes <= self.max_snapshot_bytes() {
            return Ok(());
        }
        Err(format!(
            "{what} takes {size_bytes} bytes, which leaves etcd too little of its quota of {} \
             bytes; set quota-backend-bytes to {} or more on every member",
            self.bytes,
            (size_bytes + size_bytes / 4).next_multiple_of(1 << 20)
        ))
    }
}

/// Describes each setting that etcd rejects, or with which it would reject clients.
pub fn rejected_settings(given: &RawSettings) -> Vec<String> {
    let added = given.flags.iter().filter(|name| Setting::find(name).is_some_and(|it| it.is_added));
    let mut lines =
        Vec::from_iter(added.map(|name| invalid(name, "etcd lacks this flag; remove it")));
    if given.text("auto-compaction-mode") == "fit" {
        let why = "etcd lacks the mode fit; remove it, and set auto-compaction-retention unless a \
                   client compacts the history";
        lines.push(invalid("auto-compaction-mode", why));
    }
    if given.list("host-whitelist").iter().any(|it| it == "local") {
        let why = "etcd takes `local` for a host's name; list the names that clients use";
        lines.push(invalid("host-whitelist", why));
    }
    lines
}

/// Describes each variable or key of the configuration file that etcd ignores.
pub fn ignored_settings(given: &RawSettings) -> Vec<String> {
    let added = given.iter().filter(|(it, _)| it.is_added && !given.flags.contains(it.name));
    added.map(|(it, _)| format!("etcd ignores the setting {}", it.name)).collect()
}
