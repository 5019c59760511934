//! Writes the rows of an arriving snapshot into a new *state*: a second copy of the state machine's
//! data in the store. The current copy stays in use meanwhile.
//!
//! A Raft follower that receives a snapshot calls `SnapshotSink::write` for each chunk, and then
//! `finish`. The snapshot is a magic number and a sequence of *frames*: a header, *blocks* of rows
//! (key-value pairs), and an empty frame at the end. `format.rs` has the details.

use bytes::BytesMut;

use super::format::{Chain, HEAD_BYTES, MAGIC, check_magic, content_bytes, read_block};
use crate::disk::staged::Staged;
use crate::disk::writes::{Space, Writes};
use crate::disk::{Disk, Durability, SEGMENT_BYTES};
use crate::error::StoreError;

/// The store's overhead per row.
const ROW_BYTES: u64 = 15;
/// The bytes per sync. Few, because votes and Raft entries on the same disk wait for each sync.
const SYNC_BYTES: u64 = 4 << 20;

/// Why a snapshot was not received.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// The bytes from the leader are not a valid snapshot.
    #[error("the snapshot is invalid: {0}")]
    Invalid(String),
    /// The rest of the snapshot does not fit on the disk.
    #[error("the snapshot needs {needed_mib} MiB besides the reserve, and {free_mib} MiB are free")]
    NoSpace {
        /// The space that is still needed.
        needed_mib: u64,
        /// The space that the disk has left.
        free_mib: u64,
    },
    /// The store has failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Takes the bytes of one snapshot, in order. After an error it must be dropped.
pub struct SnapshotSink {
    /// The new state that is being filled.
    staged: Staged,
    total_bytes: u64,
    received_bytes: u64,
    /// The size of the rows in the store, including their overhead.
    stored_bytes: u64,
    blocks: u64,
    /// The received bytes that do not make up a whole frame yet.
    rest: BytesMut,
    /// Verifies the frames' checksums, each of which depends on the previous one.
    chain: Chain,
    has_magic: bool,
    has_ended: bool,
}

impl SnapshotSink {
    /// Prepares to receive a snapshot of this length into the store, if there is space for it.
    pub fn new(disk: &Disk, total_bytes: u64) -> Result<Self, SnapshotError> {
        check_space(disk, total_bytes)?;
        Ok(SnapshotSink {
            staged: Staged::create(disk)?,
            total_bytes,
            received_bytes: 0,
            stored_bytes: 0,
            blocks: 0,
            rest: BytesMut::new(),
            chain: Chain::default(),
            has_magic: false,
            has_ended: false,
        })
    }

    /// Like `new`, but stores each block as one row ([packed](Staged::is_packed)), because every
    /// row takes index memory. The blocks are *unpacked* into rows once the old state has been
    /// dropped.
    pub fn packed(disk: &Disk, total_bytes: u64) -> Result<Self, SnapshotError> {
        let mut sink = SnapshotSink::new(disk, total_bytes)?;
        sink.staged.is_packed = true;
        Ok(sink)
    }

    /// The number of bytes received so far.
    pub fn received_bytes(&self) -> u64 {
        self.received_bytes
    }

    /// Writes the next bytes of the snapshot.
    pub fn write(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        let left_bytes = self.total_bytes - self.received_bytes;
        if chunk.len() as u64 > left_bytes {
            let why = format!("more than its {} bytes were sent", self.total_bytes);
            return Err(SnapshotError::Invalid(why));
        }
        // Scale the remaining bytes by the growth so far: small rows take more space in the store.
        let growth = (self.stored_bytes as f64 / (self.received_bytes + 1) as f64).max(1.0);
        let needed_bytes = (left_bytes as f64 * growth) as u64;
        check_space(&self.staged.disk, needed_bytes.saturating_add(self.unpacking_bytes()))?;
        self.rest.extend_from_slice(chunk);
        while let Some(writes) = self.take_frame().map_err(SnapshotError::Invalid)? {
            self.commit(writes, Durability::Later)?;
        }
        assert!(!self.has_ended || self.rest.is_empty(), "nothing is kept after the last frame");
        let sync_bytes = self.staged.disk.shared_account().buffer_bytes(SYNC_BYTES as usize) as u64;
        let before = self.received_bytes / sync_bytes;
        self.received_bytes += chunk.len() as u64;
        let is_due = self.received_bytes / sync_bytes > before;
        self.commit(Writes::default(), if is_due { Durability::Now } else { Durability::Later })
    }

    /// Returns the new state, if the snapshot is complete.
    pub fn finish(self) -> Result<Staged, SnapshotError> {
        match self.has_ended && self.received_bytes == self.total_bytes {
            true => Ok(self.staged),
            false => Err(SnapshotError::Invalid("it ends too early".into())),
        }
    }

    /// The extra space that unpacking needs: the rows' overhead, plus up to two segments of blocks
    /// that are already unpacked, because the store frees only whole segments.
    fn unpacking_bytes(&self) -> u64 {
        let growth_bytes = self.stored_bytes.saturating_sub(self.received_bytes);
        let overlap_bytes = self.total_bytes.min(2 * u64::from(SEGMENT_BYTES));
        if self.staged.is_packed { growth_bytes + overlap_bytes } else { 0 }
    }

    /// The rows of the next frame, if all of it is there.
    fn take_frame(&mut self) -> Result<Option<Writes>, String> {
        if self.has_ended && !self.rest.is_empty() {
            return Err("unexpected data follows the end of the snapshot".into());
        }
        if !self.has_magic && self.rest.len() >= MAGIC.len() {
            check_magic(&self.rest.split_to(MAGIC.len()))?;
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
            let space = Space::State(self.staged.number);
            let rows = read_block(&content)?;
            for (key, value) in &rows {
                self.stored_bytes += ROW_BYTES + (key.len() + value.len()) as u64;
            }
            self.blocks += 1;
            match self.staged.is_packed {
                true => writes.put(space, self.blocks.to_be_bytes(), content),
                false => rows.into_iter().for_each(|(key, value)| writes.put(space, key, value)),
            }
        }
        Ok(Some(writes))
    }

    fn commit(&self, writes: Writes, durability: Durability) -> Result<(), SnapshotError> {
        Ok(self.staged.disk.commit(writes, durability)?)
    }
}

fn check_space(disk: &Disk, bytes: u64) -> Result<(), SnapshotError> {
    if disk.has_space_for(bytes) {
        return Ok(());
    }
    let (needed_mib, free_mib) = (bytes.div_ceil(1 << 20), disk.log().free_bytes() >> 20);
    Err(SnapshotError::NoSpace { needed_mib, free_mib })
}
