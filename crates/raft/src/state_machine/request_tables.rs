//! Stores each key's request table, which remembers recent requests so that retries are detected.
//!
//! A key's request table is a separate row from its record. So commands without a request ID
//! neither read nor write it, and a deleted key leaves nothing among the records that are listed.
//!
//! The table of an absent key must not stay forever. So absent keys with a table take the slots of
//! a ring: the `i`-th such key gets slot `i` modulo the ring's length, and the table of the slot's
//! previous key is dropped. The counter is stored with the records, so eviction depends only on the
//! log, as all replicated state must.

use std::collections::BTreeMap;

use kv::{Key, RequestTable};
use serde::{Deserialize, Serialize};
use storage::{Disk, Space, StoreError, Writes, decode, encode};

use super::rows::Row;

/// The number of slots in the ring, and so of absent keys whose tables are kept.
pub const ABSENT_KEYS: u64 = 100_000;

/// A key's request table as it is stored.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct StoredTable {
    requests: RequestTable,
    /// The sequence number of the key's slot, if it has one. A key that is created again keeps its
    /// slot until the ring reassigns it.
    slot_number: Option<u64>,
}

/// The request tables of all keys, including the changes that are not yet written.
pub struct RequestTables<'a> {
    disk: &'a Disk,
    space: Space,
    ring_length: u64,
    /// The unwritten changes: tables, slot assignments, and the count of slots assigned so far.
    tables: BTreeMap<Key, Option<StoredTable>>,
    ring: BTreeMap<u64, Option<Key>>,
    slots_given: Option<u64>,
}

impl<'a> RequestTables<'a> {
    /// Opens the tables of the state with this number.
    pub fn new(disk: &'a Disk, state_number: u32, ring_length: u64) -> Self {
        let space = Space::State(state_number);
        let (tables, ring) = (BTreeMap::new(), BTreeMap::new());
        RequestTables { disk, space, ring_length, tables, ring, slots_given: None }
    }

    /// Returns a key's request table.
    pub fn get(&self, key: &Key) -> Result<RequestTable, StoreError> {
        Ok(self.find(key)?.unwrap_or_default().requests)
    }

    /// Replaces a key's request table.
    pub fn put(&mut self, key: &Key, requests: RequestTable) -> Result<(), StoreError> {
        let stored = self.find(key)?.unwrap_or_default();
        self.tables.insert(key.clone(), Some(StoredTable { requests, ..stored }));
        Ok(())
    }

    /// Assigns the ring's next slot to an absent key, if that key has a table. The slot's previous
    /// key loses its table, unless `is_live` says that it exists again. Returns the approximate
    /// number of bytes that this adds to the commit.
    pub fn give_slot(
        &mut self,
        key: &Key,
        is_live: impl FnOnce(&Key) -> Result<bool, StoreError>,
    ) -> Result<usize, StoreError> {
        let Some(mut stored) = self.find(key)? else { return Ok(0) };
        if let Some(old) = stored.slot_number {
            self.ring.insert(old % self.ring_length, None);
        }
        let slot_number = self.next_slot_number()?;
        let slot = slot_number % self.ring_length;
        let mut size_bytes = 2 * key.as_str().len() + stored.requests.size_bytes();
        if let Some(other) = self.key_in(slot)? {
            let others = self.find(&other)?.unwrap_or_default();
            let is_live = is_live(&other)?;
            size_bytes += other.as_str().len() + others.requests.size_bytes();
            self.tables
                .insert(other, is_live.then_some(StoredTable { slot_number: None, ..others }));
        }
        stored.slot_number = Some(slot_number);
        self.tables.insert(key.clone(), Some(stored));
        self.ring.insert(slot, Some(key.clone()));
        Ok(size_bytes)
    }

    fn next_slot_number(&mut self) -> Result<u64, StoreError> {
        let slot_number = match self.slots_given {
            Some(slots_given) => slots_given,
            None => self.read(&Row::NextSlot)?.unwrap_or(0),
        };
        self.slots_given = Some(slot_number + 1);
        Ok(slot_number)
    }

    /// Adds the changes to `writes`.
    pub fn write_to(&self, writes: &mut Writes) {
        for (key, stored) in &self.tables {
            let row = Row::Requests(key.clone()).to_bytes();
            match stored {
                Some(stored) => writes.put(self.space, row, encode(stored)),
                None => writes.remove(self.space, row),
            }
        }
        if let Some(slots_given) = &self.slots_given {
            writes.put(self.space, Row::NextSlot.to_bytes(), encode(slots_given));
        }
        for (slot, key) in &self.ring {
            let row = Row::Slot(*slot).to_bytes();
            match key {
                Some(key) => writes.put(self.space, row, encode(key)),
                None => writes.remove(self.space, row),
            }
        }
    }

    fn find(&self, key: &Key) -> Result<Option<StoredTable>, StoreError> {
        match self.tables.get(key) {
            Some(stored) => Ok(stored.clone()),
            None => self.read(&Row::Requests(key.clone())),
        }
    }

    fn key_in(&self, slot: u64) -> Result<Option<Key>, StoreError> {
        match self.ring.get(&slot) {
            Some(key) => Ok(key.clone()),
            None => self.read(&Row::Slot(slot)),
        }
    }

    fn read<T: serde::de::DeserializeOwned>(&self, row: &Row) -> Result<Option<T>, StoreError> {
        let bytes = self.disk.get(self.space, &row.to_bytes())?;
        let value = bytes.map(|bytes| decode(&bytes)).transpose();
        value.map_err(|why| row.damaged(&why))
    }
}

#[cfg(test)]
mod tests {
    use kv::{Command, Record, RequestId, Submission, apply_once};
    use storage::{Disk, Durability, SimulatedDirectory};

    use super::*;

    fn key(name: &str) -> Key {
        Key::try_from(name).unwrap()
    }

    fn one_request() -> RequestTable {
        let mut requests = RequestTable::default();
        let request_id = Some(RequestId::try_from("id").unwrap());
        let submission = Submission::new(Command::Delete, request_id);
        apply_once(&Record::default(), &mut requests, &submission, 1);
        requests
    }

    /// Runs `work` on the request tables and commits its changes.
    fn change(disk: &Disk, work: impl FnOnce(&mut RequestTables)) {
        let mut tables = RequestTables::new(disk, 0, 3);
        work(&mut tables);
        let mut writes = Writes::default();
        tables.write_to(&mut writes);
        disk.commit(writes, Durability::Now).unwrap();
    }

    /// Records a request for an absent key, and gives the key a slot.
    fn ask(tables: &mut RequestTables, name: &str, live: &[&str]) {
        tables.put(&key(name), one_request()).unwrap();
        tables.give_slot(&key(name), |key| Ok(live.contains(&key.as_str()))).unwrap();
    }

    fn remembers(disk: &Disk, name: &str) -> bool {
        !RequestTables::new(disk, 0, 3).get(&key(name)).unwrap().is_empty()
    }

    fn rows(disk: &Disk) -> usize {
        disk.view().scan(Space::State(0), b"", None, usize::MAX).unwrap().len()
    }

    fn new_disk() -> Disk {
        let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
        disk.create_state(0).unwrap();
        disk
    }

    #[test]
    fn absent_keys_are_forgotten_when_the_ring_comes_round() {
        for is_one_batch in [false, true] {
            let disk = new_disk();
            let ask_all = |names: &[&str]| match is_one_batch {
                true => change(&disk, |tables| {
                    names.iter().for_each(|name| ask(tables, name, &[]));
                }),
                false => names.iter().for_each(|name| {
                    change(&disk, |tables| ask(tables, name, &[]));
                }),
            };
            ask_all(&["a", "b", "c"]);
            assert!(["a", "b", "c"].iter().all(|name| remembers(&disk, name)));
            assert_eq!(rows(&disk), 7);
            // A second request moves "b" from its old slot to a new one.
            ask_all(&["b"]);
            let are_remembered = ["a", "b", "c"].map(|name| remembers(&disk, name));
            assert_eq!(are_remembered, [false, true, true]);
            ask_all(&["d", "d"]);
            let are_remembered = ["b", "c", "d"].map(|name| remembers(&disk, name));
            assert_eq!(are_remembered, [true, false, true]);
            assert_eq!(rows(&disk), 5);
        }
    }

    #[test]
    fn who_is_there_again_is_not_forgotten() {
        let disk = new_disk();
        change(&disk, |tables| ["a", "b", "c"].iter().for_each(|name| ask(tables, name, &[])));
        change(&disk, |tables| ask(tables, "d", &["a"]));
        assert!(remembers(&disk, "a"));
        // The live key has lost its slot, and gets a new one when it is deleted.
        change(&disk, |tables| assert!(tables.give_slot(&key("a"), |_| Ok(false)).unwrap() > 0));
        change(&disk, |tables| ["e", "f", "g"].iter().for_each(|name| ask(tables, name, &[])));
        let are_remembered = ["a", "e", "f", "g"].map(|name| remembers(&disk, name));
        assert_eq!(are_remembered, [false, true, true, true]);
    }

    /// Otherwise a commit could exceed its size limit.
    #[test]
    fn what_another_key_remembers_counts_as_written() {
        let disk = new_disk();
        change(&disk, |tables| ["a", "b", "c"].iter().for_each(|name| ask(tables, name, &[])));
        change(&disk, |tables| {
            let mut requests = tables.get(&key("a")).unwrap();
            let record = Record { value: Some(vec![0; 1_000].into()), ..Record::default() };
            for number in 0..10 {
                let request_id = RequestId::try_from(format!("large{number}").as_str()).ok();
                let submission = Submission::new(Command::Set("v".into()), request_id);
                apply_once(&record, &mut requests, &submission, 2);
            }
            tables.put(&key("a"), requests).unwrap();
        });
        change(&disk, |tables| {
            tables.put(&key("d"), one_request()).unwrap();
            assert!(tables.give_slot(&key("d"), |_| Ok(true)).unwrap() > 9_000);
        });
    }

    #[test]
    fn who_remembers_nothing_takes_no_place() {
        let disk = new_disk();
        change(&disk, |tables| assert_eq!(tables.give_slot(&key("a"), |_| Ok(false)).unwrap(), 0));
        assert_eq!(rows(&disk), 0);
    }
}
