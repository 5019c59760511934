//! Collects a starting replica's knowledge of its cluster and members, from its peers. No I/O.
//!
//! A replica's *flags*, the member list that it was started with, may be years out of date. So it
//! also learns from the *announcements* with which other members call it, each of which has the
//! sender's membership. The configured and the announced members together are its *seed members*:
//! those that it asks about its cluster.

use std::collections::BTreeMap;
use std::sync::Mutex;

use identity::bootstrap_evidence::{ClusterEvidence, Observation};
use identity::{ClusterId, ReplicaId};
use os::lock;
use tokio::time::Instant;

use crate::types::reports::Position;
use crate::types::{StoredMembership, position_of};

/// The maximum number of members to query from a list that a peer has sent.
pub const MAX_ASKED: usize = 300;

/// The peer URLs of members.
type Urls = BTreeMap<ReplicaId, String>;

/// The knowledge that a replica has gathered from its peers before it participates.
#[derive(Default)]
pub struct PeerKnowledge(Mutex<Learned>);

#[derive(Default)]
struct Learned {
    evidence: ClusterEvidence<ReplicaId>,
    /// The peer URLs in the newest membership announced by the cluster that called last.
    announced: Urls,
    /// The cluster that sent `announced`, and the position of that membership in its log.
    source: Option<(ClusterId, Option<Position>)>,
    /// Whether no peer responds at the URLs that the replica was started with.
    are_flags_outdated: bool,
    /// The newest membership that members of its own cluster have reported.
    reported: StoredMembership,
    /// A foreign cluster that shares only this replica's URL, and until when its calls are ignored.
    foreign: Option<(ClusterId, Instant)>,
}

impl PeerKnowledge {
    pub(crate) fn observe(&self, peer: ReplicaId, observation: Observation) {
        lock(&self.0).evidence.observe(peer, observation);
    }

    /// The evidence so far that a cluster already exists, which rules out bootstrapping one.
    pub fn evidence(&self) -> ClusterEvidence<ReplicaId> {
        lock(&self.0).evidence.clone()
    }

    /// Records the members announced by a cluster that lists this replica's URL.
    pub(crate) fn note_announcement(&self, cluster: ClusterId, members: &StoredMembership) {
        let since = members.log_id().map(position_of);
        let learned = &mut *lock(&self.0);
        if learned.source.is_none_or(|known| known.0 != cluster || known.1 <= since) {
            let members = members.nodes().take(MAX_ASKED);
            learned.announced = members.map(|(id, it)| (*id, it.peer_url.clone())).collect();
            learned.source = Some((cluster, since));
        }
    }

    /// Forgets all that was learned from callers, and ignores this cluster's calls until `until`.
    pub(crate) fn disregard(&self, cluster: ClusterId, until: Instant) {
        *lock(&self.0) = Learned { foreign: Some((cluster, until)), ..Learned::default() };
    }

    /// The cluster whose calls are ignored.
    pub(crate) fn foreign(&self, now: Instant) -> Option<ClusterId> {
        lock(&self.0).foreign.filter(|(_, until)| now < *until).map(|(cluster, _)| cluster)
    }

    pub(crate) fn announced(&self) -> Urls {
        lock(&self.0).announced.clone()
    }

    /// Records whether no peer responds at the configured URLs. Returns the previous value.
    pub(crate) fn set_flags_outdated(&self, are_outdated: bool) -> bool {
        std::mem::replace(&mut lock(&self.0).are_flags_outdated, are_outdated)
    }

    /// Merges the configured (`given`) members with those that callers have announced. Where URLs
    /// differ, the announced one wins if it is from the `own` cluster, or if no given URL responds.
    pub fn seed_members(&self, given: Urls, own: Option<ClusterId>) -> Urls {
        let learned = lock(&self.0);
        let announced = learned.announced.clone();
        match (own, learned.source) {
            (Some(own), Some((cluster, _))) if own != cluster => given,
            (None, _) if !learned.are_flags_outdated => {
                announced.into_iter().chain(given).collect()
            }
            _ => given.into_iter().chain(announced).collect(),
        }
    }

    /// Records a membership reported from this replica's cluster, if it is the newest so far.
    pub(crate) fn note_reported(&self, members: StoredMembership) {
        let reported = &mut lock(&self.0).reported;
        if members.log_id() > reported.log_id() {
            *reported = members;
        }
    }

    pub(crate) fn reported(&self) -> StoredMembership {
        lock(&self.0).reported.clone()
    }

    /// Drops the reported membership. A replica that participates learns it from its leader.
    pub(crate) fn forget_reported(&self) {
        lock(&self.0).reported = StoredMembership::default();
    }
}
