//! The status of a CASPaxos proposer.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProposerStatus {
    pub cluster_id: Option<String>,
    pub unidentified: Option<String>,
    pub ballot: String,
    pub age: u64,
    pub cached_promises: CachedPromises,
    pub queues: ProposerQueues,
    pub counts: ProposerCounts,
    pub round_trip_ms: f64,
    pub acceptors: BTreeMap<String, AcceptorLink>,
    /// All shards, if there are several. The other fields are those of the first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<ProposerStatus>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct AcceptorLink {
    pub queued: usize,
    #[serde(rename = "batchesUnderWay")]
    pub batches_in_flight: usize,
    pub round_trip_ms: f64,
    pub problem: Option<String>,
    pub silent_ms: f64,
    pub blocks_writes: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CachedPromises {
    pub keys: usize,
    pub bytes: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProposerQueues {
    pub keys: usize,
    pub commands: usize,
    pub backing_off: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ProposerCounts {
    pub phases: u64,
    pub reads: u64,
    pub accepts: u64,
    pub one_round_accepts: u64,
    pub conflicts: u64,
    pub given_up: u64,
}

/// The garbage collector's progress since its node started.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct CollectorStatus {
    /// Keys whose registers are removed from all acceptors.
    pub collected: u64,
    /// Keys that could not be removed and were left for a later collection.
    pub left: u64,
    /// The number of batches that have finished.
    pub collections: u64,
    /// The highest number of deleted keys on any responding acceptor.
    pub backlog: u64,
    /// How long the oldest tombstone may have waited for removal, in seconds. It is near 0 while
    /// another node collects.
    pub oldest_seconds: u64,
    /// The reason why collection is blocked, if it is.
    pub waits_for: Option<String>,
}
