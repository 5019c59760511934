//! Receives a snapshot file in chunks.

use std::fs::File;
use std::io::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use durable_log::{Directory, RealDirectory};

use super::snapshot_content::SnapshotReader;
use super::snapshot_file::{
    INCOMING, SnapshotError, SnapshotFile, check_name, check_space, failed, publish,
};

/// Receives the chunks of one file at a time. The file gets its final name once it is complete and
/// verified. The first chunk of a new file discards the previous one.
pub struct SnapshotReceiver {
    directory: RealDirectory,
    incoming: Option<Incoming>,
}

struct Incoming {
    name: String,
    /// When the latest chunk arrived.
    last: Instant,
    file: File,
    received_bytes: u64,
    total_bytes: u64,
}

/// The result of receiving a chunk.
#[derive(Debug)]
pub enum Received {
    /// The file is incomplete. The next chunk must start at this byte offset, whatever the offset
    /// of the last chunk was.
    Next(u64),
    /// The file is complete, verified and synced.
    Whole(SnapshotFile),
}

impl SnapshotReceiver {
    /// The size of the largest file that is accepted.
    pub const MAX_TOTAL_BYTES: u64 = 64 << 30;

    /// A receiver that puts files into a directory. No other receiver may work on it.
    pub fn new(directory: &RealDirectory) -> Self {
        SnapshotReceiver { directory: directory.clone(), incoming: None }
    }

    /// Receives the chunk at `offset` of the file `name`, which is `total_bytes` long. An
    /// out-of-order chunk is ignored, and the result gives the expected offset. After an error,
    /// the file must be sent again from its beginning.
    ///
    /// The call for the last chunk blocks until the file has been verified and synced.
    pub fn take(
        &mut self,
        name: &str,
        offset: u64,
        chunk: &[u8],
        total_bytes: u64,
    ) -> Result<Received, SnapshotError> {
        if offset == 0 && self.incoming.take().is_some() {
            // Remove the abandoned file first, because the new one may need its space.
            let _ = self.directory.remove(INCOMING);
        }
        let incoming = match self.incoming.take() {
            _ if offset == 0 => self.begin(name, total_bytes)?,
            Some(incoming) if incoming.name == name && incoming.total_bytes == total_bytes => {
                incoming
            }
            other => {
                self.incoming = other;
                return Ok(Received::Next(0));
            }
        };
        let result = self.append(incoming, offset, chunk);
        if result.is_err() {
            // Remove the partial file. If that fails, the next transfer or startup disposes of it.
            let _ = self.directory.remove(INCOMING);
        }
        result
    }

    fn begin(&self, name: &str, total_bytes: u64) -> Result<Incoming, SnapshotError> {
        check_name(name)?;
        if total_bytes > Self::MAX_TOTAL_BYTES {
            let why = format!("{total_bytes} bytes exceed the limit of {}", Self::MAX_TOTAL_BYTES);
            return Err(SnapshotError::Refused { name: name.into(), why });
        }
        check_space(&self.directory, total_bytes)?;
        let path = self.temporary();
        let file = self.directory.create_file(INCOMING).map_err(failed(&path, "creating it"))?;
        Ok(Incoming {
            name: name.into(),
            last: Instant::now(),
            file,
            received_bytes: 0,
            total_bytes,
        })
    }

    /// Discards an incomplete file if no chunk has arrived for this long, because its sender has
    /// stopped or is no longer the leader.
    pub fn give_up_after(&mut self, silence: Duration) {
        if self.incoming.take_if(|incoming| incoming.last.elapsed() > silence).is_some() {
            let _ = self.directory.remove(INCOMING);
        }
    }

    fn append(
        &mut self,
        mut incoming: Incoming,
        offset: u64,
        chunk: &[u8],
    ) -> Result<Received, SnapshotError> {
        incoming.last = Instant::now();
        if offset == incoming.received_bytes {
            let Incoming { total_bytes, received_bytes, .. } = incoming;
            if chunk.len() as u64 > total_bytes - received_bytes {
                let why = format!("more than its {total_bytes} bytes were sent");
                return Err(SnapshotError::Refused { name: incoming.name, why });
            }
            let write = incoming.file.write_all(chunk);
            write.map_err(failed(&self.temporary(), "writing it"))?;
            incoming.received_bytes += chunk.len() as u64;
        }
        let next = incoming.received_bytes;
        if next < incoming.total_bytes {
            self.incoming = Some(incoming);
            return Ok(Received::Next(next));
        }
        SnapshotReader::new(&SnapshotFile::open_in(&self.directory, INCOMING)?)?.verify()?;
        publish(&self.directory, &incoming.file, INCOMING, &incoming.name).map(Received::Whole)
    }

    /// The incoming file's path. It cannot collide with a snapshot, whose name has no leading dot.
    fn temporary(&self) -> PathBuf {
        self.directory.path(INCOMING)
    }
}
