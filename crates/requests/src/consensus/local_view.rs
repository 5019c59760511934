//! What the client APIs can read from this node's replica without a message.

use identity::FeatureLevel;
use kv::v2::Node;
use kv::{Answer, Key, Listed, Record, Refusal, Scope};
use raft::ReplicaId;

/// What a replica knows by itself: no other node is asked, so it may be old.
pub trait LocalView: Send + Sync {
    /// Reads a key, as [`Command::Get`](kv::Command::Get) would. Runs on a thread that serves HTTP: it
    /// must not wait for anything but the store.
    fn get(&self, key: &Key) -> Result<Answer, Refusal>;

    /// Lists the live records under a prefix. [`Scope::All`] runs on a thread
    /// that may block, [`Scope::Any`] on one that serves HTTP.
    fn list(&self, prefix: &str, scope: Scope) -> Result<Listed, Refusal>;

    /// Gives all live records of one moment to `take`, part by part, until that says false.
    /// Tells the entry up to which they are applied. Runs on a thread that may block.
    fn export(&self, take: &mut dyn FnMut(Vec<(Key, Record)>) -> bool) -> Result<u64, Refusal>;

    /// Like [`LocalView::export`], with TTLs and stored directories.
    fn export_nodes(&self, take: &mut dyn FnMut(Vec<Node>) -> bool) -> Result<u64, Refusal> {
        let to_node = |(key, record)| Node::from_record(key, record);
        self.export(&mut |records| take(records.into_iter().map(to_node).collect()))
    }

    /// The members of the cluster, in the order of their ids.
    fn members(&self) -> Vec<MemberView>;

    /// Whether they show this node with its name and its client URL.
    fn show_this_node(&self) -> bool;

    /// The state of the protocol, for people. Must not wait.
    fn describe(&self) -> serde_json::Value;

    /// A hash over all keys, to compare nodes by. It may take its time: it
    /// runs on a thread that may block.
    fn hash(&self) -> Result<serde_json::Value, Refusal>;

    /// False while its state may not be that of the cluster. Reads then go through a quorum.
    fn serves_stale_reads(&self) -> bool {
        true
    }

    /// The level of a new cluster, until it has applied that.
    fn level_due(&self) -> Option<FeatureLevel> {
        None
    }

    /// The feature level that it has applied.
    fn feature_level(&self) -> FeatureLevel {
        FeatureLevel::BASE
    }
}

/// A member of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberView {
    /// Its id.
    pub id: ReplicaId,
    /// The name of its node; empty until it has started once.
    pub name: String,
    /// The base URL of its peer listener.
    pub peer_url: String,
    /// The base URL of its client listener, once it is known.
    pub client_url: Option<String>,
    /// False while it only learns.
    pub is_voter: bool,
    /// True for at most one.
    pub is_leader: bool,
}
