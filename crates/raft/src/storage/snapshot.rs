//! Snapshots: all rows of the state and the members as of one entry.
//!
//! The applied state on a replica's disk already serves as a snapshot. Replicas stream it
//! ([`incoming`](super::incoming), `transport::sending`); files are for programs that ask for one.
//!
//! The header's version byte is the state's feature level (data format version). A snapshot covers
//! only `Space::State`, so all replicated data belongs in its [rows](crate::machine::rows).

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::log::CHUNK_BYTES;
use crate::format;
use crate::machine::state::{Members, Summary, rows};
use crate::message::SnapshotChunk;
use crate::types::{LogId, SnapshotMeta, position_of};
use disk::{
    DiskView, Received, SnapshotError, SnapshotFile, SnapshotLock, SnapshotReceiver,
    SnapshotWriter, check_space, decode, encode_at, encoded_level, prepare_snapshots,
    remove_snapshot,
};
use identity::{ClusterId, FeatureLevel, OwnCluster};
use util::lock;

/// The header that precedes the rows of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// The ID of the cluster whose state the snapshot holds.
    pub cluster: ClusterId,
    /// The last entry that it covers, and the membership then.
    #[serde(with = "format")]
    pub meta: SnapshotMeta,
    /// The modified index of the newest change.
    pub changes: u64,
    /// The members, with their profiles and nonces.
    pub members: Members,
}

/// Where blocking disk I/O runs.
#[derive(Clone, Copy, Debug)]
pub enum Blocking {
    /// On threads for blocking work, as in a node.
    OnThreads,
    /// On the caller's thread, as in a simulation.
    AtOnce,
}

impl Blocking {
    pub(crate) async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        match self {
            Blocking::OnThreads => tokio::task::spawn_blocking(work).await?,
            Blocking::AtOnce => work(),
        }
    }
}

/// The snapshot files that a replica sends and receives. No other replica can use their directory
/// until the last clone is dropped.
#[derive(Clone)]
pub struct Snapshots {
    cluster: OwnCluster,
    lock: Arc<SnapshotLock>,
    pub(crate) blocking: Blocking,
    /// The newest snapshot, up to which the log may be purged.
    newest: Arc<Mutex<Option<SnapshotMeta>>>,
    /// The file that was written last, which is reused for further receivers.
    written: Arc<Mutex<Option<Written>>>,
    /// Held while a file is being written.
    writing: Arc<tokio::sync::Mutex<()>>,
    incoming: Arc<Mutex<SnapshotReceiver>>,
}

struct Written {
    meta: SnapshotMeta,
    file: SnapshotFile,
    /// When the file was written or last read.
    used: Instant,
}

/// How long an unused file is kept: long enough for the retry to an unreachable member.
const UNUSED_FILE_STAYS: Duration = Duration::from_secs(10);

/// How long a partial file is kept without a new chunk: longer than a chunk may take.
const PARTIAL_FILE_STAYS: Duration = Duration::from_secs(60);

impl Snapshots {
    /// Opens the directory, and removes the snapshot files left over from an earlier run.
    pub fn open(
        directory: &Path,
        cluster: OwnCluster,
        blocking: Blocking,
    ) -> Result<Self, SnapshotError> {
        let (lock, files) = prepare_snapshots(directory)?;
        let mut leftovers = files.iter().filter(|path| is_snapshot(path));
        leftovers.try_for_each(|path| remove_snapshot(lock.directory(), path))?;
        let incoming = SnapshotReceiver::new(lock.directory());
        Ok(Snapshots {
            cluster,
            lock: Arc::new(lock),
            blocking,
            newest: Arc::default(),
            written: Arc::default(),
            writing: Arc::default(),
            incoming: Arc::new(Mutex::new(incoming)),
        })
    }

    /// The metadata of the newest snapshot.
    pub fn newest(&self) -> Option<SnapshotMeta> {
        lock(&self.newest).clone()
    }

    /// The last entry that the newest snapshot covers.
    pub(crate) fn newest_index(&self) -> Option<u64> {
        lock(&self.newest).as_ref()?.last_log_id.map(|id| id.index)
    }

    /// Records the state on the disk as the newest snapshot.
    pub fn note(&self, meta: SnapshotMeta) {
        *lock(&self.newest) = Some(meta);
    }

    /// Returns the file that was written last, if it covers the entry `upto`. Otherwise writes a
    /// new file from the view that `moment` resolves to.
    pub async fn file(
        &self,
        upto: Option<LogId>,
        moment: impl Future<Output = io::Result<(DiskView, Summary)>>,
    ) -> io::Result<(SnapshotMeta, SnapshotFile)> {
        let writing = self.writing.clone().lock_owned().await;
        if let Some(written) = lock(&self.written).as_mut()
            && written.meta.last_log_id >= upto
        {
            written.used = Instant::now();
            return Ok((written.meta.clone(), written.file.clone()));
        }
        let (view, summary) = moment.await?;
        let snapshots = self.clone();
        let write = move || {
            // The lock is held until the write ends, even if the caller is cancelled.
            let _writing = writing;
            snapshots.write(&view, &summary)
        };
        self.blocking.run(write).await
    }

    /// The directory of the snapshot files.
    pub fn directory(&self) -> &Path {
        self.lock.directory().location()
    }

    /// Fails if the disk lacks space for a snapshot file of a state of this size.
    pub fn check_space(&self, state_bytes: u64) -> io::Result<()> {
        check_space(self.lock.directory(), state_bytes).map_err(io::Error::other)
    }

    /// Removes the written file and any partly received file, if they have been unused for a while.
    pub fn remove_unused(&self) {
        // Skip the partial file if its lock is held: it is then being written or read.
        if let Ok(mut incoming) = self.incoming.try_lock() {
            incoming.give_up_after(PARTIAL_FILE_STAYS);
        }
        let is_unused = |written: &mut Written| written.used.elapsed() > UNUSED_FILE_STAYS;
        let unused = lock(&self.written).take_if(is_unused);
        unused.iter().for_each(|unused| self.remove(&unused.file));
    }

    pub(crate) fn header(&self, summary: &Summary) -> io::Result<Vec<u8>> {
        let cluster = self.cluster.get();
        let header = SnapshotHeader {
            cluster: cluster.ok_or_else(|| io::Error::other("the cluster is not known yet"))?,
            meta: summary.snapshot_meta(),
            changes: summary.applied.changes,
            members: Members::clone(&summary.members),
        };
        Ok(encode_at(summary.level, &header))
    }

    fn write(
        &self,
        view: &DiskView,
        summary: &Summary,
    ) -> io::Result<(SnapshotMeta, SnapshotFile)> {
        let meta = summary.snapshot_meta();
        let (header, failed) = (self.header(summary)?, io::Error::other::<SnapshotError>);
        let create = SnapshotWriter::create(self.lock.directory(), &name(&meta), &header);
        let mut writer = create.map_err(failed)?;
        for row in rows(view, summary.state_number) {
            let (key, value) = row.map_err(io::Error::other)?;
            writer.push(key, value).map_err(failed)?;
        }
        let file = writer.finish().map_err(failed)?;
        let written = Written { meta: meta.clone(), file: file.clone(), used: Instant::now() };
        let old = lock(&self.written).replace(written);
        old.iter().filter(|old| old.file.path != file.path).for_each(|old| self.remove(&old.file));
        Ok((meta, file))
    }

    /// Removes a file that was sent or installed. Readers that have it open can still finish.
    pub fn discard(&self, file: &SnapshotFile) {
        lock(&self.written).take_if(|written| written.file.path == file.path);
        self.remove(file);
    }

    fn remove(&self, file: &SnapshotFile) {
        // Another sender may have removed it already. Leftovers are removed at the next start.
        if let Err(error) = remove_snapshot(self.lock.directory(), &file.path) {
            log::debug!("{error}");
        }
    }

    /// Writes a chunk that a leader sent. Returns the file once it is complete.
    pub async fn receive(&self, chunk: SnapshotChunk) -> io::Result<Received> {
        let incoming = self.incoming.clone();
        let SnapshotChunk { meta, offset, data, total_bytes, .. } = chunk;
        let work = move || {
            let taken = lock(&incoming).take(&name(&meta), offset, &data, total_bytes);
            taken.map_err(io::Error::other)
        };
        self.blocking.run(work).await
    }

    /// Reads a chunk of a file.
    pub async fn read_at(&self, file: &SnapshotFile, offset: u64) -> io::Result<Bytes> {
        lock(&self.written).iter_mut().for_each(|written| written.used = Instant::now());
        let file = file.clone();
        self.blocking.run(move || file.read_at(offset, CHUNK_BYTES).map_err(io::Error::other)).await
    }
}

const EXTENSION: &str = "snap";

/// Whether [`name`] could have produced this file name. Other files are the operator's.
fn is_snapshot(path: &Path) -> bool {
    let is_number = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
    let numbers = path.file_stem().and_then(|stem| stem.to_str()?.split_once('-'));
    path.extension().is_some_and(|extension| extension == EXTENSION)
        && numbers.is_some_and(|(term, index)| is_number(term) && is_number(index))
}

/// The file name of a snapshot. Names sort in log order.
fn name(meta: &SnapshotMeta) -> String {
    let (term, index) = meta.last_log_id.map_or((0, 0), position_of);
    format!("{term:016x}-{index:016x}.{EXTENSION}")
}

impl SnapshotHeader {
    /// Decodes a header, and returns it with its feature level.
    pub fn decode(bytes: &[u8]) -> Result<(Self, FeatureLevel), String> {
        encoded_level(bytes).and_then(|level| Ok((decode(bytes)?, level)))
    }
}
