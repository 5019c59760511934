//! The Raft section of a deployment file, which is one node's JSON configuration.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::path::PathBuf;

use identity::ReplicaId;
use os::address::HttpUrl;
use serde::de::{Deserializer, Error};
use serde::{Deserialize, Serialize};

use super::auto_compaction::AutoCompaction;
use super::defaults::is_default;

/// A raft replica and the members of its cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with id and members")]
pub struct RaftActor {
    /// The replica's ID: at least 1, and never used by another member.
    #[serde(deserialize_with = "replica_id")]
    pub id: ReplicaId,
    /// The peer URLs of the initial members by ID, including this replica. A joining replica lists
    /// the members that it knows. The stored membership takes precedence.
    #[serde(deserialize_with = "members")]
    pub members: BTreeMap<ReplicaId, HttpUrl>,
    /// Whether a replica without data joins a running cluster, instead of bootstrapping one.
    #[serde(default)]
    pub join: bool,
    /// Ignored. Existing cluster and deployment files may still have it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot_dir: Option<PathBuf>,
    /// Timeouts, size limits and other tuning.
    #[serde(default)]
    pub settings: RaftSettings,
}

impl RaftActor {
    /// Where the other members reach this one.
    pub fn peer_url(&self) -> &HttpUrl {
        &self.members[&self.id]
    }
}

fn replica_id<'de, D: Deserializer<'de>>(deserializer: D) -> Result<ReplicaId, D::Error> {
    NonZeroU64::deserialize(deserializer).map(NonZeroU64::get)
}

/// For `deserialize_with`: the members by ID. JSON keys are strings, so the IDs are parsed.
fn members<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<ReplicaId, HttpUrl>, D::Error> {
    let by_text = BTreeMap::<String, HttpUrl>::deserialize(deserializer)?;
    let by_id = by_text.into_iter().map(|(text, url)| Ok((parse_replica_id(&text)?, url)));
    by_id.collect::<Result<_, String>>().map_err(D::Error::custom)
}

/// Parses an ID, and accepts only its canonical form: `7`, not `07`.
pub(crate) fn parse_replica_id(text: &str) -> Result<ReplicaId, String> {
    match text.parse() {
        Ok(id) if id > 0 && ReplicaId::to_string(&id) == text => Ok(id),
        _ => Err(format!("{text:?} is not a member's id; use whole numbers from 1, such as \"1\"")),
    }
}

/// The tuning settings of a replica. All of them may differ between replicas.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "RaftSettingsFields")]
pub struct RaftSettings {
    /// The interval between a leader's heartbeats, in milliseconds (default: 50).
    pub heartbeat_ms: u64,
    /// The election timeout, in milliseconds (default: 150 to 300).
    pub election_ms: ElectionTimes,
    /// A snapshot is made after this many entries (default: 100,000).
    pub snapshot_entries: NonZeroU64,
    /// A snapshot is made after this many bytes of Raft log (default: 64 MiB).
    pub snapshot_bytes: NonZeroU64,
    /// How many entries before a snapshot stay in the log, for lagging members (default: 5,000).
    pub keep_entries: u64,
    /// The maximum size of those entries, in bytes (default: 64 MiB).
    pub keep_bytes: u64,
    /// The consistency of a v2 GET without `quorum=` (default: linearizable).
    pub v2_default: ReadDefault,
    /// How much v3 history the replica keeps; `None` means the mode `fit`, which keeps as much as
    /// there is room for. A given setting is always written to a deployment file, even `fit`,
    /// because release 0.10.0 has another default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_compaction: Option<AutoCompaction>,
    /// Whether v2 writes through this replica skip creating parent directories, which then vanish
    /// with their last key. It takes effect once the cluster has reached feature level 3 (the level
    /// is a cluster-wide version that enables new commands).
    #[serde(skip_serializing_if = "is_default")]
    pub implicit_directories: bool,
    /// The replica's priority as a leader; `None` means 1. Of the voters that are well connected,
    /// caught up and not slow, the one with the highest priority leads. A voter with priority 0
    /// leads only if no other can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
}

impl Default for RaftSettings {
    fn default() -> Self {
        let not_zero = |number| NonZeroU64::new(number).expect("not zero");
        RaftSettings {
            heartbeat_ms: 50,
            election_ms: ElectionTimes { min: 150, max: 300 },
            snapshot_entries: not_zero(100_000),
            snapshot_bytes: not_zero(64 << 20),
            keep_entries: 5_000,
            keep_bytes: 64 << 20,
            v2_default: ReadDefault::Linearizable,
            auto_compaction: None,
            implicit_directories: false,
            priority: None,
        }
    }
}

/// The range from which each election timeout is chosen at random, in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "an object with min and max")]
pub struct ElectionTimes {
    /// The shortest timeout.
    pub min: u64,
    /// The longest timeout.
    pub max: u64,
}

/// The consistency of a read whose client specifies none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadDefault {
    /// The read sees every write that was acknowledged before it began.
    Linearizable,
    /// The read sees what this replica has applied.
    Stale,
}

/// The Raft settings as a file has them, before defaults are applied.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default, expecting = "an object with settings of raft replicas")]
pub(crate) struct RaftSettingsFields {
    heartbeat_ms: Option<u64>,
    election_ms: Option<ElectionTimes>,
    snapshot_entries: Option<NonZeroU64>,
    snapshot_bytes: Option<NonZeroU64>,
    keep_entries: Option<u64>,
    keep_bytes: Option<u64>,
    v2_default: Option<ReadDefault>,
    auto_compaction: Option<AutoCompaction>,
    implicit_directories: Option<bool>,
    priority: Option<u32>,
}

impl RaftSettingsFields {
    /// Returns `base`, overridden by the settings that are given here.
    pub fn over(self, base: RaftSettings) -> RaftSettings {
        RaftSettings {
            heartbeat_ms: self.heartbeat_ms.unwrap_or(base.heartbeat_ms),
            election_ms: self.election_ms.unwrap_or(base.election_ms),
            snapshot_entries: self.snapshot_entries.unwrap_or(base.snapshot_entries),
            snapshot_bytes: self.snapshot_bytes.unwrap_or(base.snapshot_bytes),
            keep_entries: self.keep_entries.unwrap_or(base.keep_entries),
            keep_bytes: self.keep_bytes.unwrap_or(base.keep_bytes),
            v2_default: self.v2_default.unwrap_or(base.v2_default),
            auto_compaction: self.auto_compaction.or(base.auto_compaction),
            implicit_directories: self.implicit_directories.unwrap_or(base.implicit_directories),
            priority: self.priority.or(base.priority),
        }
    }
}

impl From<RaftSettingsFields> for RaftSettings {
    fn from(fields: RaftSettingsFields) -> Self {
        fields.over(RaftSettings::default())
    }
}
