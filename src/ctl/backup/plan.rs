//! What a backup contains beyond plain keys, and how much of that a target can store.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use super::input::{bad, open};
use crate::backup::{Item, Origin};
use crate::client::{ClusterPin, Endpoint};
use crate::ctl::ControlError;
use crate::ctl::output::warn;
use crate::ctl::upgrade::{Server, identify};
use crate::kv::v2::MAX_TTL_SECONDS;

const MAX_TTL: Duration = Duration::from_secs(MAX_TTL_SECONDS as u64);

/// Directories by name, with their TTLs. Parents precede their children.
pub type Directories = BTreeMap<String, Option<Duration>>;

/// The result of reading a whole backup.
#[derive(Default)]
pub struct Plan {
    pub keys: u64,
    pub origin: Origin,
    /// The directories that keys do not imply: those that are empty or expire.
    pub directories: Directories,
    /// Directories that the target cannot store. Their keys take over the TTL.
    flattened: Directories,
    expiring: u64,
    overlong: u64,
    binary: u64,
    lossy: u64,
}

impl Plan {
    pub fn read(path: &Path, are_lines: bool) -> Result<Plan, ControlError> {
        let (mut plan, mut reader) = (Plan::default(), open(path, are_lines)?);
        while let Some(item) = reader.next_item().map_err(bad(path))? {
            plan.expiring += u64::from(item.ttl.is_some());
            plan.overlong += u64::from(item.ttl > Some(MAX_TTL));
            plan.lossy += u64::from(item.is_lossy);
            if let Some(value) = &item.value {
                plan.binary += u64::from(str::from_utf8(value).is_err());
            } else {
                plan.directories.insert(item.key.as_str().into(), plan.ttl_of(&item));
            }
        }
        (plan.keys, plan.origin) = (reader.keys(), reader.into_origin());
        let mut reader = open(path, are_lines)?;
        while !plan.directories.is_empty()
            && let Some(item) = reader.next_item().map_err(bad(path))?
        {
            for parent in parents(item.key.as_str()) {
                if plan.directories.get(parent) == Some(&None) {
                    plan.directories.remove(parent);
                }
            }
        }
        Ok(plan)
    }

    /// Warns of everything that the target will not keep. Fails if expiring keys would become
    /// permanent, because a restored lock would then never be released.
    pub async fn fit(
        &mut self,
        endpoints: &[Endpoint],
        pin: &ClusterPin,
    ) -> Result<(), ControlError> {
        report(self.lossy, "keys were saved with U+FFFD and may differ from the originals");
        report(self.overlong, &format!("TTLs are shortened to {MAX_TTL_SECONDS} seconds"));
        if self.expiring + self.binary == 0 && self.directories.is_empty() {
            return Ok(());
        }
        match identify(endpoints, pin).await? {
            Server::Raft => {}
            Server::Etcd => report(self.binary, "values are not UTF-8; etcd will show U+FFFD"),
            Server::BaseLevel if self.expiring > 0 => {
                return Err(ControlError::Refused(format!(
                    "the backup has {} TTLs, which a cluster at feature level 1 cannot store. \
                     No key was written. Upgrade all nodes and run `gryadkactl upgrade finish`, \
                     or restore selected keys with --lines",
                    self.expiring
                )));
            }
            Server::BaseLevel | Server::Caspaxos => {
                self.flattened = std::mem::take(&mut self.directories);
                let expiring = self.flattened.values().flatten().count() as u64;
                let empty = self.flattened.len() as u64 - expiring;
                let why = "this cluster has no explicit directories";
                report(empty, &format!("empty directories are left out: {why}"));
                report(expiring, &format!("directory TTLs move to the keys inside, if any: {why}"));
            }
        }
        Ok(())
    }

    /// The TTL to restore an item with.
    pub fn ttl_of(&self, item: &Item) -> Option<Duration> {
        let inherited = parents(item.key.as_str()).filter_map(|name| *self.flattened.get(name)?);
        inherited.chain(item.ttl).min().map(|ttl| ttl.min(MAX_TTL))
    }

    /// Leaves these directories alone. Their restored keys take over the TTL.
    pub fn flatten(&mut self, names: BTreeSet<String>) {
        self.flattened.extend(names.iter().filter_map(|name| self.directories.remove_entry(name)));
    }
}

fn parents(name: &str) -> impl Iterator<Item = &str> {
    name.match_indices('/').map(|(end, _)| &name[..end])
}

fn report(count: u64, what: &str) {
    if count > 0 {
        warn(format!("warning: {count} {what}"));
    }
}
