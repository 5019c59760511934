//! The log as far as it is in memory, and what else a replica knows of itself.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::log_sizes::LogSizes;
use super::log_tail::LogTail;
use crate::membership::generations::ReplicaGenerations;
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
}

/// The log as far as it is in memory.
pub type SharedLog = Arc<Mutex<LogIndex>>;

/// The largest read of the log, and the largest write of a snapshot, in bytes.
pub const CHUNK_BYTES: usize = 1 << 20;
