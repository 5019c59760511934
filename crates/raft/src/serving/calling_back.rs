//! Keeps leases and TTLs alive while no member can call the leader.
//!
//! Such a leader still commits, because its own calls arrive, but it gets no forwarded renewals. It
//! takes several election timeouts to notice that and hand over. So it asks before each expiry,
//! and has the countdowns begin again before it hands over.

use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::envelope::{PeerRequest, PeerResponse};
use crate::message::{Call, Lane};
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::support::levels::LEVEL_6;
use identity::ReplicaId;

impl Replica {
    /// False if some voters say that they cannot call this leader, and none says that it can. All
    /// members then give each lease and TTL its stored time again.
    pub(super) async fn may_expire(&self) -> bool {
        let me = self.settings.id;
        if self.leader() != Some(me)
            || self.state.feature_level() < LEVEL_6
            || ShortcutBug::ExpiresUncalled.is_planted()
        {
            return true;
        }
        let (members, term) = (self.state.members(), self.term());
        // An expiry that is forwarded to a new leader would cut its grace period short.
        let still_leads = || self.term() == term && self.leader() == Some(me);
        let voters = members.membership.voter_ids().filter(|id| *id != me);
        let mut responses = FuturesUnordered::from_iter(
            voters.map(|id| self.ask_member(id, PeerRequest::CallBack)),
        );
        let mut has_failed = false;
        while let Some(response) = responses.next().await {
            match response {
                Some(PeerResponse::CalledBack(true)) => return still_leads(),
                Some(_) => has_failed = true,
                None => {}
            }
        }
        if has_failed {
            log::warn!(
                "replica {me}: no member can call this leader, so it expires no lease or TTL"
            );
            self.restart_all_countdowns().await;
        }
        !has_failed && still_leads()
    }

    /// Has all members give each lease and TTL its stored time again. It waits only briefly for them.
    pub(super) async fn restart_all_countdowns(&self) {
        if self.state.feature_level() < LEVEL_6 || ShortcutBug::ExpiresUncalled.is_planted() {
            return;
        }
        self.state.restart_countdowns();
        let members = self.state.members();
        let others = members.membership.nodes().filter(|(id, _)| **id != self.settings.id);
        let told =
            others.map(|(id, _)| spawn_local(self.ask_member(*id, PeerRequest::RestartCountdowns)));
        let _ = timeout(self.settings.election.0, join_all(told)).await;
    }

    fn ask_member(
        &self,
        id: ReplicaId,
        request: PeerRequest,
    ) -> impl Future<Output = Option<PeerResponse>> + use<> {
        let (peers, url) = (self.peers.clone(), self.consensus.url_of(id));
        let timeout = 3 * self.settings.election.1;
        // Heartbeats must not wait behind it.
        async move { peers.request(id, &url?, Lane::Members, &request, timeout).await.ok() }
    }

    pub(super) async fn can_call(&self, id: ReplicaId) -> bool {
        let Some(url) = self.consensus.url_of(id) else { return false };
        self.peers
            .call(id, &url, Lane::Control, Call::Probe, self.settings.election.1)
            .await
            .is_ok()
    }
}
