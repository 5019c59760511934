//! Fills a new store before its replica starts, as when data is converted from etcd.
//!
//! The state counts as a snapshot up to a log entry that never existed, so a member without it
//! cannot get it from the log, and cannot be elected.

use std::collections::{BTreeMap, BTreeSet};

use identity::{ClusterId, FeatureLevel, Nonce, ReplicaId};
use storage::{Disk, Durability, Space, StoreError, Writes};

use super::records::{fact, put_fact, read_fact};
use crate::format::Formatted;
use crate::state_machine::state::{Applied, Members};
use crate::state_machine::v3_rows::{Current, add_rows};
use crate::storage::log::{CHUNK_BYTES, ClusterRecord};
use crate::types::{LogId, Member, membership_of};

/// The number under which the disk keeps a new store's applied state.
const STATE: u32 = 0;

/// Fills a disk that no replica has opened yet.
pub struct StoreBuilder {
    disk: Disk,
    writes: Writes,
}

impl StoreBuilder {
    /// Sets the newest feature level, as for any new cluster. Rows already on `disk` are kept.
    pub fn new(disk: Disk) -> Result<Self, StoreError> {
        let mut writes = Writes::default();
        disk.stamp(FeatureLevel::NEWEST, &mut writes)?;
        put_fact(&mut writes, fact::LEVEL, &FeatureLevel::NEWEST);
        disk.commit(writes, Durability::Later)?;
        if !disk.states().contains(&STATE) {
            disk.create_state(STATE)?;
        }
        Ok(StoreBuilder { disk, writes: Writes::default() })
    }

    /// Drains rows of the v3 keyspace from `rows` into the store.
    pub fn add(&mut self, rows: &mut Vec<mvcc::RowWrite>) -> Result<(), StoreError> {
        for row in rows.drain(..) {
            add_rows(&mut self.writes, STATE, vec![row]);
            if self.writes.size_bytes() > CHUNK_BYTES {
                self.flush(Durability::Later)?;
            }
        }
        Ok(())
    }

    /// Returns a reader of the rows that have been added so far.
    pub fn rows(&mut self) -> Result<impl mvcc::Rows, StoreError> {
        self.flush(Durability::Later)?;
        Ok(Current(&self.disk, STATE))
    }

    /// Makes the rows durable.
    pub fn sync(mut self) -> Result<(), StoreError> {
        self.flush(Durability::Now)
    }

    /// Makes the rows the first state of a cluster with these members. `retired` has the IDs of
    /// removed members. Call [`StoreBuilder::belong`] next. All members that do this must have the
    /// same rows.
    ///
    /// # Panics
    ///
    /// If there is no voter, or one is not among `members`.
    pub fn finish(
        mut self,
        members: BTreeMap<ReplicaId, Member>,
        voters: BTreeSet<ReplicaId>,
        retired: BTreeSet<ReplicaId>,
    ) -> Result<(), StoreError> {
        let (entry, mut applied) =
            (LogId::new_term_index(0, 1), Members { retired, ..Members::default() });
        applied.change(entry, membership_of(vec![voters], members).expect("voters are members"));
        put_fact(&mut self.writes, fact::MEMBERS, &applied);
        // Start the v2 index at 1, like etcd: clients cannot watch for the changes after 0.
        put_fact(&mut self.writes, fact::APPLIED, &Applied { last: Some(entry), changes: 1 });
        put_fact(&mut self.writes, fact::PURGED, &Formatted(&entry));
        self.sync()
    }

    /// Durably sets the cluster and the nonce (the store's random ID) of an initial member's store,
    /// seeded or empty.
    pub fn belong(disk: &Disk, cluster: ClusterId, nonce: Nonce) -> Result<(), StoreError> {
        let mut writes = Writes::default();
        put_fact(&mut writes, fact::NONCE, &nonce);
        put_fact(&mut writes, fact::CLUSTER, &ClusterRecord { cluster, founders: BTreeMap::new() });
        disk.commit(writes, Durability::Now)
    }

    /// Whether the store has become part of a cluster, and so may hold writes that etcd lacks.
    pub fn has_served(disk: &Disk) -> Result<bool, StoreError> {
        Ok(disk.get(Space::Meta, fact::CLUSTER.as_bytes())?.is_some())
    }

    /// If release 0.3.0 converted the store: the digest of etcd's data, and its last log index.
    pub fn converted_from(disk: &Disk) -> Result<Option<(u64, u64)>, StoreError> {
        // The layout of the record in that release. Only two of its numbers are needed.
        type Origin = ([u64; 5], [bool; 2], [BTreeMap<u64, u64>; 2]);
        let origin: Option<Origin> = read_fact(&disk.view(), fact::ORIGIN)?;
        Ok(origin.map(|([_, data, _, _, last], ..)| (data, last)))
    }

    fn flush(&mut self, durability: Durability) -> Result<(), StoreError> {
        self.disk.commit(std::mem::take(&mut self.writes), durability)
    }
}
