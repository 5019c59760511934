//! Validates messages from other replicas before they change anything. For example, accepting one
//! message with the highest possible term would prevent all further elections.
//!
//! Start at `rejection_of`. A replica *participates* (`takes_part`) once a quorum has confirmed
//! that its store is current, and until then serves only *preliminary* calls, which involve no vote
//! or acknowledgement. A *generation* is a store's version counter, which members announce to one
//! another. `Trust` rejects calls that contradict this replica's history or its state of repair.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::Arc;

use identity::{ClusterId, ReplicaId, is_planted};
use os::{Throttle, lock};

use crate::core::Core;
use crate::discovery::Discovery;
use crate::message::{Announcement, Call, PeerRequest, Reply, SnapshotChunk};
use crate::transport::network::other_cluster;
use crate::trust::Trust;
use crate::types::reports::{DistrustReason, RepairCall};
use crate::types::{
    Entry, LogId, MAX_INDEX_FLOOR, Payload, Publication, Request, Vote, elapsed_since, position_of,
};

/// How far a term may exceed the known term. With an election every 100 ms, that takes 13 years,
/// and a caller needs 4 billion such jumps to exhaust the terms.
const MAX_TERMS: u64 = 1 << 32;
/// How far an index may exceed the last known index. At a million entries a second, that takes 12
/// days, and no disk holds that many.
const MAX_ENTRIES: u64 = 1 << 40;

/// Rejects the calls that no correct member of this cluster could have sent.
pub struct PeerChecks {
    core: Arc<Core>,
    trust: Arc<Trust>,
    discovery: Arc<Discovery>,
    /// Limits the rate of the warning about another cluster.
    warning: Throttle,
}

impl PeerChecks {
    pub(crate) fn new(core: Arc<Core>, trust: Arc<Trust>, discovery: Arc<Discovery>) -> Self {
        PeerChecks { core, trust, discovery, warning: Throttle::default() }
    }

    /// Checks a call before it is served. Returns the reply if the call is rejected.
    pub(crate) fn rejection_of(
        &self,
        from: ReplicaId,
        cluster: Option<ClusterId>,
        call: &Call,
    ) -> Option<Reply> {
        if let Call::Identify = call {
            return None;
        }
        let (id, held) = (self.core.id, self.core.peers.cluster().get());
        // Until it participates, also record callers from its own cluster: they may be new peers.
        if let Some(cluster) = cluster.filter(|_| cluster != held || !self.core.takes_part()) {
            self.discovery.note_caller(from, cluster, call);
        }
        let is_served = is_planted!(OtherClusterIsServed);
        if held.is_none() || (cluster != held && !is_served) {
            // Warn, because nothing else shows why one of the two replicas has no quorum.
            if held.is_some() && cluster.is_some() && self.warning.is_due("") {
                log::warn!("replica {id}: {}", other_cluster(from, cluster, held));
            }
            return Some(Reply::OtherCluster { held });
        }
        if self.core.state.members().retired.contains(&from) {
            return Some(Reply::Removed);
        }
        let acknowledges_early =
            is_planted!(RepairsTwoAtOnce) && self.trust.doubt() == Some(DistrustReason::Emptied);
        if !self.core.takes_part() && !call.is_preliminary() && !acknowledges_early {
            let why = format!("replica {id} is waiting for a majority to acknowledge its restart");
            return Some(Reply::Refused(why));
        }
        self.check_content(from, call)
            .and_then(|()| self.trust.check_fence(call))
            .err()
            .map(Reply::Refused)
    }

    /// Checks that a correct member could have sent the call.
    fn check_content(&self, from: ReplicaId, call: &Call) -> Result<(), String> {
        match call {
            Call::Append(rpc) => {
                let term = self.check_vote(from, &rpc.vote)?;
                self.check_position(rpc.leader_commit, term)?;
                self.check_position(rpc.prev_log_id, term)?;
                let first = rpc.prev_log_id.map_or(0, |id| id.index + 1);
                let mut entries = rpc.entries.iter().zip(first..);
                entries.try_for_each(|(entry, index)| check_entry(entry, index, term))?;
                let (applied, ids) =
                    (self.core.applied_position(), rpc.entries.iter().map(|entry| entry.log_id));
                let named = [rpc.prev_log_id, rpc.leader_commit].into_iter().flatten();
                let mut ids = ids.chain(named.filter(|_| !is_planted!(IgnoresForks)));
                ids.try_for_each(|id| self.trust.check_history(position_of(id), applied))
            }
            Call::Vote(rpc) | Call::PreVote(rpc) => {
                let term = self.check_vote(from, &rpc.vote)?;
                self.check_position(rpc.last_log_id, term)
            }
            Call::TransferLeader(rpc) => {
                let term = self.check_vote(from, rpc.from_leader())?;
                self.check_position(rpc.last_log_id().copied(), term)
            }
            Call::Snapshot(SnapshotChunk { vote, meta, .. }) => {
                let term = self.check_vote(from, vote)?;
                self.check_position(meta.last_log_id, term)?;
                let last = meta.last_log_id.map(position_of);
                last.map_or(Ok(()), |last| {
                    self.trust.check_history(last, self.core.applied_position())
                })
            }
            Call::Announce(Announcement { generation, members }) => {
                let generations = self.core.generations();
                ensure(generations.is_plausible(from, *generation), || {
                    let (count, known) = (generation.count, generations.of(from).count);
                    format!(
                        "generation {count} of replica {from} is implausibly high; the last known \
                         one is {known}"
                    )
                })?;
                self.check_position(*members.log_id(), self.last_plausible_term())?;
                self.check_membership(from)
            }
            Call::Join(Publication { id, .. }) => ensure(*id == from, || {
                format!("replica {from} sent a message on behalf of replica {id}")
            }),
            // No membership check: this replica's log may predate the addition of the sender.
            Call::Execute {
                request: PeerRequest::Repair(RepairCall::Report | RepairCall::Retired),
                ..
            } => Ok(()),
            // A member forwards a join to the leader, so a publication may name another replica.
            Call::ReadIndex
            | Call::Submit { .. }
            | Call::Execute { .. }
            | Call::Change { .. }
            | Call::Raise { .. }
            | Call::Publish(_) => {
                ensure(self.is_member(from), || format!("replica {from} is not a member"))
            }
            Call::Identify | Call::Hello | Call::Probe => Ok(()),
        }
    }

    fn last_plausible_term(&self) -> u64 {
        lock(&self.core.log).term().saturating_add(MAX_TERMS)
    }

    /// Checks that a vote is for its sender and has a plausible term. Returns the term.
    fn check_vote(&self, from: ReplicaId, vote: &Vote) -> Result<u64, String> {
        let (term, for_whom) = (vote.leader_id.term, vote.leader_id.voted_for);
        ensure(for_whom == from, || {
            format!("replica {from} sent a message on behalf of replica {for_whom}")
        })?;
        let last = self.last_plausible_term();
        ensure(term <= last, || format!("term {term} of replica {from} is implausibly high"))?;
        self.check_membership(from)?;
        Ok(term)
    }

    /// Rejects a non-member only while there is a leader, because this replica's log may lack the
    /// entry that added the sender.
    fn check_membership(&self, from: ReplicaId) -> Result<(), String> {
        // `is_member` is tested first, because it is cheap and usually true.
        ensure(self.is_member(from) || !self.is_led_by_another(from), || {
            format!("replica {from} is not a member, and there is a leader")
        })
    }

    /// Whether a member other than `from` has shown within an election timeout that it leads: by a
    /// quorum's responses if it is this replica, and otherwise by a message to this replica.
    fn is_led_by_another(&self, from: ReplicaId) -> bool {
        let metrics = self.core.metrics();
        let Some(leader) = metrics.current_leader.filter(|leader| *leader != from) else {
            return false;
        };
        let silence = match leader == self.core.id {
            true => metrics.last_quorum_acked.map(elapsed_since),
            false => Some(self.core.leader_contact.silence()),
        };
        silence.is_some_and(|silence| silence < self.core.settings.election.min)
    }

    /// Checks that `position` has no term above `last_term`, and is not implausibly far ahead.
    fn check_position(&self, position: Option<LogId>, last_term: u64) -> Result<(), String> {
        let Some(position) = position else { return Ok(()) };
        let (term, index) = (**position.committed_leader_id(), position.index);
        let known = lock(&self.core.log).last.map_or(0, |last| last.index);
        ensure(term <= last_term, || {
            format!("entry {index} has term {term}, which is later than the sender's")
        })?;
        ensure(index <= known.saturating_add(MAX_ENTRIES), || {
            format!("entry {index} is implausibly far ahead; the last entry here is {known}")
        })
    }

    /// Whether `id` is in the applied or the newest membership. Always true while the log is empty.
    fn is_member(&self, id: ReplicaId) -> bool {
        if self.core.state.members().url(id).is_some() {
            return true;
        }
        let metrics = self.core.metrics();
        let in_log = metrics.membership_config.membership();
        in_log.get_node(&id).is_some() || in_log.nodes().next().is_none()
    }
}

fn ensure(holds: bool, why: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(why()) }
}

/// Checks that an entry has the expected index, and no later term than its leader.
fn check_entry(entry: &Entry, index: u64, leader_term: u64) -> Result<(), String> {
    let (found, term) = (entry.log_id.index, **entry.log_id.committed_leader_id());
    ensure(found == index, || format!("received entry {found} where entry {index} was expected"))?;
    ensure(term <= leader_term, || {
        format!("entry {index} has term {term}, which is later than the sender's")
    })?;
    if let Payload::Normal(Request::Raise(raise)) = &entry.payload {
        raise.check(MAX_INDEX_FLOOR)?;
    }
    Ok(())
}
