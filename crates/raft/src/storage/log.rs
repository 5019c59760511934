//! The log as far as it is in memory, and what else a replica knows of itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::log_sizes::LogSizes;
use super::log_tail::LogTail;
use crate::membership::generations::ReplicaGenerations;
use crate::support::recent::Recent;
use crate::types::{LogId, Vote};
use identity::{ClusterId, Nonce, ReplicaId};

/// The cluster that a replica belongs to, and the nonces of its founders if it
/// is one of them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Belonging {
    /// The cluster.
    pub cluster: ClusterId,
    /// The nonces of the founders.
    pub founders: BTreeMap<ReplicaId, Nonce>,
}

/// Where the log begins and ends, and whom the replica voted for: shared with
/// those who read the log.
#[derive(Default)]
pub struct LogIndex {
    /// Drawn when the store was created.
    pub nonce: Nonce,
    /// The cluster, if it is known.
    pub belonging: Option<Belonging>,
    /// Whether release 0.3.0 converted it from etcd. Its founders write no first entry.
    pub(crate) was_converted: bool,
    /// Its own generation, and those of the others; what is known of the others
    /// may not be durable yet.
    pub generations: ReplicaGenerations,
    /// The vote that is durable.
    pub vote: Option<Vote>,
    /// The last entry that was removed from the front.
    pub purged: Option<LogId>,
    /// The last entry; that of `purged` when the log is empty.
    pub last: Option<LogId>,
    /// The newest entries.
    pub tail: LogTail,
    /// How large the entries are.
    pub sizes: LogSizes,
    /// Since when the disk owes an answer to the write that is under way.
    pub writing_since: Option<Instant>,
    /// The same for a write that is being staged, which may have to wait for space.
    pub(crate) staging_since: Option<Instant>,
    /// How long the latest entries took to become durable, and when the last ones did.
    pub(crate) sync_times: Recent,
    pub(crate) synced_at: Option<Instant>,
}

/// From this time on, a sync is the largest part of a write's latency.
const SLOW_SYNC: Duration = Duration::from_millis(1);

impl LogIndex {
    /// Since when the oldest write that is under way has been waiting for the disk.
    pub(crate) fn waiting_since(&self) -> Option<Instant> {
        self.writing_since.into_iter().chain(self.staging_since).min()
    }

    /// Whether it pays to spend CPU time on sharing and overlapping syncs.
    pub(crate) fn has_slow_disk(&self) -> bool {
        self.sync_times.median() >= Some(SLOW_SYNC)
    }
}

/// The log as far as it is in memory.
pub type SharedLog = Arc<Mutex<LogIndex>>;

/// The largest read of the log, and the largest write of a snapshot, in bytes.
pub const CHUNK_BYTES: usize = 1 << 20;
