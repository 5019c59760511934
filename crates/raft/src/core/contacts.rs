//! How well a replica is in contact with its leader and with the other members.
//!
//! Voters *probe* one another periodically, which measures round trips and reachability. A *lane*
//! is a class of calls that has its own connections, so that one class does not delay another.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use identity::ReplicaId;
use tokio::time::{Instant, sleep_until};

use super::Core;
use crate::message::{Call, Lane, PeerRequest, PeerResponse};
use crate::transport::reachability::{Contact, is_quorum};
use crate::types::{Member, elapsed_since};

/// `hears_leader` stays true at least this long after a message, even with a short timeout.
const MIN_SILENCE: Duration = Duration::from_secs(1);

impl Core {
    /// How well each other voter responds to probes.
    pub(crate) fn contacts(&self) -> BTreeMap<ReplicaId, Contact> {
        let mut contacts = self.quorum.reachability.contacts(Instant::now());
        let members = self.state.members();
        contacts.retain(|id, _| members.membership.voter_ids().any(|voter| voter == *id));
        contacts
    }

    /// Whether this replica leads or has recently heard from a leader. With pre-vote,
    /// [`Self::leader`] on a partitioned follower keeps naming the last one.
    pub(crate) fn hears_leader(&self) -> bool {
        self.leader().is_some_and(|leader| {
            leader == self.id
                || self.leader_contact.silence() < self.settings.election.max.max(MIN_SILENCE)
        })
    }

    /// Sends a request to a member. Yields `None` if its URL is unknown or the call fails.
    pub(crate) fn ask_member(
        &self,
        id: ReplicaId,
        request: PeerRequest,
    ) -> impl Future<Output = Option<PeerResponse>> + use<> {
        let (peers, url) = (self.peers.clone(), self.consensus.url_of(id));
        let timeout = 3 * self.settings.election.max;
        // This uses the `Members` lane, so that heartbeats do not wait behind the request.
        async move { peers.request(id, &url?, Lane::Members, request, timeout).await.ok() }
    }

    pub(crate) async fn can_call(&self, id: ReplicaId) -> bool {
        let Some(url) = self.consensus.url_of(id) else { return false };
        self.peers
            .call(id, &url, Lane::Control, Call::Probe, self.settings.election.max)
            .await
            .is_ok()
    }

    /// Periodically calls each member on the lanes that requests use, so that no connection
    /// becomes idle. Runs forever.
    pub(crate) fn keep_connections(
        self: Arc<Self>,
        interval: Duration,
    ) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            let keep = async |(id, member): (&u64, &Member)| {
                // `Forward` is listed twice, because renewals use a second connection of that lane.
                for lane in [Lane::Control, Lane::Log, Lane::Read, Lane::Forward, Lane::Forward] {
                    let call =
                        self.peers.call(*id, &member.peer_url, lane, Call::Identify, interval);
                    if call.await.is_err() {
                        return;
                    }
                }
            };
            loop {
                let (members, began) = (self.state.members(), Instant::now());
                let others = members.membership.nodes().filter(|it| *it.0 != self.id);
                join_all(others.map(keep)).await;
                sleep_until(began + interval).await;
            }
        })
    }

    /// On a leader, the time since a quorum acknowledged it. On a follower, the time since it heard
    /// from the leader, whose heartbeats stop without a quorum. `None` while no leader is known.
    pub(crate) fn since_quorum(&self) -> Option<Duration> {
        let me = self.id;
        if self.leader()? != me {
            return Some(self.leader_contact.silence());
        }
        self.consensus.with_metrics(|metrics| {
            match is_quorum(&[me].into(), metrics.membership_config.membership()) {
                true => Some(Duration::ZERO),
                false => metrics.last_quorum_acked.map(elapsed_since),
            }
        })
    }

    /// The round-trip time within which a majority responds, if one does.
    pub(crate) fn quorum_distance(&self) -> Option<Duration> {
        let members = self.state.members();
        let (reachability, now) = (&self.quorum.reachability, Instant::now());
        match &members.membership.membership().get_joint_config()[..] {
            // Avoids `voter_ids` in the common case, because that copies the set.
            [voters] => reachability.quorum_distance(now, voters.iter().copied()),
            _ => reachability.quorum_distance(now, members.membership.voter_ids()),
        }
    }
}
