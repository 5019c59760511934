//! Writes the rows of a snapshot into a new state while its bytes arrive.

use std::io;

use bytes::BytesMut;

use super::disk::{Disk, Durability};
use super::error::StoreError;
use super::snapshot_content::{Chain, HEAD_BYTES, check_magic, content_bytes, read_block};
use super::snapshot_file::{MAGIC, SnapshotError, SnapshotFile};
use super::staged::Staged;
use super::writes::{Space, Writes};

/// What the log adds to a row.
const ROW_BYTES: u64 = 15;
/// How much is made durable at once. The votes and entries of the same disk wait for that.
const SYNC_BYTES: u64 = 4 << 20;

/// Takes the bytes of one snapshot, in order. After an error it must be dropped.
pub struct SnapshotSink {
    staged: Staged,
    total_bytes: u64,
    received_bytes: u64,
    /// What the rows take in the log.
    stored_bytes: u64,
    /// An incomplete frame.
    rest: BytesMut,
    chain: Chain,
    has_magic: bool,
    has_ended: bool,
}

impl SnapshotSink {
    /// Begins a state for a snapshot of this length, if there is space for it.
    pub fn new(disk: &Disk, total_bytes: u64) -> Result<Self, SnapshotError> {
        check_space(disk, total_bytes)?;
        Ok(SnapshotSink {
            staged: Staged::create(disk).map_err(failed)?,
            total_bytes,
            received_bytes: 0,
            stored_bytes: 0,
            rest: BytesMut::new(),
            chain: Chain::default(),
            has_magic: false,
            has_ended: false,
        })
    }

    /// How many bytes it has taken.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes
    }

    /// Takes the next bytes.
    pub fn write(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        let left_bytes = self.total_bytes - self.received_bytes;
        if piece.len() as u64 > left_bytes {
            return Err(refused(format!("more than its {} bytes were sent", self.total_bytes)));
        }
        // Small rows take more in the log than in a snapshot.
        let growth = (self.stored_bytes as f64 / (self.received_bytes + 1) as f64).max(1.0);
        check_space(&self.staged.disk, (left_bytes as f64 * growth) as u64)?;
        self.rest.extend_from_slice(piece);
        while let Some(writes) = self.take_frame().map_err(refused)? {
            self.commit(writes, Durability::Later)?;
        }
        let before = self.received_bytes / SYNC_BYTES;
        self.received_bytes += piece.len() as u64;
        let is_due = self.received_bytes / SYNC_BYTES > before;
        self.commit(Writes::default(), if is_due { Durability::Now } else { Durability::Later })
    }

    /// The state, if the snapshot was whole.
    pub fn finish(self) -> Result<SnapshotFile, SnapshotError> {
        match self.has_ended && self.received_bytes == self.total_bytes {
            true => Ok(SnapshotFile::of_staged(self.staged)),
            false => Err(refused("it ends too early".into())),
        }
    }

    /// The rows of the next frame, if all of it is there.
    fn take_frame(&mut self) -> Result<Option<Writes>, String> {
        if self.has_ended && !self.rest.is_empty() {
            return Err("unexpected data follows the end of the snapshot".into());
        }
        if !self.has_magic && self.rest.len() >= MAGIC.len() {
            check_magic(&self.rest.split_to(MAGIC.len())).map_err(|(_, why)| why)?;
            self.has_magic = true;
        }
        let Some(head) = self.rest.get(..HEAD_BYTES) else { return Ok(None) };
        let length = content_bytes(head)?;
        if self.rest.len() < HEAD_BYTES + length {
            return Ok(None);
        }
        let (head, content) = (self.rest.split_to(HEAD_BYTES), self.rest.split_to(length).freeze());
        self.chain.check(&head, &content)?;
        let mut writes = Writes::default();
        if self.staged.header.get().is_none() {
            self.staged.header.get_or_init(|| content.to_vec().into());
        } else if content.is_empty() {
            self.has_ended = true;
        } else {
            for (key, value) in read_block(&content)? {
                self.stored_bytes += ROW_BYTES + (key.len() + value.len()) as u64;
                writes.put(Space::State(self.staged.number), key, value);
            }
        }
        Ok(Some(writes))
    }

    fn commit(&self, writes: Writes, durability: Durability) -> Result<(), SnapshotError> {
        self.staged.disk.commit(writes, durability).map_err(failed)
    }
}

fn check_space(disk: &Disk, bytes: u64) -> Result<(), SnapshotError> {
    if disk.has_space_for(bytes) {
        return Ok(());
    }
    let (needed, free) = (bytes.div_ceil(1 << 20), disk.log().free_bytes() >> 20);
    let why = format!("it needs {needed} MiB besides the reserve, and {free} MiB are free");
    let error = io::Error::new(io::ErrorKind::StorageFull, why);
    Err(SnapshotError::Failed {
        path: "the store".into(),
        what: "making room for a snapshot",
        error,
    })
}

fn refused(why: String) -> SnapshotError {
    SnapshotError::Refused { name: "from the leader".into(), why }
}

fn failed(error: StoreError) -> SnapshotError {
    let (path, what) = ("the store".into(), "writing a snapshot");
    SnapshotError::Failed { path, what, error: io::Error::other(error) }
}
