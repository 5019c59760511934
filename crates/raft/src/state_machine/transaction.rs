//! `Transaction`: the rows (key-value pairs of the applied state) as the commands of one commit see
//! them, with their unwritten changes. `apply.rs` runs committed entries on it, and the store then
//! writes its `Effects`.
//!
//! It implements the storage traits of etcd's v2 tree (`Nodes`, `NodesMut`). A read tries the
//! changes, then the in-memory copies (`CachedRows`), then the disk. Directories and leases are
//! always in memory. A *record* is a key's row, a *lease* is a TTL, and a *sweep* removes the rows
//! of a deleted directory after the commit. A key's *request table* has its recent requests, so
//! that retries are detected.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::collections::BTreeMap;

use identity::is_planted;
use kv::tree::{Directory, Kind, Lease, Nodes, NodesMut};
use kv::v2::{Action, Event, Node, Ttl};
use kv::{ByteSize, Key, Record, RequestTable};
use serde::Serialize;
use storage::{Disk, Space, StoreError, Writes, behind, encode, encode_at};

use super::request_tables::{ABSENT_KEYS, RequestTables};
use super::resident::{CachedRows, directory_bytes};
use super::rows::{DIRECTORY, end_of, lease_tag, record, record_key, tagged};
use super::state::{State, Summary};
use super::sweep::Sweep;
use crate::feature_levels::TREE_LEVEL;

/// A *blind* write does not read the old record. Its new record is cached only while the cache has
/// fewer entries than this. So in a small keyspace, watch events find the old node in the cache,
/// and in a large keyspace, blind writes do not evict useful records.
const MAX_BLINDLY_CACHED: usize = 4096;

/// Changes that are not written yet. A storage error stops the replica, so there is no rollback.
pub struct Transaction<'a> {
    state: &'a State,
    disk: &'a Disk,
    state_number: u32,
    resident: &'a mut CachedRows,
    /// The index of the latest change.
    pub index: u64,
    /// Whether a write reads the previous record even if only its watch event needs it.
    pub needs_previous: bool,
    /// Whether a record was read since the last one was written.
    has_read: bool,
    records: BTreeMap<Key, Changed>,
    request_tables: RequestTables<'a>,
    size_bytes: usize,
    effects: Effects,
}

struct Changed {
    record: Record,
    /// Whether the old record was read. If not, the new record is unlikely to be worth caching.
    was_read: bool,
}

/// The work that remains after a transaction.
#[derive(Default)]
pub struct Effects {
    /// The rows to commit.
    pub writes: Writes,
    /// The rows to remove afterwards.
    pub sweep: Sweep,
    /// The timers to start and stop, in order.
    pub leases: Vec<(Kind, Key, Option<Lease>)>,
    /// The watch events, in index order.
    pub events: Vec<Event>,
    /// Whether readers must keep the old view during the commit. A record that was put carries its
    /// own index, so a reader can tell that it is new. After any other change, such as a delete, a
    /// reader could not tell which index its result belongs to.
    pub needs_isolation: bool,
}

impl<'a> Transaction<'a> {
    /// Starts from the applied state, which `summary` describes.
    pub fn new(state: &'a State, summary: &Summary, resident: &'a mut CachedRows) -> Self {
        let (disk, state_number) = (state.disk(), summary.state_number);
        Transaction {
            state,
            disk,
            state_number,
            resident,
            index: summary.applied.changes,
            needs_previous: false,
            has_read: false,
            records: BTreeMap::new(),
            request_tables: RequestTables::new(disk, state_number, ABSENT_KEYS),
            size_bytes: 0,
            effects: Effects::default(),
        }
    }

    /// The approximate size of the changed rows and the events.
    pub(crate) fn size_bytes(&self) -> usize {
        self.size_bytes + self.effects.writes.size_bytes()
    }

    /// Whether the transaction has cleared a range, whose rows remain to be removed.
    pub(crate) fn has_sweep(&self) -> bool {
        !self.effects.sweep.is_empty()
    }

    /// Starts reading a record that will be needed from the disk.
    pub(crate) fn prefetch(&self, key: &Key) {
        if !self.resident.records.contains(key) {
            self.disk.prefetch(self.space(), std::iter::once(key));
        }
    }

    /// Ends the transaction. The caller must commit its effects before it begins another.
    pub(crate) fn finish(self) -> Effects {
        let space = self.space();
        let (mut effects, cache) = (self.effects, &mut self.resident.records);
        cache.resize(self.disk.shared_account().cache_bytes(super::resident::CACHE_BYTES));
        for (key, Changed { record, was_read }) in self.records {
            match record.is_live() {
                true => effects.writes.put(space, key.as_str(), encode(&record)),
                false => effects.writes.remove(space, key.as_str()),
            }
            match was_read || cache.len() < MAX_BLINDLY_CACHED {
                true => cache.insert(key, record),
                false => drop(cache.take(&key)),
            }
        }
        self.request_tables.write_to(&mut effects.writes);
        effects
    }

    fn space(&self) -> Space {
        Space::State(self.state_number)
    }

    fn record_in_memory(&mut self, key: &Key) -> Option<Record> {
        if self.effects.sweep.removes(key.as_str().as_bytes()) {
            return Some(Record::default());
        }
        let changed = self.records.get(key).map(|changed| &changed.record);
        changed.or_else(|| self.resident.records.get(key)).cloned()
    }

    /// Stores or removes a row that is not a record.
    pub(crate) fn set_row(&mut self, row: Vec<u8>, value: Option<impl Serialize>) {
        let space = self.space();
        self.effects.needs_isolation = true;
        self.effects.sweep.keep(&row);
        match value {
            Some(value) => self.effects.writes.put(space, row, encode_at(TREE_LEVEL, &value)),
            None => self.effects.writes.remove(space, row),
        }
    }

    /// The first key with a prefix that is on the disk and untouched by this transaction.
    fn first_untouched(&self, prefix: &[u8]) -> Option<Key> {
        let (view, mut from, to) = (self.disk.view(), prefix.to_vec(), end_of(prefix));
        loop {
            let row = view.keys(self.space(), &from, &to, 1).pop()?;
            from = match (self.effects.sweep.prefix_of(&row), record_key(&row)) {
                (Some(cleared), _) => end_of(cleared),
                (None, Some(key)) if !self.records.contains_key(&key) => return Some(key),
                (None, _) => behind(&row),
            };
        }
    }
}

/// The range of the keys under `name/` (`0` follows `/`). `None` if the name is too long for any.
fn below(name: &str) -> Option<(Key, Key)> {
    let bound = |last: char| Key::try_from(format!("{name}{last}").as_str()).ok();
    bound('/').zip(bound('0'))
}

impl Nodes for Transaction<'_> {
    type Error = StoreError;

    fn index(&self) -> u64 {
        self.index
    }

    fn record(&mut self, key: &Key) -> Result<Record, StoreError> {
        self.has_read = true;
        self.record_in_memory(key).map_or_else(|| record(self.disk, self.state_number, key), Ok)
    }

    fn directory(&self, name: &str) -> Result<Option<Directory>, StoreError> {
        Ok(self.resident.directories.get(name).copied())
    }

    fn first_below(&mut self, name: &str) -> Result<Option<u64>, StoreError> {
        let Some((from, to)) = below(name) else { return Ok(None) };
        let written = self.records.range(&from..&to).find(|(key, changed)| {
            changed.record.is_live() && !self.effects.sweep.removes(key.as_str().as_bytes())
        });
        let untouched = self.first_untouched(from.as_str().as_bytes());
        if let Some(key) = written.map(|(key, _)| key.clone()).into_iter().chain(untouched).min() {
            return Ok(Some(self.record(&key)?.created_index));
        }
        let mut directories = self.resident.directories.range(from.to_string()..to.to_string());
        Ok(directories.next().map(|(_, directory)| directory.index))
    }

    fn ttl(&self, kind: Kind, key: &Key) -> Result<Option<Ttl>, StoreError> {
        Ok(self.lease(kind, key).map(|lease| self.state.time_left(kind, key, lease)))
    }
}

impl NodesMut for Transaction<'_> {
    fn replaced_record(&mut self, key: &Key) -> Result<Record, StoreError> {
        if self.needs_previous {
            return self.record(key);
        }
        let record = self.record_in_memory(key);
        self.has_read = record.is_some();
        Ok(record.unwrap_or_default())
    }

    fn set_record(&mut self, key: &Key, record: Record) {
        // All keys share one rising index counter, so a deleted key needs no tombstone.
        let record = if record.is_live() { record } else { Record::default() };
        self.size_bytes += key.as_str().len() + record.size_bytes();
        self.effects.needs_isolation |= !record.is_live();
        self.effects.sweep.keep(key.as_str().as_bytes());
        let was_read = std::mem::take(&mut self.has_read);
        self.records.insert(key.clone(), Changed { record, was_read });
    }

    fn set_directory(&mut self, name: &str, directory: Option<Directory>) {
        let previous = match directory {
            Some(directory) => self.resident.directories.insert(name.into(), directory),
            None => self.resident.directories.remove(name),
        };
        self.resident.directory_bytes += directory.map_or(0, |_| directory_bytes(name));
        self.resident.directory_bytes -= previous.map_or(0, |_| directory_bytes(name));
        self.set_row(tagged(DIRECTORY, name), directory);
    }

    fn directory_bytes(&self) -> usize {
        self.resident.directory_bytes
    }

    fn lease(&self, kind: Kind, key: &Key) -> Option<Lease> {
        self.resident.leases.get(&(kind, key.clone())).copied()
    }

    fn set_lease(&mut self, kind: Kind, key: &Key, mut lease: Option<Lease>) {
        if is_planted!(RefreshKeepsDeadline) {
            lease = lease.map(|lease| self.lease(kind, key).unwrap_or(lease));
        }
        let previous = match lease {
            Some(lease) => self.resident.leases.insert((kind, key.clone()), lease),
            None => self.resident.leases.remove(&(kind, key.clone())),
        };
        if previous.or(lease).is_some() {
            self.set_row(tagged(lease_tag(kind), key.as_str()), lease);
            self.effects.leases.push((kind, key.clone(), lease));
        }
    }

    fn clear_below(&mut self, name: &str) {
        let Some((from, to)) = below(name) else { return };
        let CachedRows { directories, directory_bytes: total, leases, .. } = self.resident;
        self.effects.needs_isolation = true;
        self.effects.sweep.clear(from.as_str().into());
        self.effects.sweep.clear(tagged(DIRECTORY, from.as_str()));
        for (name, _) in directories.extract_if(from.to_string()..to.to_string(), |_, _| true) {
            *total -= directory_bytes(&name);
        }
        for kind in [Kind::Key, Kind::Directory] {
            self.effects.sweep.clear(tagged(lease_tag(kind), from.as_str()));
            let ended = leases.extract_if((kind, from.clone())..(kind, to.clone()), |_, _| true);
            self.effects.leases.extend(ended.map(|((kind, key), _)| (kind, key, None)));
        }
    }

    fn requests(&self, key: &Key) -> Result<RequestTable, StoreError> {
        match is_planted!(ForgetsRequests) {
            true => Ok(RequestTable::default()),
            false => self.request_tables.get(key),
        }
    }

    fn set_requests(&mut self, key: &Key, requests: RequestTable) -> Result<(), StoreError> {
        self.size_bytes += key.as_str().len() + requests.size_bytes();
        self.request_tables.put(key, requests)
    }

    fn retire_requests(&mut self, key: &Key) -> Result<(), StoreError> {
        // An absent key's request table takes a slot in a ring, which bounds the number of such
        // tables. A key in a cleared range counts as live here, and gets its slot in `Sweep::run`.
        let is_live = |other: &Key| match self.records.get(other) {
            Some(changed) => Ok(changed.record.is_live()),
            None => Ok(record(self.disk, self.state_number, other)?.is_live()),
        };
        self.size_bytes += self.request_tables.give_slot(key, is_live)?;
        Ok(())
    }

    fn emit(&mut self, event: Event) {
        self.index += 1;
        if is_planted!(ExpiryFreesIndices) && event.action == Action::Expire {
            self.index = event.node.created_index - 1;
        }
        self.size_bytes += event.prev_node.as_ref().map_or(0, Node::size_bytes);
        self.effects.events.push(event);
    }
}
