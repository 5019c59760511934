//! What a snapshot says about the gryadka cluster that it was taken from. etcd ignores it.

use serde::{Deserialize, Serialize};

/// Lets every member restore a snapshot with the same members, however far it lagged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The ID of the cluster.
    pub cluster: String,
    /// The term and the index of a Raft entry that the snapshot includes.
    pub position: (u64, u64),
    /// Those of the entry that changed the members last.
    pub members_position: (u64, u64),
    /// The members, by ascending ID.
    pub members: Vec<Listed>,
}

/// A member, in the JSON that etcd stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// Its ID.
    pub id: u64,
    /// Never empty.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    /// Whether it has no vote.
    #[serde(rename = "isLearner")]
    pub is_learner: bool,
    /// Empty until it has joined.
    pub name: String,
    /// Where it serves clients.
    #[serde(rename = "clientURLs")]
    pub client_urls: Vec<String>,
}
