//! How a replica is set up.

use std::collections::BTreeMap;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use super::membership::doubt::{Doubt, SelfRepair};
use super::planted::Bug;
use super::types::Profile;
use identity::{ClusterId, ReplicaId};

/// How a replica is set up.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Its id.
    pub id: ReplicaId,
    /// The peer listeners of the first members, this one among them, or those
    /// that are known of a cluster that it joins.
    pub members: BTreeMap<ReplicaId, String>,
    /// Whether it waits for a running cluster to add it, instead of founding
    /// one, when it has no data.
    pub joins: bool,
    /// What it tells the others about itself.
    pub profile: Profile,
    /// How often a leader shows that it lives.
    pub heartbeat: Duration,
    /// How long a follower waits for that, at least and at most.
    pub election: (Duration, Duration),
    /// A snapshot is made after so many entries.
    pub snapshot_entries: u64,
    /// A snapshot is made when the log has grown by so much, in bytes.
    pub snapshot_bytes: u64,
    /// How many entries stay behind a snapshot, for members that are slow.
    pub keep_entries: u64,
    /// How many bytes they have at most.
    pub keep_bytes: u64,
    /// What election times are drawn from.
    pub seed: u64,
    /// A bug that a test has planted.
    pub bug: Option<Bug>,
}

/// What [`Settings`] cannot be extended by.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// As in etcd, only the membership says where a member is, so that one can move while it is
    /// down. All members must agree on that.
    pub ignores_address: bool,
    /// What it does about a store that may have lost data.
    pub self_repair: SelfRepair,
    /// What the process knows of the store.
    pub doubt: Option<Doubt>,
    /// Whether it has a peer listener, where an existing cluster could call it.
    pub can_be_called: bool,
    /// Whether it bootstraps in order to replace an existing cluster with a backup.
    pub awaits_restore: bool,
    /// The cluster that its process has bootstrapped without data before the replica started.
    pub empty_cluster: Option<ClusterId>,
    /// The fit voter with the highest priority leads, and one with 0 only if no other can. The
    /// default is 1.
    pub priority: Option<u32>,
    /// Has openraft assert that no follower's log shrinks, for simulations in which none can.
    #[doc(hidden)]
    pub asserts_log_growth: bool,
}

/// The same, for openraft.
pub fn config(settings: &Settings, options: Options) -> Result<Config, String> {
    let (election_min, election_max) = settings.election;
    let config = Config {
        cluster_name: String::new(),
        heartbeat_interval: settings.heartbeat.as_millis() as u64,
        election_timeout_min: election_min.as_millis() as u64,
        election_timeout_max: election_max.as_millis() as u64,
        enable_pre_vote: Some(true),
        // A leader that restarts must be elected: its state may be older than
        // what it answered before.
        enable_leader_restore: Some(false),
        // Entries go out while this replica's disk still writes them.
        broadcast_submitted_on_append: Some(true),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(settings.snapshot_entries),
        // What goes is decided in `compaction`, in bytes too.
        max_in_snapshot_log_to_keep: u64::MAX,
        // Whose next entry is still in the log gets entries.
        replication_lag_threshold: u64::MAX,
        // What one message holds is bounded in bytes by the log.
        max_payload_entries: 4096,
        install_snapshot_timeout: Duration::from_secs(3600).as_millis() as u64,
        // The log of a repaired member is shorter than what its former life acknowledged.
        // A leader cannot tell which members have self-repair.
        allow_log_reversion: Some(!options.asserts_log_growth),
        ..Config::default()
    };
    let config = config.validate().map_err(|error| error.to_string())?;
    // `serving::timing` replaces openraft's timer. The two durations then only limit how long
    // openraft waits for a heartbeat or a vote, and get the largest values that it accepts.
    Ok(Config {
        enable_tick: false,
        heartbeat_interval: config.election_timeout_max - 2,
        election_timeout_min: config.election_timeout_max - 1,
        ..config
    })
}
