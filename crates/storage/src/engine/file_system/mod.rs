//! The file system interface of the storage engine (the *log*), and its implementation for real
//! files. Real directories are in `real.rs`. Tests use `simulated.rs`, whose files lose unsynced
//! data in a simulated power cut. A *segment* is one of the log's fixed-size data files.

pub(crate) mod displacement;
pub(crate) mod nonblocking;
pub(crate) mod real;
pub(crate) mod simulated;

use std::fs;
use std::io::{self, IoSliceMut};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustix::fs::{Advice, FallocateFlags, MemfdFlags, SeekFrom};
use rustix::io::{Errno, ReadWriteFlags, preadv2};

use crate::engine::format::frame::PHYSICAL_SECTOR;

/// A directory that belongs to one log.
pub trait Directory: Send + Sync + 'static {
    /// The names of its files, in no order.
    fn names(&self) -> io::Result<Vec<String>>;

    /// Creates an empty file, or truncates an existing one. It is durable once the directory is
    /// synced.
    fn create(&self, name: &str) -> io::Result<Arc<dyn File>>;

    /// Opens a file to read and write.
    fn open(&self, name: &str) -> io::Result<Arc<dyn File>>;

    /// Opens a file for reads that bypass the page cache, if that is possible.
    fn open_uncached(&self, name: &str) -> io::Result<Arc<dyn File>> {
        self.open(name)
    }

    /// Removes a file. Open handles can still read it.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Gives a file another name, atomically replacing any file of that name.
    fn rename(&self, name: &str, to: &str) -> io::Result<()>;

    /// Makes earlier creations, renames and removals of files durable.
    fn sync(&self) -> io::Result<()>;

    /// The free space in bytes; `u64::MAX` if the file system reports no size.
    fn free_bytes(&self) -> io::Result<u64>;

    /// The size of its file system, if that reports one.
    fn capacity_bytes(&self) -> Option<u64> {
        None
    }

    /// A file's path, for messages.
    fn path(&self, name: &str) -> PathBuf;

    /// Whether the path at which the directory was opened still leads to it. An error may be
    /// transient, and so proves nothing.
    fn is_at_its_path(&self) -> io::Result<bool> {
        Ok(true)
    }

    /// Whether a name in the directory still leads to this open file. An error may be transient.
    fn holds(&self, _name: &str, _file: &dyn File) -> io::Result<bool> {
        Ok(true)
    }
}

/// A file's device and inode numbers, which no other file has while it is open.
pub type FileId = (u64, u64);

pub fn file_id(metadata: &fs::Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

/// Creates a file of zeros in memory. Only the parts that are written take space.
pub fn create_in_memory(size_bytes: u64) -> io::Result<Arc<dyn File>> {
    let file = fs::File::from(rustix::fs::memfd_create("segment", MemfdFlags::CLOEXEC)?);
    file.set_len(size_bytes)?;
    Ok(Arc::new(file))
}

/// An open file. Threads may share it.
pub trait File: Send + Sync + 'static {
    /// The file's device and inode numbers, unless it is simulated.
    fn id(&self) -> io::Result<Option<FileId>> {
        Ok(None)
    }

    /// The file's size.
    fn size_bytes(&self) -> io::Result<u64>;

    /// Fills a buffer from the bytes at an offset.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;

    /// Like `read_at`, but returns false instead if the bytes are known not to be in the cache.
    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<bool> {
        self.read_at(buffer, offset).map(|()| true)
    }

    /// The first offset from `offset` on that is not in a hole. The bytes before it are zeros.
    fn skip_hole(&self, offset: u64) -> u64 {
        offset
    }

    /// Hints that a range will be read soon. It does not block, and may do nothing.
    fn prefetch(&self, _offset: u64, _bytes: u64) {}

    /// Writes bytes at an offset. Until the file is synced, each sector may be lost independently.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Allocates a range and fills it with zeros. If the file system supports it, this only
    /// changes metadata and writes no data.
    fn clear(&self, offset: u64, bytes: u64) -> io::Result<()>;

    /// Makes all earlier writes durable.
    fn sync(&self) -> io::Result<()>;
}

/// The pauses between retries of a failed read. Unlike a sync, a read is safe to retry.
const READ_PAUSES: [Duration; 3] =
    [Duration::from_millis(10), Duration::from_millis(200), Duration::from_secs(1)];

/// Whether the error is one that network storage reports while it is unreachable.
fn is_transient(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::IO | Errno::TIMEDOUT | Errno::NOTCONN))
}

impl File for fs::File {
    fn id(&self) -> io::Result<Option<FileId>> {
        Ok(Some(file_id(&self.metadata()?)))
    }

    fn size_bytes(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        for pause in READ_PAUSES {
            match self.read_exact_at(buffer, offset) {
                Err(error) if is_transient(&error) => std::thread::sleep(pause),
                result => return result,
            }
        }
        self.read_exact_at(buffer, offset)
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<bool> {
        match preadv2(self, &mut [IoSliceMut::new(buffer)], offset, ReadWriteFlags::NOWAIT) {
            Ok(bytes) => Ok(bytes == buffer.len()),
            Err(Errno::AGAIN) => Ok(false),
            // Not every file system supports NOWAIT. A plain read reports any other error.
            Err(_) => match self.read_exact_at(buffer, offset) {
                Err(error) if is_transient(&error) => Ok(false),
                result => result.map(|()| true),
            },
        }
    }

    fn skip_hole(&self, offset: u64) -> u64 {
        // This moves the file's position, which no read or write uses. After an error, the caller
        // reads the bytes instead.
        rustix::fs::seek(self, SeekFrom::Data(offset)).unwrap_or(offset)
    }

    fn prefetch(&self, offset: u64, bytes: u64) {
        // Ignore an error, because the read that follows will report it.
        let _ = rustix::fs::fadvise(self, offset, bytes.try_into().ok(), Advice::WillNeed);
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_all_at(bytes, offset)
    }

    fn clear(&self, offset: u64, bytes: u64) -> io::Result<()> {
        match rustix::fs::fallocate(self, FallocateFlags::ZERO_RANGE, offset, bytes) {
            Ok(()) => Ok(()),
            // Not every file system supports ZERO_RANGE. A plain write reports any other error.
            Err(_) => self.write_all_at(&vec![0; bytes as usize], offset),
        }
    }

    fn sync(&self) -> io::Result<()> {
        // Skip the metadata: the length of a segment never changes.
        self.sync_data()
    }
}

/// A file that was opened for direct reads, which need aligned memory, offsets and lengths.
pub struct Uncached(pub fs::File);

impl File for Uncached {
    fn size_bytes(&self) -> io::Result<u64> {
        self.0.size_bytes()
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let skipped = offset as usize % PHYSICAL_SECTOR;
        let length = (skipped + buffer.len()).next_multiple_of(PHYSICAL_SECTOR);
        let mut memory = vec![0; length + PHYSICAL_SECTOR];
        let start = memory.as_ptr().align_offset(PHYSICAL_SECTOR);
        let aligned = &mut memory[start..start + length];
        File::read_at(&self.0, aligned, offset - skipped as u64)?;
        buffer.copy_from_slice(&aligned[skipped..skipped + buffer.len()]);
        Ok(())
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn clear(&self, _: u64, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}
