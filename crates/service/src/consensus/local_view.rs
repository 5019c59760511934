//! Direct reads of this node's replica, for the client APIs.

use identity::FeatureLevel;
use kv::v2::Node;
use kv::{Key, KeyListing, KeyResponse, RequestError, Scope};
use raft::ReplicaId;

/// A view of the local replica. It contacts no other node, so its results may be stale.
pub trait LocalView: Send + Sync {
    /// Reads a key, as [`Command::Get`](kv::Command::Get) would. Runs on a thread that serves HTTP,
    /// so it must not block on anything but the store.
    fn get(&self, key: &Key) -> Result<KeyResponse, RequestError>;

    /// Lists the live records under a prefix. [`Scope::All`] runs on a thread
    /// that may block, [`Scope::Any`] on one that serves HTTP.
    fn list(&self, prefix: &str, scope: Scope) -> Result<KeyListing, RequestError>;

    /// Passes a consistent snapshot of all v2 nodes to `take` in chunks, until it returns false.
    /// Returns the last applied Raft log index. Runs on a thread that may block.
    fn export_nodes(&self, take: &mut dyn FnMut(Vec<Node>) -> bool) -> Result<u64, RequestError>;

    /// The members of the cluster, in the order of their ids.
    fn members(&self) -> Vec<MemberView>;

    /// Whether the member list already has this node's name and client URL.
    fn show_this_node(&self) -> bool;

    /// The protocol's state, for diagnostics. Must not block.
    fn describe(&self) -> serde_json::Value;

    /// A hash of all keys, for comparing nodes. It may be slow, and runs on a thread that may
    /// block.
    fn hash(&self) -> Result<serde_json::Value, RequestError>;

    /// False while the replica's state may differ from the cluster's. Reads then use a quorum.
    fn serves_stale_reads(&self) -> bool {
        true
    }

    /// The feature level that the cluster was bootstrapped at, if this replica has yet to apply it.
    fn level_due(&self) -> Option<FeatureLevel> {
        None
    }

    /// The feature level that this replica has applied.
    fn feature_level(&self) -> FeatureLevel {
        FeatureLevel::BASE
    }
}

/// A member of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberView {
    /// The ID that Raft and membership changes use for this member.
    pub id: ReplicaId,
    /// The node's name, which is empty until the node has started once.
    pub name: String,
    /// The base URL of its peer listener.
    pub peer_url: String,
    /// The base URL of its client listener, once it is known.
    pub client_url: Option<String>,
    /// False for a learner.
    pub is_voter: bool,
    /// True for at most one member.
    pub is_leader: bool,
}
