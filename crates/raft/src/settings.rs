//! The configuration of a replica.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::{ClusterId, ReplicaId};

use crate::types::Profile;
use crate::types::reports::{DistrustReason, SelfRepair};

/// The priority of a member that was given none.
pub const DEFAULT_PRIORITY: u32 = 1;

/// The bounds of the random time that a follower waits for its leader before it campaigns.
#[derive(Clone, Copy, Debug, Default)]
pub struct ElectionTimeout {
    /// The shortest timeout.
    pub min: Duration,
    /// The longest timeout, which is also the length of a leader's lease.
    pub max: Duration,
}

/// The configuration of a replica.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The replica's ID, which is unique in its cluster and never reused after a removal.
    pub id: ReplicaId,
    /// The peer URLs of the initial members, including this one, or of the known members of the
    /// cluster that it joins.
    pub members: BTreeMap<ReplicaId, String>,
    /// Whether a replica without data joins a running cluster, instead of bootstrapping one.
    pub joins: bool,
    /// The name and client URLs that the replica publishes to the cluster.
    pub profile: Profile,
    /// The interval between a leader's heartbeats.
    pub heartbeat: Duration,
    /// The shortest and the longest election timeout.
    pub election: ElectionTimeout,
    /// A snapshot is made after this many entries.
    pub snapshot_entries: u64,
    /// A snapshot is made when the log has grown by this many bytes.
    pub snapshot_bytes: u64,
    /// How many entries before a snapshot are kept for slow members.
    pub keep_entries: u64,
    /// The maximum total size of the entries that are kept before a snapshot, in bytes.
    pub keep_bytes: u64,
    /// The seed for random choices, such as election timeouts.
    pub seed: u64,
    /// Skips the check that the configured peer URL matches the membership. As in etcd, a member's
    /// URL can then be changed while it is down. All members must agree on this setting.
    pub ignores_address: bool,
    /// What the replica does about a store that may have lost data.
    pub self_repair: SelfRepair,
    /// Why the store may have lost data, if the process knows of a reason at startup.
    pub doubt: Option<DistrustReason>,
    /// Whether the replica has a peer listener, on which an existing cluster could call it.
    pub can_be_called: bool,
    /// Whether the cluster has a distinctive name, so that any caller must belong to it.
    pub trusts_callers: bool,
    /// Whether the replica bootstraps a cluster into which a backup will be restored.
    pub awaits_restore: bool,
    /// The ID of the cluster that this process bootstrapped earlier, if it began without data.
    pub empty_cluster: Option<ClusterId>,
    /// Whether the operator's list of initial members names another member.
    pub lists_others: bool,
    /// The priority for leadership (default: 1). The healthy voter with the highest one leads, and
    /// a voter with 0 leads only if no other can.
    pub priority: Option<u32>,
    /// Makes openraft assert that no follower's log shrinks, for simulations in which none can.
    pub asserts_log_growth: bool,
    /// A fixed timestamp for revisions, for simulations, whose logs must be reproducible.
    pub fixed_time: Option<std::time::SystemTime>,
}

impl Settings {
    pub(crate) fn priority(&self) -> u32 {
        self.priority.unwrap_or(DEFAULT_PRIORITY)
    }
}
