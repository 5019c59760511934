//! The in-memory part of the Raft log, and the replica's other metadata.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use identity::{ClusterId, Nonce, ReplicaId};
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::log_sizes::LogSizes;
use super::log_tail::LogTail;
use crate::support::recent::Recent;
use crate::types::generations::ReplicaGenerations;
use crate::types::{LogId, Vote};

/// The cluster that a replica belongs to.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClusterRecord {
    /// The ID that distinguishes the cluster from all others.
    pub cluster: ClusterId,
    /// The nonces of the initial members, if this replica is one of them.
    pub founders: BTreeMap<ReplicaId, Nonce>,
}

/// The bounds of the Raft log and the replica's vote, shared with the readers of the log.
#[derive(Default)]
pub struct LogIndex {
    /// A random number that was generated when the store was created.
    pub nonce: Nonce,
    /// The cluster, if it is known.
    pub cluster_record: Option<ClusterRecord>,
    /// Whether release 0.3.0 converted the store from etcd. If so, the replica does not bootstrap a
    /// cluster, even with an empty log.
    pub(crate) was_converted: bool,
    /// The counters by which stale copies of a store are detected ("generations"): this store's,
    /// and the other members', which may not be durable yet.
    pub generations: ReplicaGenerations,
    /// The vote that is durable.
    pub vote: Option<Vote>,
    /// The last entry that was removed from the front.
    pub purged: Option<LogId>,
    /// The last entry, which equals `purged` when the log is empty.
    pub last: Option<LogId>,
    /// The newest entries.
    pub tail: LogTail,
    /// The size of each entry, so that the log can be bounded in bytes.
    pub sizes: LogSizes,
    /// When the sync in progress began.
    pub writing_since: Option<Instant>,
    /// When the current unsynced write to the disk began. Such a write may wait for disk space.
    pub(crate) staging_since: Option<Instant>,
    /// The latencies of the latest syncs of entries. `synced_at` is when the last one finished.
    pub(crate) sync_times: Recent,
    pub(crate) synced_at: Option<Instant>,
}

/// A disk counts as slow from this sync latency on, where the sync dominates a write's latency.
const SLOW_SYNC: Duration = Duration::from_millis(1);

impl LogIndex {
    /// The term of the durable vote.
    pub(crate) fn term(&self) -> u64 {
        self.vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// Since when the oldest pending write has been waiting for the disk.
    pub(crate) fn waiting_since(&self) -> Option<Instant> {
        self.writing_since.into_iter().chain(self.staging_since).min()
    }

    /// Whether syncs are so slow that it is worth CPU time to share and overlap them.
    pub(crate) fn has_slow_disk(&self) -> bool {
        self.sync_times.median() >= Some(SLOW_SYNC)
    }
}

/// A shared handle on the in-memory part of the Raft log.
pub type SharedLog = Arc<Mutex<LogIndex>>;

/// The largest read of the log, and the largest write of a snapshot, in bytes.
pub const CHUNK_BYTES: usize = 1 << 20;
