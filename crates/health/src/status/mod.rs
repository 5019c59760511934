//! A node's status, as the server writes it and the tools read it. The main type is `NodeStatus`.
//!
//! Serialize these types by way of [`Value`], which sorts the keys as all releases do.

mod account;
mod capacity;
mod clients;
mod proposer;
mod public;
mod replica;

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Value, json};

pub use self::account::LimitUsage;
pub use self::capacity::{Capacity, MemoryBudgets, MemoryShare, MemoryUse};
pub use self::clients::{CLIENT_METRICS, CLIENTS_PATH, client_metric, merge_clients, sort_clients};
pub use self::proposer::{
    AcceptorLink, CachedPromises, CollectorStatus, ProposerCounts, ProposerQueues, ProposerStatus,
};
pub use self::public::STATUS_PATH;
pub use self::replica::{Contact, LogStatus, MemberIndices, Progress, ReplicaStatus};
use crate::{Health, Timings};

/// Parses a status from any release. A field that is absent or mistyped gets its default, and
/// does not hide the others.
pub fn read<T: DeserializeOwned + Default>(body: &Value) -> T {
    T::deserialize(body).unwrap_or_else(|_| {
        let mut fields = body.as_object().cloned().unwrap_or_default();
        fields.retain(|name, value| T::deserialize(json!({ name: value })).is_ok());
        T::deserialize(Value::Object(fields)).unwrap_or_default()
    })
}

/// The response to `GET /debug`. [`STATUS_PATH`] serves its [public](Self::public) part.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct NodeStatus {
    pub node: String,
    pub cluster: String,
    pub protocol: String,
    pub release: String,
    pub uptime_seconds: Option<u64>,
    pub processor_seconds: f64,
    /// Whether fault injection is simulating a crash of this node.
    pub killed: bool,
    /// Whether any fault injection is active.
    pub chaos_in_force: bool,
    /// Whether clients are rejected because a restore is unfinished.
    pub restoring: bool,
    #[serde(rename = "underWay")]
    pub in_flight: InFlight,
    /// Names that do not resolve, and addresses at which the wrong server responds.
    pub address_problems: Vec<String>,
    /// How far each peer's clock is ahead of this node's; negative if it is behind.
    pub clock_lead_ms: BTreeMap<String, i64>,
    pub memory: MemoryBudgets,
    /// The cluster's configuration, as `GET /configuration` shows it.
    pub configuration: Value,
    pub repair: Repair,
    pub redundancy: Option<Redundancy>,
    #[serde(skip_serializing_if = "is_default")]
    pub health: Option<Health>,
    /// How long a response from each member, such as `replica 2`, has been outstanding.
    pub silent_seconds: BTreeMap<String, f64>,
    #[serde(skip_serializing_if = "is_default")]
    pub disk: Option<DiskStatus>,
    #[serde(skip_serializing_if = "is_default")]
    pub timings: Timings,
    #[serde(skip_serializing_if = "is_default")]
    pub memory_use: Option<MemoryUse>,
    #[serde(rename = "room", skip_serializing_if = "is_default")]
    pub capacity: Capacity,
    /// The usage of each resource that has a limit, by the resource's name.
    #[serde(skip_serializing_if = "is_default")]
    pub account: BTreeMap<String, LimitUsage>,
    #[serde(skip_serializing_if = "is_default")]
    pub v3: Option<V3Status>,
    #[serde(skip_serializing_if = "is_default")]
    pub member_names: Option<BTreeMap<String, String>>,
    #[serde(deserialize_with = "present", skip_serializing_if = "is_default")]
    pub leader_name: Option<Option<String>>,
    #[serde(flatten, skip_serializing_if = "is_default")]
    pub replica: ReplicaStatus,
    #[serde(flatten, skip_serializing_if = "is_default")]
    pub proposer: ProposerStatus,
    #[serde(skip_serializing_if = "is_default")]
    pub match_index: Option<MemberIndices>,
    #[serde(skip_serializing_if = "is_default")]
    pub next_index: Option<MemberIndices>,
    /// The garbage collector of deleted CASPaxos keys.
    #[serde(skip_serializing_if = "is_default")]
    pub collector: Option<CollectorStatus>,
    /// The drop probabilities and delays of fault injection, as `GET /chaos` shows them.
    #[serde(rename = "conn_mat", skip_serializing_if = "is_default")]
    pub drop_matrix: Option<Value>,
    #[serde(rename = "delay_mat", skip_serializing_if = "is_default")]
    pub delay_matrix: Option<Value>,
    #[serde(skip_serializing_if = "is_default")]
    pub matrix_version: Option<u64>,
}

impl NodeStatus {
    pub fn member_name(&self, id: &str) -> Option<&str> {
        self.member_names.as_ref()?.get(id).map(String::as_str)
    }

    pub fn is_memory_full(&self) -> bool {
        self.memory_use.as_ref().is_some_and(|memory| memory.is_full)
    }

    pub fn is_disk_full(&self) -> bool {
        self.disk.as_ref().is_some_and(|disk| disk.is_full)
    }
}

/// The current load: commands and directory listings with their limits, watches, and TTLs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InFlight {
    pub commands: usize,
    #[serde(rename = "mostCommands")]
    pub max_commands: usize,
    pub listings: usize,
    #[serde(rename = "mostListings")]
    pub max_listings: usize,
    /// The commands and listings that wait to be admitted.
    pub waiting: usize,
    /// The total number that could not be admitted in time.
    pub rejected: u64,
    pub value_bytes: usize,
    #[serde(rename = "mostValueBytes")]
    pub max_value_bytes: usize,
    pub watchers: u64,
    pub watch_events: u64,
    pub dropped_watchers: u64,
    pub ttl_keys: u64,
    pub expired_keys: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct DiskStatus {
    pub segments: usize,
    pub written_bytes: Option<u64>,
    pub live_bytes: u64,
    pub free_bytes: Option<u64>,
    pub is_full: bool,
}

/// The progress of a store's integrity checks and repair. `GET /v2/admin/scrub` returns it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Repair {
    #[serde(rename = "isUnderWay")]
    pub is_in_progress: bool,
    pub store: Option<String>,
    /// The acceptor under repair: absent outside a CASPaxos repair, and null until one is chosen.
    #[serde(deserialize_with = "present", skip_serializing_if = "is_default")]
    pub acceptor: Option<Option<String>>,
    /// Why the repair cannot go on, if it is blocked.
    pub waits_for: Option<String>,
    pub fetched_keys: u64,
    pub total_keys: u64,
    pub fetched_bytes: u64,
    pub total_bytes: u64,
    pub scrub: Scrub,
    /// The index at which the replica's state was last compared with the other members' states.
    pub compared_index: Option<u64>,
    /// Whether a majority had the same state in that comparison.
    pub agrees: Option<bool>,
}

/// A node's latest scrub: a pass over its stored data that looks for corruption.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Scrub {
    pub is_running: bool,
    pub bytes: u64,
    /// The number of scrubs that have finished.
    pub finished: u64,
    pub has_found_damage: bool,
    pub damage: Option<String>,
}

/// Which members serve, as seen from one node.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Redundancy {
    /// `acceptor` or `replica`.
    pub kind: String,
    pub members: BTreeMap<String, Member>,
    /// How many more members may fail. If negative, that many are missing for a quorum.
    pub fault_tolerance: Option<i64>,
}

impl Redundancy {
    /// Whether too few members serve reads. A member that is out of space still serves them.
    pub fn lacks_quorum(&self) -> bool {
        let full = self.members.values().filter(|member| member.is_full).count() as i64;
        self.fault_tolerance.is_some_and(|spare| spare + full < 0)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Member {
    #[serde(skip_serializing_if = "is_default")]
    pub serving: Option<bool>,
    pub problem: Option<String>,
    /// Whether the problem is a full disk or full memory. Such a member still serves reads.
    #[serde(skip_serializing_if = "is_default")]
    pub is_full: bool,
    /// Whether the member is unresponsive. Known only to the node that measured it.
    #[serde(skip)]
    pub is_silent: bool,
}

/// The keyspace of etcd's v3 API.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct V3Status {
    pub revision: Option<i64>,
    pub compacted_revision: Option<i64>,
    /// The earliest time that the history covers, since the Unix epoch.
    #[serde(skip_serializing_if = "is_default")]
    pub history_start_ms: Option<i64>,
    /// Whether automatic compaction keeps as much history as fits.
    #[serde(skip_serializing_if = "is_default")]
    pub fits_history: bool,
    pub keys: u64,
    pub leases: Option<u64>,
    pub watchers: Option<u64>,
    pub size_bytes: Option<u64>,
    pub quota_bytes: Option<u64>,
    pub has_quota: bool,
    pub alarms: Alarms,
    /// Absent from the public status.
    #[serde(flatten)]
    pub details: Option<V3Details>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct V3Details {
    pub allocated_bytes: u64,
    pub is_learner: bool,
    pub auth_revision: u64,
    pub versions: u64,
    pub expired_leases: u64,
    pub puts: u64,
    pub deletes: u64,
    pub txns: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "UPPERCASE")]
pub struct Alarms {
    pub nospace: bool,
    pub corrupt: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Distinguishes a null from an absent field.
fn present<'de, D: Deserializer<'de>>(field: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(field).map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_statuses_survive_a_round_trip() {
        let raft = include_str!("../../tests/recorded/raft.jsonl");
        let caspaxos = include_str!("../../tests/recorded/caspaxos.jsonl");
        for line in raft.lines().chain(caspaxos.lines()) {
            let body: Value = serde_json::from_str(line).unwrap();
            let status = NodeStatus::deserialize(&body).unwrap();
            assert_eq!(status.replica.voters.len() + status.proposer.acceptors.len(), 3);
            assert_eq!(json!(status), body);
        }
    }

    #[test]
    fn the_health_is_a_field_of_the_response() {
        let health = Health::from_iter([crate::Cause::CorruptAlarm.into()]);
        let status = NodeStatus { health: Some(health.clone()), ..NodeStatus::default() };
        assert_eq!(json!(status)["health"], json!(health));
        assert_eq!(read::<NodeStatus>(&json!(status)).health, Some(health));
    }

    #[test]
    fn a_field_of_another_release_hides_no_other() {
        let body =
            json!({ "replication": { "2": 7 }, "term": 3, "disk": { "isFull": true }, "new": 1 });
        let status: NodeStatus = read(&body);
        assert!(status.is_disk_full());
        assert_eq!(status.replica.term, Some(3));
        assert_eq!(read::<NodeStatus>(&Value::Null), NodeStatus::default());
    }
}
