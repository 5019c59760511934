//! The format of a Raft snapshot file.
//!
//! A file is `gryasnp`, the version (one byte), and frames: first the header, then
//! blocks of records, and an empty one at the end. A frame is the length of its
//! content (`u32`), a checksum (`u64`, both little-endian), and the content. A block's content is
//! its records in postcard.
//!
//! The checksum is the XXH3 of the content, seeded with the previous checksum. So it also detects
//! missing, duplicated and reordered frames. It guards against accidents, not against forgery.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use bytes::Bytes;
use durable_log::{Directory, RealDirectory};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::disk::Pair;
use super::snapshot_file::{
    MAGIC, SnapshotError, SnapshotFile, TEMPORARY, check_name, failed, publish,
};
use super::writes::Writes;

/// The size of a frame's length and checksum, in bytes.
pub(super) const HEAD_BYTES: usize = 4 + 8;
/// A block is written before it would become larger than this, in bytes.
pub(super) const BLOCK_BYTES: usize = 64 << 10;
/// The largest frame length that a reader accepts, in bytes. It exceeds `BLOCK_BYTES` because a
/// block holds at least one record, whose value may have up to 10 MiB.
const MAX_FRAME_BYTES: usize = 11 << 20;

/// The checksum of the latest frame, which seeds the next frame's checksum.
#[derive(Clone, Copy, Default)]
pub(super) struct Chain(u64);

impl Chain {
    /// Appends a frame whose content `write` appends.
    ///
    /// # Panics
    ///
    /// If the content exceeds `MAX_FRAME_BYTES`.
    pub fn write(&mut self, to: &mut Vec<u8>, write: impl FnOnce(&mut Vec<u8>)) {
        let begin = to.len();
        to.resize(begin + HEAD_BYTES, 0);
        write(to);
        let (head, content) = to[begin..].split_at_mut(HEAD_BYTES);
        assert!(content.len() <= MAX_FRAME_BYTES, "{} bytes at once", content.len());
        self.0 = xxh3_64_with_seed(content, self.0);
        head[..4].copy_from_slice(&(content.len() as u32).to_le_bytes());
        head[4..].copy_from_slice(&self.0.to_le_bytes());
    }

    /// Verifies the next frame's content against the checksum in `head`, and advances the chain.
    pub fn check(&mut self, head: &[u8], content: &[u8]) -> Result<(), String> {
        self.0 = xxh3_64_with_seed(content, self.0);
        (self.0.to_le_bytes() == head[4..])
            .then_some(())
            .ok_or_else(|| "a checksum is wrong".into())
    }
}

/// The content length in a frame's header. It may be corrupt, so it is checked against the limit.
pub(super) fn content_bytes(head: &[u8]) -> Result<usize, String> {
    let length = u32::from_le_bytes(head[..4].try_into().expect("four bytes")) as usize;
    (length <= MAX_FRAME_BYTES)
        .then_some(length)
        .ok_or_else(|| format!("a length of {length} bytes"))
}

pub(super) fn check_magic(magic: &[u8]) -> Result<(), (u64, String)> {
    if magic[..7] != MAGIC[..7] {
        return Err((0, "this is not a snapshot".into()));
    }
    let why = || format!("format {} is unknown, this program reads {}", magic[7], MAGIC[7]);
    (magic[7] == MAGIC[7]).then_some(()).ok_or_else(|| (7, why()))
}

pub(super) fn write_block(to: &mut Vec<u8>, block: &[Pair]) {
    postcard::to_io(block, to).expect("encoding into memory cannot fail");
}

/// Parses and validates a block, which may come from a peer. The records share its memory.
pub(super) fn read_block(block: &Bytes) -> Result<Vec<Pair>, String> {
    let pairs: Option<Vec<(&[u8], &[u8])>> = postcard::from_bytes(block).ok();
    let is_key = |(key, _): &(&[u8], &[u8])| (1..=Writes::MAX_KEY_BYTES).contains(&key.len());
    let pairs = pairs.filter(|pairs| pairs.len() <= BLOCK_BYTES && pairs.iter().all(is_key));
    let pairs = pairs.ok_or("the block does not contain valid records")?.into_iter();
    Ok(pairs.map(|(key, value)| (block.slice_ref(key), block.slice_ref(value))).collect())
}

/// Writes a snapshot file. Dropping the writer removes an unfinished file.
pub struct SnapshotWriter {
    file: File,
    directory: RealDirectory,
    name: String,
    temporary: String,
    block: Vec<Pair>,
    block_bytes: usize,
    chain: Chain,
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        // Remove the unfinished file. A finished one has been renamed, so this fails harmlessly.
        let _ = self.directory.remove(&self.temporary);
    }
}

impl SnapshotWriter {
    /// Creates a file. [`SnapshotReader::header`] later returns the header.
    pub fn create(
        directory: &RealDirectory,
        name: &str,
        header: &[u8],
    ) -> Result<Self, SnapshotError> {
        check_name(name)?;
        let temporary = format!("{name}.{TEMPORARY}");
        let file = directory.create_file(&temporary);
        let file = file.map_err(failed(&directory.path(&temporary), "creating it"))?;
        let (directory, name) = (directory.clone(), name.to_owned());
        let (block, block_bytes, chain) = (Vec::new(), 0, Chain::default());
        let mut writer =
            SnapshotWriter { file, directory, name, temporary, block, block_bytes, chain };
        writer.write(MAGIC)?;
        writer.write_frame(|to| to.extend(header))?;
        Ok(writer)
    }

    /// Appends a key and its value to the snapshot.
    pub fn push(&mut self, key: Bytes, value: Bytes) -> Result<(), SnapshotError> {
        let bytes = key.len() + value.len();
        if self.block_bytes + bytes > BLOCK_BYTES {
            self.write_block()?;
        }
        self.block_bytes += bytes;
        self.block.push((key, value));
        Ok(())
    }

    /// Ends the file, syncs it, and renames it to its final name.
    pub fn finish(mut self) -> Result<SnapshotFile, SnapshotError> {
        self.write_block()?;
        self.write_frame(|_| ())?;
        publish(&self.directory, &self.file, &self.temporary, &self.name)
    }

    fn write_block(&mut self) -> Result<(), SnapshotError> {
        let block = std::mem::take(&mut self.block);
        self.block_bytes = 0;
        match block.is_empty() {
            true => Ok(()),
            false => self.write_frame(|to| write_block(to, &block)),
        }
    }

    fn write_frame(&mut self, write: impl FnOnce(&mut Vec<u8>)) -> Result<(), SnapshotError> {
        let mut frame = Vec::new();
        self.chain.write(&mut frame, write);
        self.write(&frame)
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        let written = self.file.write_all(bytes);
        written.map_err(failed(&self.directory.path(&self.temporary), "writing it"))
    }
}

/// Reads a snapshot from its beginning, holding only one block in memory.
///
/// The records can be trusted only once the end is reached, because the file may be truncated.
pub struct SnapshotReader {
    file: SnapshotFile,
    /// Where the next byte is read.
    offset: u64,
    chain: Chain,
    header: Bytes,
    is_at_end: bool,
}

impl SnapshotReader {
    /// Opens a file and checks its header.
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        Self::new(&SnapshotFile::open(path)?)
    }

    /// Starts reading an open snapshot and checks its header. The file may already be unlinked.
    pub fn new(file: &SnapshotFile) -> Result<Self, SnapshotError> {
        let (header, chain, is_at_end) = (Bytes::new(), Chain::default(), false);
        let mut reader = SnapshotReader { file: file.clone(), offset: 0, chain, header, is_at_end };
        check_magic(&reader.read(MAGIC.len())?).map_err(|(at, why)| reader.damaged(at, &why))?;
        reader.header = reader.read_frame()?;
        Ok(reader)
    }

    /// The header that was passed to [`SnapshotWriter::create`].
    pub fn header(&self) -> &Bytes {
        &self.header
    }

    /// The next records, in the order in which they were written. Returns `None` at the end of a
    /// valid file.
    pub fn next_block(&mut self) -> Result<Option<Vec<Pair>>, SnapshotError> {
        if self.is_at_end {
            return Ok(None);
        }
        let at = self.offset;
        let block = self.read_frame()?;
        if !block.is_empty() {
            return read_block(&block).map(Some).map_err(|why| self.damaged(at, &why));
        }
        if self.offset != self.file.size_bytes {
            return Err(
                self.damaged(self.offset, "unexpected data follows the end of the snapshot")
            );
        }
        self.is_at_end = true;
        Ok(None)
    }

    /// Reads the rest of the file to verify it.
    pub fn verify(mut self) -> Result<(), SnapshotError> {
        while self.next_block()?.is_some() {}
        Ok(())
    }

    fn read_frame(&mut self) -> Result<Bytes, SnapshotError> {
        let at = self.offset;
        let head = self.read(HEAD_BYTES)?;
        let content = self.read(content_bytes(&head).map_err(|why| self.damaged(at, &why))?)?;
        self.chain.check(&head, &content).map_err(|why| self.damaged(at, &why))?;
        Ok(content)
    }

    fn read(&mut self, length: usize) -> Result<Bytes, SnapshotError> {
        let bytes = self.file.read_at(self.offset, length)?;
        if bytes.len() < length {
            return Err(self.damaged(self.file.size_bytes, "it ends too early"));
        }
        self.offset += length as u64;
        Ok(bytes)
    }

    fn damaged(&self, offset: u64, why: &str) -> SnapshotError {
        let path = self.file.path.display().to_string();
        SnapshotError::Damaged { path, offset, why: why.into() }
    }
}
