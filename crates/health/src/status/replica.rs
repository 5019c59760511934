//! The status of a Raft replica.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The response to `GET /raft`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ReplicaStatus {
    pub id: Option<u64>,
    pub role: Option<String>,
    pub term: Option<u64>,
    pub voted_for: Option<u64>,
    pub leader: Option<u64>,
    pub log: LogStatus,
    pub changes: u64,
    pub voters: Vec<u64>,
    pub voter_sets: Vec<BTreeSet<u64>>,
    pub is_confirmed: bool,
    pub full_members: BTreeSet<u64>,
    pub unfit_members: BTreeSet<u64>,
    pub learners: Vec<u64>,
    pub retired: Vec<u64>,
    pub replication: Option<BTreeMap<String, Progress>>,
    pub contacts: BTreeMap<String, Contact>,
    pub suggested_election_ms: f64,
    pub learner_lag_ms: Option<f64>,
    pub leader_changes: u64,
    pub generation: u64,
    pub known_generations: BTreeMap<String, u64>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LogStatus {
    pub last_index: Option<u64>,
    pub commit_index: Option<u64>,
    pub uncommitted: Option<u64>,
    pub applied_index: Option<u64>,
    pub purged_index: Option<u64>,
    pub snapshot_index: Option<u64>,
}

/// A member's replication progress, as known to the leader.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Progress {
    pub match_index: Option<u64>,
    pub next_index: u64,
    pub lag_ms: Option<f64>,
    pub blocks_writes: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Contact {
    pub silent_ms: f64,
    pub round_trip_ms: f64,
}

/// One log index for each member, which only the leader knows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum MemberIndices {
    Known(BTreeMap<String, Option<u64>>),
    /// Says whom to ask instead.
    Unknown(String),
}
