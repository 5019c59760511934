//! A node's data directory.

use std::path::Path;
use std::sync::{Arc, Mutex};

use acceptor_store::{AcceptorIdentity, EmbeddedStore, SafetyCopyStore, SaveCopy};
use caspaxos::repair::safety_copy::Cause;
use caspaxos::{AcceptorId, Configuration, Epoch, Membership};
use identity::ClusterId;
use identity::start::Flags;
use storage::{Disk, SharedAccount, SimulatedDirectory};

const SEGMENT_BYTES: u32 = 16 << 10;
const LARGE_SEGMENT_BYTES: u32 = 512 << 10;

pub type Store = SafetyCopyStore<EmbeddedStore, SafetyCopies>;

#[derive(Default)]
pub struct Volume {
    files: SimulatedDirectory,
    /// The proposer's file.
    pub kept: Option<(ClusterId, Configuration)>,
    pub safety_copies: SafetyCopies,
    /// For a long run. Nothing cleans the log here, and the store often visits all its segments.
    pub has_large_segments: bool,
    /// Whether an operator has turned the node's self-repair off, so that a torn store serves.
    pub accepts_torn_tail: bool,
    /// Whether tombstones threaten the node's memory.
    pub is_crowded: bool,
    pub is_being_scrubbed: bool,
    /// Whether a scrub has found corruption.
    pub is_corrupt: bool,
    /// The epoch in which the store was admitted, as of the first call that this volume has seen.
    admitted: Option<Epoch>,
    /// Whether the store has served on this volume without a repair or a resumption.
    pub has_passed_as_current: bool,
    /// Whether the store has taken part in a resumption on this volume.
    pub has_resumed: bool,
}

#[derive(Clone, Default)]
pub struct SafetyCopies(Arc<Mutex<Space>>);

#[derive(Default)]
struct Space {
    copies: Vec<SimulatedDirectory>,
    is_full: bool,
}

impl SafetyCopies {
    pub fn set_full(&self, is_full: bool) {
        self.0.lock().unwrap().is_full = is_full;
    }

    /// The earliest copy, as a data directory.
    pub fn first(&self) -> Option<Volume> {
        let files = self.0.lock().unwrap().copies.first()?.clone();
        Some(Volume { files, ..Volume::default() })
    }
}

impl SaveCopy<EmbeddedStore> for SafetyCopies {
    fn save(&mut self, store: &mut EmbeddedStore, _: Cause) -> Result<(), String> {
        let mut space = self.0.lock().unwrap();
        if space.is_full {
            return Err("no space is left".into());
        }
        let files = SimulatedDirectory::default();
        store.disk().copy_to(&Disk::simulated(&files, SEGMENT_BYTES)).expect("the disk works");
        space.copies.push(files);
        Ok(())
    }
}

impl Volume {
    /// Opens the store as a server does. `None` if it belongs to another acceptor.
    pub(super) fn open(
        &self,
        acceptor: AcceptorId,
        drawn: u64,
        shared_account: Arc<SharedAccount>,
    ) -> Option<Store> {
        let identity = AcceptorIdentity { cluster: "sim".into(), acceptor: acceptor.clone() };
        let bytes = if self.has_large_segments { LARGE_SEGMENT_BYTES } else { SEGMENT_BYTES };
        let disk = Disk::simulated(&self.files, bytes).with_shared_account(shared_account);
        let mut store = EmbeddedStore::new(disk, Path::new("simulated"), identity, drawn).ok()?;
        store.note_tail(!self.accepts_torn_tail).expect("the disk works");
        let mode = seeds::volume::Volume::default()
            .start(Flags::default(), |_| store.membership().cluster.is_some());
        mode.expect("an intact store starts");
        Some(SafetyCopyStore::new(acceptor, store, self.safety_copies.clone()))
    }

    pub fn snapshot(&self) -> Volume {
        let files = SimulatedDirectory::new(self.files.files());
        Volume { files, kept: self.kept.clone(), admitted: self.admitted, ..Volume::default() }
    }

    /// Adds one sector of a further frame to a stopped store. Returns false if its segment is full.
    pub fn tear(&mut self) -> bool {
        let Some(files) = seeds::volume::torn(&self.files) else { return false };
        self.files = files;
        true
    }

    /// Records the state of the store after a call.
    pub fn note(&mut self, own: &Membership) {
        let Some(configuration) = &own.fence.configuration else { return };
        let admitted = *self.admitted.get_or_insert(own.admitted);
        self.has_passed_as_current |= own.generations.serves() && own.admitted == admitted;
        self.has_resumed = self.has_resumed || configuration.resumption().is_some();
    }
}
