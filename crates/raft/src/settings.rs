//! How a replica is set up.

use std::collections::BTreeMap;
use std::time::Duration;

use super::placement::policy::DEFAULT_PRIORITY;
use super::planted::Bug;
use super::repair::reports::{Doubt, SelfRepair};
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
    /// Whether only its own cluster can call it, because that has a name of its own.
    #[doc(hidden)]
    pub trusts_callers: bool,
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
    /// The time that it gives to revisions, for simulations, whose logs must be repeatable.
    #[doc(hidden)]
    pub fixed_time: Option<std::time::SystemTime>,
}

impl Options {
    /// The priority that the replica was given, or the default.
    pub(crate) fn priority(&self) -> u32 {
        self.priority.unwrap_or(DEFAULT_PRIORITY)
    }
}
