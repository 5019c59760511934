//! What readers share with the writer: the index, the segment files, and the frames (batches of
//! records) that are not yet on disk.
//!
//! Readers lock it only to find their records, and read them afterwards. The writer locks it only
//! to publish records that are already encoded. So no reader waits for a file that another thread
//! reads, writes or syncs.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::engine::file_system::{File, nonblocking};
use crate::engine::index::{Index, RecordLocation};

pub struct Readable {
    pub index: Index,
    pub files: BTreeMap<u32, Arc<dyn File>>,
    /// The frames that are not durable yet, oldest first.
    pub unwritten: VecDeque<Arc<FrameBytes>>,
}

impl Readable {
    /// Returns a readable source for the segment's bytes, up to and including the record at
    /// `place`.
    pub fn source(&self, place: RecordLocation) -> Source {
        let frames = self.unwritten.iter().filter(|frame| frame.segment == place.segment);
        let unwritten = frames.filter(|frame| frame.offset <= place.offset).cloned().collect();
        Source { file: self.files[&place.segment].clone(), unwritten }
    }
}

/// A frame in memory. Its records never change once they are published.
pub struct FrameBytes {
    pub segment: u32,
    pub offset: u32,
    /// The header, which means nothing until the frame is closed, and the records.
    bytes: RwLock<Vec<u8>>,
}

impl FrameBytes {
    pub fn new(segment: u32, offset: u32, bytes: Vec<u8>) -> Self {
        FrameBytes { segment, offset, bytes: bytes.into() }
    }

    pub fn read(&self) -> RwLockReadGuard<'_, Vec<u8>> {
        self.bytes.read().expect("nothing panics while it holds the lock")
    }

    pub fn write(&self) -> RwLockWriteGuard<'_, Vec<u8>> {
        self.bytes.write().expect("nothing panics while it holds the lock")
    }

    pub fn into_buffer(self) -> Vec<u8> {
        self.bytes.into_inner().expect("nothing panics while it holds the lock")
    }
}

/// The bytes of a segment. They stay readable even if cleaning removes the segment meanwhile,
/// because a file that is still held is not reused.
pub struct Source {
    file: Arc<dyn File>,
    /// The segment's newest frames, which are read from memory as the file may not have them yet.
    unwritten: Vec<Arc<FrameBytes>>,
}

impl Source {
    /// Creates the source for a segment that is completely on disk.
    pub fn written(file: Arc<dyn File>) -> Self {
        Source { file, unwritten: Vec::new() }
    }

    /// Starts reading a record ahead.
    pub fn prefetch(&self, place: RecordLocation) {
        self.file.prefetch(place.offset.into(), place.bytes.into());
    }

    /// Fills `buffer` from `offset`, and calls `on_miss` before it waits for the disk. Any bytes
    /// past the segment's last record are unspecified.
    pub fn read_at(&self, buffer: &mut [u8], offset: u32, on_miss: &dyn Fn()) -> io::Result<()> {
        let distance = |frame: &FrameBytes| frame.offset.saturating_sub(offset) as usize;
        let in_file = self.unwritten.first().map_or(usize::MAX, |it| distance(it));
        let in_file = in_file.min(buffer.len());
        if in_file > 0 && !self.file.read_cached_at(&mut buffer[..in_file], offset.into())? {
            on_miss();
            if nonblocking::gives_up() {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            self.file.read_at(&mut buffer[..in_file], offset.into())?;
        }
        for frame in &self.unwritten {
            let Some(to) = buffer.get_mut(distance(frame)..) else { break };
            let bytes = frame.read();
            let from = bytes.get(offset.saturating_sub(frame.offset) as usize..).unwrap_or(&[]);
            let length = from.len().min(to.len());
            to[..length].copy_from_slice(&from[..length]);
        }
        Ok(())
    }
}
