//! Snapshots: all rows of the state and the members as of one entry.
//!
//! The applied state on a replica's disk already serves as a snapshot. Replicas stream it
//! ([`incoming`](super::incoming), `transport::snapshot_sender`).
//!
//! The header's version byte is the state's feature level (data format version). A snapshot covers
//! only `Space::State`, so all replicated data belongs in its [rows](crate::state_machine::rows).

use std::io;
use std::sync::{Arc, Mutex};

use identity::{ClusterId, FeatureLevel, OwnCluster};
use os::lock;
use serde::{Deserialize, Serialize};
use storage::{
    DiskView, SnapshotError, SnapshotSource, Space, Staged, decode, encode_at, encoded_level,
};

use super::log::CHUNK_BYTES;
use crate::format;
use crate::state_machine::state::{Members, State, Summary};
use crate::types::SnapshotMeta;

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

/// Remembers a replica's newest snapshot, and encodes its state for other replicas.
#[derive(Clone)]
pub struct Snapshots {
    cluster: OwnCluster,
    pub(crate) blocking: Blocking,
    /// The newest snapshot, up to which the log may be purged.
    newest: Arc<Mutex<Option<SnapshotMeta>>>,
}

impl Snapshots {
    /// Starts without a snapshot.
    pub fn new(cluster: OwnCluster, blocking: Blocking) -> Self {
        Snapshots { cluster, blocking, newest: Arc::default() }
    }

    /// The metadata of the newest snapshot.
    pub(crate) fn newest(&self) -> Option<SnapshotMeta> {
        lock(&self.newest).clone()
    }

    /// The last entry that the newest snapshot covers.
    pub(crate) fn newest_index(&self) -> Option<u64> {
        lock(&self.newest).as_ref()?.last_log_id.map(|id| id.index)
    }

    /// Records the state on the disk as the newest snapshot.
    pub(crate) fn note(&self, meta: SnapshotMeta) {
        *lock(&self.newest) = Some(meta);
    }

    /// Encodes a view of the state as a snapshot. This blocks while it visits all keys.
    pub(crate) fn source(&self, view: DiskView, summary: &Summary) -> io::Result<SnapshotSource> {
        let cluster = self.cluster.get();
        let header = SnapshotHeader {
            cluster: cluster.ok_or_else(|| io::Error::other("the cluster is not known yet"))?,
            meta: summary.snapshot_meta(),
            changes: summary.applied.changes,
            members: Members::clone(&summary.members),
        };
        let header = encode_at(summary.level, &header);
        Ok(SnapshotSource::new(view, Space::State(summary.state_number), &header))
    }
}

/// Streams a snapshot to a replica in the same process, which can then install it.
pub fn stage(mut source: SnapshotSource, receiver: &State) -> Result<Staged, SnapshotError> {
    let mut sink = receiver.snapshot_sink(source.total_bytes())?;
    while sink.received_bytes() < source.total_bytes() {
        sink.write(&source.read_at(sink.received_bytes(), CHUNK_BYTES)?)?;
    }
    sink.finish()
}

impl SnapshotHeader {
    /// Decodes a header, and returns it with its feature level.
    pub fn decode(bytes: &[u8]) -> Result<(Self, FeatureLevel), String> {
        encoded_level(bytes).and_then(|level| Ok((decode(bytes)?, level)))
    }
}
