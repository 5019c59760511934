//! Installs a *packed* snapshot, which was stored as received, without loading its rows. This way
//! only one state is in memory at any time.
//!
//! One durable commit decides the installation and records an [`Unpacking`]. The old state is
//! dropped before the first block is unpacked, so a restart does not load both states either. After
//! a crash, the next start unpacks the remaining blocks.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use storage::{Disk, Durability, Space, Staged, StoreError, Writes};

use super::Store;
use super::records::{fact, put_fact, read_fact};
use crate::state_machine::state::replacing::POLL;

/// How long the readers of the old state get to finish. Slower ones keep it in memory.
const READER_TIMEOUT: Duration = Duration::from_secs(10);
/// The longer wait if the disk may not fit two states, since readers hold the old state's space.
const TIGHT_DISK_READER_TIMEOUT: Duration = Duration::from_secs(240);
/// Stored as the state number during unpacking. No release can decode it, so a release that cannot
/// unpack never serves a partial state.
const INVALID_STATE_NUMBER: &[u8] = &[u8::MAX];

/// An unfinished installation, which unpacks the state numbered `packed` into the state `target`.
#[derive(Serialize, Deserialize)]
struct Unpacking {
    packed: u32,
    target: u32,
}

impl Unpacking {
    fn finish(&self, disk: &Disk) -> Result<(), StoreError> {
        disk.unpack(self.packed, self.target)?;
        let mut writes = Writes::default();
        put_fact(&mut writes, fact::STATE_NUMBER, &self.target);
        writes.remove(Space::Meta, fact::UNPACKING);
        disk.commit(writes, Durability::Later)?;
        disk.drop_state(self.packed)
    }
}

impl Store {
    /// Commits the snapshot's metadata `facts`, unpacks its rows, and returns the new state number.
    pub(super) fn unpack(&mut self, packed: &Staged, mut facts: Writes) -> Result<u32, StoreError> {
        log::info!("unloading the old state to make room for the snapshot; reads wait meanwhile");
        let target = Staged::create(&self.disk)?;
        let unpacking = Unpacking { packed: packed.number(), target: target.number() };
        put_fact(&mut facts, fact::UNPACKING, &unpacking);
        facts.put(Space::Meta, fact::STATE_NUMBER, INVALID_STATE_NUMBER);
        packed.keep();
        target.keep();
        self.syncer.commit(facts)?;
        self.state.begin_replacement();
        let is_tight = self.disk.log().free_bytes() < self.disk.log().live_bytes();
        let deadline =
            Instant::now() + if is_tight { TIGHT_DISK_READER_TIMEOUT } else { READER_TIMEOUT };
        while self.v3.has_readers() && Instant::now() < deadline {
            std::thread::sleep(POLL);
        }
        self.v3.unload();
        self.disk.drop_state(self.state.summary().state_number)?;
        unpacking.finish(&self.disk)?;
        Ok(unpacking.target)
    }
}

/// Completes a snapshot installation that was committed before a crash, and drops the leftovers of
/// uncommitted ones. Returns the number of the only state that is left.
pub(super) fn recover_state(disk: &Disk) -> Result<u32, StoreError> {
    let keep_only = |kept: &[u32]| {
        let mut others = disk.states().into_iter().filter(|state| !kept.contains(state));
        others.try_for_each(|state| disk.drop_state(state))
    };
    let unpacking: Option<Unpacking> = read_fact(&disk.view(), fact::UNPACKING)?;
    if let Some(unpacking) = unpacking {
        log::info!("completing the installation of a snapshot");
        keep_only(&[unpacking.packed, unpacking.target])?;
        unpacking.finish(disk)?;
    }
    let current = read_fact(&disk.view(), fact::STATE_NUMBER)?.unwrap_or(0);
    keep_only(&[current])?;
    if disk.states().is_empty() {
        disk.create_state(current)?;
    }
    Ok(current)
}
