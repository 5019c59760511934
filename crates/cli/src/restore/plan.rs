//! The `Plan` of a restore: a summary of the backup (key counts, directories, leases and users),
//! which is then reduced to the data that the target can store.
//!
//! In a backup, an `Entry::Node` is a v2 key, or a v2 directory if it has no value, and an
//! `Entry::KeyValue` is a v3 key.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup::{Entry, Item, Origin};
use kv::v2::MAX_TTL_SECONDS;
use os::terminal::warn;

use super::users::Users;
use crate::backup::input::Input;
use crate::capacity::Growth;
use crate::cluster::ClusterHandle;
use crate::cluster::server::{Server, identify};
use crate::error::ControlError;
use crate::keyspace::v3::selection::Selection;

const MAX_TTL: Duration = Duration::from_secs(MAX_TTL_SECONDS as u64);

/// Directories by name, with their TTLs. Parents precede their children.
pub type Directories = BTreeMap<String, Option<Duration>>;

/// What a restore will write, from a first pass over the whole backup. It holds no values.
#[derive(Default)]
pub struct Plan {
    pub keys: u64,
    pub origin: Origin,
    /// The directories to create explicitly, because they are empty or have a TTL.
    pub directories: Directories,
    /// Directories that the target cannot store. Their keys inherit the directory's TTL.
    flattened: Directories,
    /// The highest v3 revision; 0 if there is no v3 keyspace to restore.
    pub revision: i64,
    /// The revision of the saved keys. `revision` starts equal to it, but may be raised.
    pub saved_revision: i64,
    /// The v3 leases with their TTLs in seconds.
    pub leases: BTreeMap<i64, i64>,
    pub users: Users,
    /// The space that the keys need if they are all new.
    pub growth: Growth,
    /// The space that the keys need if they are all new and the leased v3 keys are left out.
    unleased_growth: Growth,
    /// Only keys that start with one of these prefixes are restored. Empty selects all keys.
    prefixes: Vec<String>,
    pub v3_keys: u64,
    /// The number of v2 and Redis keys.
    pub v2_keys: u64,
    leased_keys: u64,
    /// The number of v2 keys and directories that have a TTL.
    expiring: u64,
    /// The number of TTLs above `MAX_TTL`.
    overlong: u64,
    /// The number of v2 values that are not UTF-8.
    binary: u64,
    /// The number of v2 entries that may have been saved with U+FFFD in place of invalid UTF-8.
    lossy: u64,
}

impl Plan {
    /// Summarizes the entries of the backup that match `prefixes`. A second pass drops the
    /// permanent directories that have contents, because restoring those contents creates them.
    pub fn read(input: &mut Input, prefixes: &[String]) -> Result<Plan, ControlError> {
        let mut plan = Plan { prefixes: prefixes.to_vec(), ..Plan::default() };
        let mut entries = input.entries()?;
        // Read to the end before reporting an inconsistency: a corrupt file is the better error.
        let mut consistent = Ok(());
        for entry in &mut entries {
            consistent = consistent.and(plan.add(entry?));
        }
        consistent?;
        if plan.is_partial() && plan.keys == 0 && plan.directories.is_empty() {
            return Err(ControlError::Arguments("no key in the backup matches --prefix".into()));
        }
        if plan.is_partial() && plan.v3_keys == 0 {
            plan.revision = 0;
            plan.leases.clear();
        }
        plan.saved_revision = plan.revision;
        plan.origin = entries.into_origin();
        plan.origin.is_protected |= plan.users.is_enabled();
        let mut entries = input.entries()?;
        while !plan.directories.is_empty()
            && let Some(entry) = entries.next()
        {
            let Entry::Node(item) = entry? else { continue };
            for parent in parents(item.key.as_str()) {
                if plan.directories.get(parent) == Some(&None) {
                    plan.directories.remove(parent);
                }
            }
        }
        Ok(plan)
    }

    pub(crate) fn is_partial(&self) -> bool {
        !self.prefixes.is_empty()
    }

    /// The v3 keys that are to be restored.
    pub(crate) fn selection(&self) -> Selection {
        if !self.is_partial() {
            return Selection::all();
        }
        let prefixes = self.prefixes.iter().map(|it| it.clone().into()).collect();
        Selection { prefixes, patterns: Vec::new() }
    }

    /// Whether `prefixes` selects an entry. A Redis key matches by its Redis name or its v2 name.
    pub(crate) fn selects(&self, entry: &Entry) -> bool {
        let matches = |key: &[u8]| self.prefixes.iter().any(|it| key.starts_with(it.as_bytes()));
        match entry {
            _ if !self.is_partial() => true,
            Entry::Node(Item { key, value, .. }) => {
                let path = format!("/{}{}", key.as_str(), if value.is_none() { "/" } else { "" });
                matches(path.as_bytes())
                    || matches(&path.as_bytes()[1..])
                    || redis_commands::locate_key(key.as_str())
                        .is_some_and(|(_, key)| matches(&key))
            }
            Entry::KeyValue(pair) => matches(&pair.key),
            _ => true,
        }
    }

    /// Whether the backup has users or leases. A cluster accepts those only while it blocks
    /// clients.
    pub(crate) fn needs_hold(&self) -> bool {
        !self.leases.is_empty() || self.users.entries().next().is_some()
    }

    fn add(&mut self, entry: Entry) -> Result<(), ControlError> {
        if !self.selects(&entry) {
            // Remember an unselected directory's TTL, which the selected keys inside it inherit.
            if let Entry::Node(Item { key, value: None, ttl: ttl @ Some(_), .. }) = entry {
                self.flattened.insert(key.as_str().into(), ttl);
            }
            return Ok(());
        }
        self.keys += u64::from(entry.is_key());
        match &entry {
            Entry::Node(item) => {
                self.expiring += u64::from(item.ttl.is_some());
                self.overlong += u64::from(item.ttl > Some(MAX_TTL));
                self.lossy += u64::from(item.is_lossy);
                if let Some(value) = &item.value {
                    self.v2_keys += 1;
                    self.growth.add_other(item.key.as_str().len() + value.len());
                    self.unleased_growth.add_other(item.key.as_str().len() + value.len());
                    self.binary += u64::from(str::from_utf8(value).is_err());
                } else {
                    self.directories.insert(item.key.as_str().into(), self.ttl_of(item));
                }
            }
            Entry::User(_) | Entry::Role(_) | Entry::Auth { .. } => self.users.add(&entry)?,
            Entry::Revision(revision) => self.revision = self.revision.max(*revision),
            Entry::Lease { id, ttl_seconds } => drop(self.leases.insert(*id, *ttl_seconds)),
            Entry::KeyValue(pair) if pair.lease != 0 && !self.leases.contains_key(&pair.lease) => {
                let why = format!("{entry} must follow the line of its lease, {:x}", pair.lease);
                return Err(ControlError::Arguments(why));
            }
            Entry::KeyValue(pair) => {
                self.v3_keys += 1;
                self.growth.add(None, Some(pair));
                if pair.lease == 0 {
                    self.unleased_growth.add(None, Some(pair));
                }
                self.leased_keys += u64::from(pair.lease != 0);
                self.revision = self.revision.max(pair.mod_revision);
            }
        }
        Ok(())
    }

    /// Drops the v3 data, for a target that cannot store it. Fails if that would lose keys.
    pub(crate) fn without_v3(&mut self) -> Result<(), ControlError> {
        if self.v3_keys > 0 {
            return Err(ControlError::Refused(format!(
                "the backup has {} v3 keys, which need a gryadka Raft cluster at feature level 2 \
                 and the admin role. No key was written. Select the other keys with --lines. To \
                 write v3 keys to etcd, use `gryadkactl v3 revert --from`",
                self.v3_keys
            )));
        }
        report(std::mem::take(&mut self.leases).len() as u64, "v3 leases are left out");
        self.revision = 0;
        Ok(())
    }

    /// Drops the leased keys. Call it if the v3 keys get new revisions: etcd's locks are ordered by
    /// create revision, so a lock could get two holders. A restored key's owner could hold the lock
    /// alongside the current holder, or a waiter that remembers its old revision could find no key
    /// ahead of its own. With `may_compact`, the warning advises a compaction, after which the
    /// leased keys can be restored.
    pub(crate) fn without_leases(&mut self, may_compact: bool) {
        let advice = if may_compact {
            "To restore them too, run `gryadkactl v3 compact current` before the restore, which \
             ends undo"
        } else {
            "The clients that own them must create them again"
        };
        let what =
            "v3 keys with a lease are left out: with new revisions, they could duplicate a lock";
        report(self.leased_keys, &format!("{what}. {advice}"));
        self.keys -= self.leased_keys;
        self.growth = self.unleased_growth;
        self.leases.clear();
        // Revision 1 means that v3 was never used, so the cluster's revision need not be raised.
        if self.revision == 1 && self.v3_keys == 0 {
            self.revision = 0;
        }
    }

    /// Reduces the plan to what the target can store, and warns of the rest. Fails if expiring keys
    /// would become permanent, because a restored lock would then never be released.
    pub(crate) async fn fit(&mut self, target: &ClusterHandle) -> Result<(), ControlError> {
        report(self.lossy, "keys were saved with U+FFFD and may differ from the originals");
        report(self.overlong, &format!("TTLs are shortened to {MAX_TTL_SECONDS} seconds"));
        let has_v3 = self.revision > 0 || !self.leases.is_empty();
        if self.expiring + self.binary == 0 && self.directories.is_empty() && !has_v3 {
            return Ok(());
        }
        match identify(target).await? {
            Server::Raft => return Ok(()),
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
                let expiring = self.directories.values().flatten().count() as u64;
                let empty = self.directories.len() as u64 - expiring;
                self.flattened.append(&mut self.directories);
                let why = "this cluster has no explicit directories";
                report(empty, &format!("empty directories are left out: {why}"));
                report(expiring, &format!("directory TTLs move to the keys inside, if any: {why}"));
            }
        }
        self.without_v3()
    }

    /// Returns the shortest TTL of `item` and of its parent directories that are not restored.
    pub(crate) fn ttl_of(&self, item: &Item) -> Option<Duration> {
        let inherited = parents(item.key.as_str()).filter_map(|name| *self.flattened.get(name)?);
        inherited.chain(item.ttl).min().map(|ttl| ttl.min(MAX_TTL))
    }

    /// Excludes these directories from the restore. Their keys inherit the directory's TTL.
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
