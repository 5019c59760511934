//! A new store whose state comes from etcd.
//!
//! The state counts as a snapshot up to a log entry that never existed, so a member without it
//! cannot get it from the log.

use std::collections::{BTreeMap, BTreeSet};

use openraft::Membership;

use super::{fact, put_fact};
use crate::machine::state::{Applied, Members, State};
use crate::machine::v3_rows::{Current, add_rows, broken};
use crate::membership::origin::Origin;
use crate::storage::log::CHUNK_BYTES;
use crate::types::{LogId, Member};
use disk::{Disk, Durability, Space, StoreError, Writes};
use identity::{FeatureLevel, ReplicaId};

const STATE: u32 = 0;

/// Fills an empty disk. No replica may open it before [`Seeding::finish`] has returned.
pub struct Seeding {
    disk: Disk,
    writes: Writes,
}

impl Seeding {
    /// Begins at the newest feature level, like any new cluster.
    pub fn new(disk: Disk) -> Result<Self, StoreError> {
        let mut writes = Writes::default();
        disk.stamp(FeatureLevel::NEWEST, &mut writes)?;
        put_fact(&mut writes, fact::LEVEL, &FeatureLevel::NEWEST);
        disk.commit(writes, Durability::Later)?;
        disk.create_state(STATE)?;
        Ok(Seeding { disk, writes: Writes::default() })
    }

    /// Takes rows of the v3 keyspace out of `rows`.
    pub fn add(&mut self, rows: &mut Vec<mvcc::RowWrite>) -> Result<(), StoreError> {
        for row in rows.drain(..) {
            add_rows(&mut self.writes, STATE, vec![row]);
            if self.writes.size_bytes() > CHUNK_BYTES {
                self.flush(Durability::Later)?;
            }
        }
        Ok(())
    }

    /// See [`mvcc::reflects`].
    pub fn reflects(&mut self, commands: &[mvcc::Command]) -> Result<bool, StoreError> {
        self.flush(Durability::Later)?;
        mvcc::reflects(Current(&self.disk, STATE), commands).map_err(broken)
    }

    /// Adds the members, and makes everything durable.
    ///
    /// # Panics
    ///
    /// If there is no voter, or one is not among `members`.
    pub fn finish(
        mut self,
        origin: &Origin,
        members: BTreeMap<ReplicaId, Member>,
        voters: BTreeSet<ReplicaId>,
        retired: BTreeSet<ReplicaId>,
    ) -> Result<(), StoreError> {
        let (entry, mut applied) =
            (LogId::new_term_index(0, 1), Members { retired, ..Members::default() });
        applied.change(entry, Membership::new(vec![voters], members).expect("voters are members"));
        put_fact(&mut self.writes, fact::MEMBERS, &applied);
        put_fact(&mut self.writes, fact::APPLIED, &Applied { last: Some(entry), changes: 0 });
        put_fact(&mut self.writes, fact::PURGED, &entry);
        put_fact(&mut self.writes, fact::ORIGIN, origin);
        self.flush(Durability::Now)
    }

    /// Whether the store has become part of a cluster, and so may hold writes that etcd lacks.
    pub fn has_served(disk: &Disk) -> Result<bool, StoreError> {
        Ok(disk.get(Space::Meta, fact::CLUSTER.as_bytes())?.is_some())
    }

    /// Makes the store open without its state and entry from now on.
    pub(crate) fn discard(state: &State, origin: Origin) -> Result<(), StoreError> {
        let mut writes = Writes::default();
        for name in [fact::MEMBERS, fact::APPLIED, fact::PURGED] {
            writes.remove(Space::Meta, name);
        }
        put_fact(&mut writes, fact::STATE_NUMBER, &(STATE + 1));
        put_fact(&mut writes, fact::ORIGIN, &Origin { is_discarded: true, ..origin });
        state.disk().commit(writes, Durability::Now)
    }

    fn flush(&mut self, durability: Durability) -> Result<(), StoreError> {
        self.disk.commit(std::mem::take(&mut self.writes), durability)
    }
}
