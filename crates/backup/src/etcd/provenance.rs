//! A snapshot's record of the gryadka cluster that it was taken from. etcd ignores it.

use serde::{Deserialize, Serialize};

/// The cluster and the members at the time of a snapshot. It lets every member restore with the
/// same member list, however far that member lagged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The ID of the cluster.
    pub cluster: String,
    /// The term and the index of a Raft entry that the snapshot includes.
    pub position: (u64, u64),
    /// The term and the index of the entry that last changed the members.
    pub members_position: (u64, u64),
    /// The members, by ascending ID.
    pub members: Vec<Listed>,
    /// Whether the cluster requires logins of users who are not in the snapshot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub protected: bool,
}

/// A member, in the JSON that etcd stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// The member's ID.
    pub id: u64,
    /// The URLs at which other members reach this one. Never empty.
    #[serde(rename = "peerURLs")]
    pub peer_urls: Vec<String>,
    /// Whether the member is a learner, which has no vote.
    #[serde(rename = "isLearner")]
    pub is_learner: bool,
    /// The member's name, which is empty until it has joined.
    pub name: String,
    /// The member's client URLs.
    #[serde(rename = "clientURLs")]
    pub client_urls: Vec<String>,
}
