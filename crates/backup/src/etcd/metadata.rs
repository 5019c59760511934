//! The metadata that a node sends with an etcd snapshot.

use serde::{Deserialize, Serialize};

/// The line of JSON before the snapshot in a response to `GET /v2/admin/backup?format=etcd`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SnapshotMetadata {
    /// The length of the snapshot.
    pub size_bytes: u64,
    /// The revision of the snapshot.
    pub revision: i64,
    /// Whether a quorum confirmed that the snapshot has all acknowledged writes.
    pub is_current: bool,
    /// Whether the cluster has raw or v2 keys, which the snapshot lacks.
    pub has_v2_keys: bool,
}
