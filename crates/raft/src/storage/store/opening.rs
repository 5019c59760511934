//! Opens a `Store`: reads the Raft log's bounds and the applied state from the disk, and finishes
//! the work that a crash has interrupted.
//!
//! A *fact* is a named value of metadata, such as the vote. The *nonce* is a random number that
//! identifies the store, and its *generation* is a counter by which the other members detect an
//! outdated copy of it. A *sweep* deletes the keys below a deleted v2 directory.
//!
//! The applied state is stored as rows under a *state number*, which changes when a snapshot
//! replaces the state. *v2* and *v3* are the keyspaces of etcd's two APIs.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::{Arc, Mutex};

use identity::{Nonce, is_planted};
use kv::Cache;
use storage::{Disk, DiskView, Durability, Space, StoreError, Writes};

use super::records::{decode_entry, fact, index_of, key_of, put_fact, read_fact};
use super::{Store, Syncer, finish_sweep, unpacking};
use crate::format::Formatted;
use crate::state_machine::resident::CachedRows;
use crate::state_machine::rows::restore_mark;
use crate::state_machine::state::{Applied, Members, State, Summary};
use crate::state_machine::v3_rows::{Current, broken};
use crate::storage::log::LogIndex;
use crate::storage::log_sizes::LogSizes;
use crate::storage::log_tail::LogTail;
use crate::support::clock::Clock;
use crate::types::LogId;
use crate::types::generations::{ReplicaGenerations, StoredGeneration};

impl Store {
    /// Opens the store, and durably advances its generation (the counter that exposes stale copies)
    /// if due. `drawn` is a random number that tags the generation, and is a new store's nonce.
    pub fn open(disk: Disk, drawn: Nonce) -> Result<Self, StoreError> {
        Self::open_with_clock(disk, drawn, Clock::default())
    }

    /// As [`Store::open`], with the clock that counts TTLs down.
    pub fn open_with_clock(disk: Disk, drawn: Nonce, clock: Clock) -> Result<Self, StoreError> {
        Self::open_parts(disk, drawn, clock, true)
    }

    /// Opens the store. Without `with_v3` that is much quicker, but its v3 keyspace seems empty.
    pub(super) fn open_parts(
        disk: Disk,
        drawn: Nonce,
        clock: Clock,
        with_v3: bool,
    ) -> Result<Self, StoreError> {
        let view = disk.view();
        let kept: StoredGeneration = read_fact(&view, fact::STORE_GENERATION)?.unwrap_or_default();
        let opened = kept.open(drawn.0);
        let nonce = read_fact(&view, fact::NONCE)?.unwrap_or(drawn);
        if opened != kept {
            let mut writes = Writes::default();
            put_fact(&mut writes, fact::NONCE, &nonce);
            put_fact(&mut writes, fact::STORE_GENERATION, &opened);
            disk.commit(writes, Durability::Now)?;
        }
        // Drop the view, or it would keep the key indices of the states dropped below in memory.
        drop(view);
        let state_number = unpacking::recover_state(&disk)?;
        let view = disk.view();
        let purged: Option<LogId> = read_fact(&view, fact::PURGED)?.map(|Formatted(id)| id);
        let last = view.last(Space::Log)?.map(|(_, entry)| decode_entry(&entry)).transpose()?;
        let log = LogIndex {
            nonce,
            cluster_record: read_fact(&view, fact::CLUSTER)?,
            was_converted: view.get(Space::Meta, fact::ORIGIN.as_bytes())?.is_some(),
            generations: ReplicaGenerations {
                own: opened.own,
                known: read_fact(&view, fact::KNOWN)?.unwrap_or_default(),
                is_mark_due: false,
            },
            vote: read_fact(&view, fact::VOTE)?.map(|Formatted(vote)| vote),
            last: last.map(|entry| entry.log_id).max(purged),
            purged,
            tail: LogTail::default(),
            sizes: read_sizes(&view, purged.map_or(0, |id| id.index + 1)),
            writing_since: None,
            staging_since: None,
            sync_times: Default::default(),
            synced_at: None,
        };
        let applied: Applied = read_fact(&view, fact::APPLIED)?.unwrap_or_default();
        let members: Members = read_fact(&view, fact::MEMBERS)?.unwrap_or_default();
        let level = read_fact(&view, fact::LEVEL)?.unwrap_or_default();
        let mut v3 = mvcc::Machine::default();
        if with_v3 {
            v3.load(&Current(&disk, state_number)).map_err(broken)?;
        }
        let (members, restore) = (Arc::new(members), restore_mark(&disk, state_number)?);
        let summary = Summary { applied, members, state_number, level, v3: v3.moment(), restore };
        drop(view);
        finish_sweep(&disk, state_number, &mut Cache::new(0))?;
        let resident = CachedRows::load(&disk, state_number)?;
        let state = State::new(disk.clone(), summary.clone()).with_clock(clock);
        // Restart the timer of each v2 TTL (a *lease* here) from its stored remaining time.
        let leases = resident.leases().map(|(kind, key, mut lease)| {
            if is_planted!(RestartEndsTtls) {
                lease.remaining_ms = 0;
            }
            (kind, key, lease)
        });
        state.advance(summary, |expiry, now| expiry.timers.replace(leases, now));
        let log = Arc::new(Mutex::new(log));
        let syncer = Arc::new(Syncer::new(disk.clone(), log.clone()));
        Ok(Store { disk, state, log, syncer, resident, observer: None, v3, v3_observer: None })
    }
}

fn read_sizes(view: &DiskView, first: u64) -> LogSizes {
    let mut sizes = LogSizes::default();
    view.sizes(Space::Log, &key_of(first), |key, bytes| sizes.push(index_of(key), bytes as u64));
    sizes
}
