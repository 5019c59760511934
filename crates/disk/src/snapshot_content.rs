//! What is in the file of a snapshot.
//!
//! A file is `gryasnp`, the version (one byte), and frames: first the header, then
//! blocks of records, and an empty one at the end. A frame is the length of its
//! content (`u32`), a checksum (`u64`, both little-endian), and the content; that of
//! a block is its records in postcard.
//!
//! The checksum is the XXH3 of the content, seeded with the checksum before it. So
//! it also finds what is missing, doubled or out of place. It guards against
//! accidents, not against forgers.

use std::fs::{self, File};
use std::io::Write;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::disk::Pair;
use super::snapshot_file::{
    MAGIC, SnapshotError, SnapshotFile, TEMPORARY, failed, path_of, publish,
};
use super::writes::Writes;

/// What stands before the content of a frame, in bytes.
const HEAD_BYTES: usize = 4 + 8;
/// A block is written before it would become larger than this, in bytes.
const BLOCK_BYTES: usize = 64 << 10;
/// The most that is believed of a length in the file, in bytes: a block has one record
/// at least, with a value of up to 10 MiB.
const MAX_FRAME_BYTES: usize = 11 << 20;

/// Writes a snapshot. What was not finished is removed when this is dropped.
pub struct SnapshotWriter {
    file: File,
    path: PathBuf,
    temporary: PathBuf,
    block: Vec<Pair>,
    block_bytes: usize,
    checksum: u64,
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        // One that was finished has another name.
        let _ = fs::remove_file(&self.temporary);
    }
}

impl SnapshotWriter {
    /// Begins a file. The header is what [`SnapshotReader::header`] gives back.
    pub fn create(directory: &Path, name: &str, header: &[u8]) -> Result<Self, SnapshotError> {
        let path = path_of(directory, name)?;
        let temporary = directory.join(format!("{name}.{TEMPORARY}"));
        let file =
            durable_log::create_private(&temporary).map_err(failed(&temporary, "creating it"))?;
        let (block, block_bytes, checksum) = (Vec::new(), 0, 0);
        let mut writer = SnapshotWriter { file, path, temporary, block, block_bytes, checksum };
        writer.write(MAGIC)?;
        writer.write_frame(header)?;
        Ok(writer)
    }

    /// Adds a record.
    pub fn push(&mut self, key: Bytes, value: Bytes) -> Result<(), SnapshotError> {
        let bytes = key.len() + value.len();
        if self.block_bytes + bytes > BLOCK_BYTES {
            self.write_block()?;
        }
        self.block_bytes += bytes;
        self.block.push((key, value));
        Ok(())
    }

    /// Ends the file, waits until it is on the disk, and names it.
    pub fn finish(mut self) -> Result<SnapshotFile, SnapshotError> {
        self.write_block()?;
        self.write_frame(b"")?;
        publish(&self.file, &self.temporary, &self.path)
    }

    fn write_block(&mut self) -> Result<(), SnapshotError> {
        let block = std::mem::take(&mut self.block);
        self.block_bytes = 0;
        match block.is_empty() {
            true => Ok(()),
            false => {
                let content = postcard::to_stdvec(&block);
                self.write_frame(&content.expect("encoding into memory cannot fail"))
            }
        }
    }

    /// # Panics
    ///
    /// When no reader would believe the length.
    fn write_frame(&mut self, content: &[u8]) -> Result<(), SnapshotError> {
        assert!(content.len() <= MAX_FRAME_BYTES, "{} bytes at once", content.len());
        self.checksum = xxh3_64_with_seed(content, self.checksum);
        let length = (content.len() as u32).to_le_bytes();
        self.write(&[&length, &self.checksum.to_le_bytes()[..], content].concat())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), SnapshotError> {
        self.file.write_all(bytes).map_err(failed(&self.temporary, "writing it"))
    }
}

/// Reads a snapshot from its beginning, and takes no more memory than a block.
///
/// What was read counts only when the end was reached: the file may lack its end.
pub struct SnapshotReader {
    file: SnapshotFile,
    /// Where the next byte is read.
    offset: u64,
    checksum: u64,
    header: Bytes,
    is_at_end: bool,
}

impl SnapshotReader {
    /// Opens a file and checks its header.
    pub fn open(path: &Path) -> Result<Self, SnapshotError> {
        Self::new(&SnapshotFile::open(path)?)
    }

    /// Reads a file that may have been removed meanwhile.
    pub fn new(file: &SnapshotFile) -> Result<Self, SnapshotError> {
        let (header, checksum, is_at_end) = (Bytes::new(), 0, false);
        let mut reader =
            SnapshotReader { file: file.clone(), offset: 0, checksum, header, is_at_end };
        let magic = reader.read(MAGIC.len())?;
        if magic[..7] != MAGIC[..7] {
            return Err(reader.damaged(0, "this is not a snapshot"));
        }
        if magic[7] != MAGIC[7] {
            let why = format!("format {} is unknown, this program reads {}", magic[7], MAGIC[7]);
            return Err(reader.damaged(7, &why));
        }
        reader.header = reader.read_frame()?;
        Ok(reader)
    }

    /// What the writer gave to [`SnapshotWriter::create`].
    pub fn header(&self) -> &Bytes {
        &self.header
    }

    /// The next records, in the order in which they were written. `None` when
    /// the file is at its end and all of it was right.
    pub fn next_block(&mut self) -> Result<Option<Vec<Pair>>, SnapshotError> {
        if self.is_at_end {
            return Ok(None);
        }
        let at = self.offset;
        let block = self.read_frame()?;
        if !block.is_empty() {
            let pairs: Option<Vec<Pair>> = postcard::from_bytes(&block).ok();
            // A peer may have made it up.
            let is_key = |(key, _): &Pair| (1..=Writes::MAX_KEY_BYTES).contains(&key.len());
            let pairs = pairs.filter(|pairs| pairs.iter().all(is_key));
            return pairs
                .map(Some)
                .ok_or_else(|| self.damaged(at, "the block does not contain valid records"));
        }
        if self.offset != self.file.size_bytes {
            return Err(
                self.damaged(self.offset, "unexpected data follows the end of the snapshot")
            );
        }
        self.is_at_end = true;
        Ok(None)
    }

    /// Reads what is left, to check it.
    pub fn verify(mut self) -> Result<(), SnapshotError> {
        while self.next_block()?.is_some() {}
        Ok(())
    }

    fn read_frame(&mut self) -> Result<Bytes, SnapshotError> {
        let at = self.offset;
        let head = self.read(HEAD_BYTES)?;
        let (length, checksum) = head.split_at(4);
        let length = u32::from_le_bytes(length.try_into().expect("four bytes")) as usize;
        // The length may be damaged: memory is taken only for what can be there.
        if length > MAX_FRAME_BYTES {
            return Err(self.damaged(at, &format!("a length of {length} bytes")));
        }
        let content = self.read(length)?;
        self.checksum = xxh3_64_with_seed(&content, self.checksum);
        match self.checksum.to_le_bytes() == checksum {
            true => Ok(content),
            false => Err(self.damaged(at, "a checksum is wrong")),
        }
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
