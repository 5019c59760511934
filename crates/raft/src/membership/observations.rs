//! What a replica remembers about its peers while its process runs.

use std::collections::BTreeMap;

use tokio::time::Instant;

use super::doubt::{Comparison, Position};
use super::history::FirstElection;
use crate::types::StoredMembership;
use identity::signs::Signs;
use identity::{ClusterId, ReplicaId};

/// What a replica without data has learned from those who call it.
#[derive(Default)]
pub struct Callers {
    pub signs: Signs<ReplicaId>,
    /// The newest members that the latest cluster to call has announced.
    pub members: BTreeMap<ReplicaId, String>,
    /// That cluster, and the position of those members in its log.
    pub source: Option<(ClusterId, Option<Position>)>,
    /// Whether no peer responds at the URLs that the replica was started with.
    pub are_flags_outdated: bool,
}

/// What a replica knows of its peers' histories.
#[derive(Default)]
pub struct Vetting {
    /// With the time until which its floor counts.
    pub first_election: Option<(FirstElection, Instant)>,
    /// Whether a leader has contradicted it since the last comparison.
    pub is_contradicted: bool,
    /// The latest announcement of another cluster.
    pub other_cluster: Option<(ClusterId, StoredMembership)>,
}

/// The steps that a damaged member has taken in order to leave.
#[derive(Default)]
pub struct Leaving {
    /// The incarnation of the leader that it has asked for a scrub.
    pub asked_to_scrub: Option<u64>,
    pub handed_over_at: Option<Instant>,
}

/// Digests of the state, each with the index at which it was taken.
#[derive(Default)]
pub struct Digests {
    /// Its latest digest.
    pub own: Option<(u64, u64)>,
    /// The latest comparison that had a result.
    pub compared: Option<(u64, Comparison)>,
}
