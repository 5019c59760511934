//! Keeps the responses of slow readers on the disk.
//!
//! The responses share one file, the *spool*, so they need only one descriptor. It has no name, and
//! its disk space is freed as each response ends, or when the process exits.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::{Arc, Mutex, OnceLock, Weak};

use bytes::Bytes;
use os::lock;
use rustix::fs::{FallocateFlags, fallocate};
use storage::RealDirectory;

use crate::clients::{Grant, Limit};

const BLOCK_BYTES: usize = 256 << 10;
/// The store needs the disk, so the spool takes at most half of the free space beyond this amount.
const KEPT_FREE_BYTES: u64 = 256 << 20;
const MAX_BYTES: u64 = 8 << 30;

/// A node's temporary file for the responses of slow readers.
pub struct Spool {
    directory: OnceLock<RealDirectory>,
    file: Mutex<Weak<Blocks>>,
    /// Counts each client's blocks. Its capacity is 0: each write borrows from free disk space.
    pub(super) space: Limit,
}

struct Blocks {
    file: File,
    unused: Mutex<Unused>,
}

/// The offsets at which a block may be written.
#[derive(Default)]
struct Unused {
    gaps: Vec<u64>,
    end: u64,
}

impl Unused {
    fn take(&mut self) -> u64 {
        let offset = self.gaps.pop().unwrap_or(self.end);
        self.end = self.end.max(offset + BLOCK_BYTES as u64);
        offset
    }
}

impl Spool {
    pub(super) fn new() -> Spool {
        Spool { directory: OnceLock::new(), file: Mutex::default(), space: Limit::new(0) }
    }

    /// Sets the directory for the spool file. Until then, nothing can be spooled.
    pub fn set_directory(&self, directory: &RealDirectory) {
        let _ = self.directory.set(directory.clone());
    }

    /// Writes `bytes` to disk, and blocks meanwhile. The blocks are charged to `space`, which must
    /// be an empty grant. Fails with `StorageFull` if the client may take no more.
    pub(super) fn write(&self, bytes: &[u8], mut space: Grant) -> io::Result<Spooled> {
        let directory = self.directory.get().ok_or(io::ErrorKind::NotFound)?;
        let disk = rustix::fs::fstatvfs(directory.handle())?;
        let used_bytes = self.space.used() as u64 * BLOCK_BYTES as u64;
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize).saturating_add(used_bytes);
        let max_bytes = MAX_BYTES.min(free_bytes.saturating_sub(KEPT_FREE_BYTES) / 2);
        let max_blocks = (max_bytes / BLOCK_BYTES as u64) as usize;
        if !space.try_borrow_to(bytes.len().div_ceil(BLOCK_BYTES), max_blocks) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let mut spooled =
            Spooled { blocks: self.open(directory)?, offsets: Vec::new(), _space: space };
        for block in bytes.chunks(BLOCK_BYTES) {
            let offset = lock(&spooled.blocks.unused).take();
            spooled.offsets.push(offset);
            spooled.blocks.file.write_all_at(block, offset)?;
        }
        Ok(spooled)
    }

    fn open(&self, directory: &RealDirectory) -> io::Result<Arc<Blocks>> {
        let mut current = lock(&self.file);
        if let Some(blocks) = current.upgrade() {
            return Ok(blocks);
        }
        let blocks =
            Arc::new(Blocks { file: directory.create_unnamed()?, unused: Mutex::default() });
        *current = Arc::downgrade(&blocks);
        Ok(blocks)
    }
}

/// Bytes in the spool. Reading and dropping them may block.
pub(super) struct Spooled {
    blocks: Arc<Blocks>,
    offsets: Vec<u64>,
    _space: Grant,
}

impl Spooled {
    /// Reads `length` bytes from a position, or fewer if a block ends there.
    pub fn read(&self, position: usize, length: usize) -> io::Result<Bytes> {
        let within = position % BLOCK_BYTES;
        let mut bytes = vec![0; length.min(BLOCK_BYTES - within)];
        self.blocks
            .file
            .read_exact_at(&mut bytes, self.offsets[position / BLOCK_BYTES] + within as u64)?;
        Ok(bytes.into())
    }
}

impl Drop for Spooled {
    fn drop(&mut self) {
        // Free the blocks by punching holes. If that fails, closing the file frees them later.
        let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        for offset in &self.offsets {
            let _ = fallocate(&self.blocks.file, hole, *offset, BLOCK_BYTES as u64);
        }
        lock(&self.blocks.unused).gaps.append(&mut self.offsets);
    }
}
