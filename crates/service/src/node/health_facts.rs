//! Collects the facts from which a node's [health](health::Health) is derived. The server and the
//! simulators add the result of a trial read to these facts, and then assess them.

use std::sync::atomic::Ordering::Relaxed;

use health::capacity::{Resource, Stage};
use health::{DiskSpace, Facts};
use storage::Disk;

use crate::node::context::Context;

impl Context {
    /// The health facts common to both protocols.
    pub fn health_facts(&self, disk: Option<&Disk>) -> Facts {
        let account = disk.map_or_else(|| self.accountant.account(), Disk::account);
        let space = |disk: &Disk| {
            let (limit_bytes, room_bytes) = (account.disk.limit_bytes?, disk.room_bytes()?);
            Some(DiskSpace { limit_bytes, room_bytes, data_bytes: disk.size_bytes() })
        };
        Facts {
            is_displaced: disk.is_some_and(Disk::is_displaced),
            disk: disk.and_then(space),
            is_disk_full: account.is_disk_full,
            is_memory_full: account.stage >= Stage::Full,
            quota_endangers_undo: account.endangers_undo(Resource::Quota),
            disk_endangers_undo: account.endangers_undo(Resource::Disk),
            rejects_all_writers: self.accountant.rejects_all_writers(),
            keeps_safety_copy: self.keeps_safety_copy.load(Relaxed),
            has_unusable_certificates: self.has_unusable_certificates.load(Relaxed),
            ..Facts::default()
        }
    }
}
