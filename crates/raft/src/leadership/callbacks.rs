//! Keeps leases and TTLs alive while no quorum can call the leader.
//!
//! Such a leader still commits, because its own calls arrive, but it misses forwarded renewals. It
//! takes several election timeouts to notice that and hand over. So before each expiry it asks the
//! voters to call it back, and it restarts all lease and TTL timers before it hands over. Any two
//! quorums share a member, so a client that renews through a quorum's members keeps its lease.

use std::collections::BTreeSet;

use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use identity::ReplicaId;
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::feature_levels::LEVEL_6;
use crate::message::{Call, Lane, PeerRequest, PeerResponse};
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::transport::reachability::is_quorum;
use crate::types::command::LogCommand;

impl Replica {
    /// Whether expiries may be proposed: false on a leader that no quorum calls back. If a voter
    /// has tried to call and failed, all members then reset each lease and TTL to its stored time.
    pub(crate) async fn may_expire(&self) -> bool {
        let me = self.settings.id;
        if self.leader() != Some(me)
            || self.state.feature_level() < LEVEL_6
            || ShortcutBug::ExpiresUncalled.is_planted()
        {
            return true;
        }
        let term = self.term();
        let membership = self.consensus.with_membership(Clone::clone);
        let ask = |id| self.ask_member(id, PeerRequest::CallBack).map(move |it| (id, it));
        let mut responses =
            FuturesUnordered::from_iter(membership.voter_ids().filter(|id| *id != me).map(ask));
        let is_enough = |callers: &BTreeSet<ReplicaId>| {
            is_quorum(callers, &membership)
                || callers.len() > 1 && ShortcutBug::TrustsOneCaller.is_planted()
        };
        let mut callers = BTreeSet::from([me]);
        let mut has_failed = false;
        while !is_enough(&callers) {
            match responses.next().await {
                Some((id, Some(PeerResponse::CalledBack(true)))) => _ = callers.insert(id),
                Some((_, response)) => has_failed |= response.is_some(),
                None => break,
            }
        }
        // A deposed leader must neither expire leases that its successor spares, nor prolong them.
        let still_leads = self.term() == term && self.leader() == Some(me);
        if still_leads && has_failed && !is_enough(&callers) {
            log::warn!(
                "replica {me}: no majority can call this leader, so it expires no lease or TTL"
            );
            self.restart_all_countdowns().await;
        }
        still_leads && is_enough(&callers)
    }

    /// Whether forwarded commands may be appended. A TTL expiry needs [`Replica::may_expire`].
    pub(crate) async fn may_append_forwarded(&self, commands: &[LogCommand]) -> bool {
        let is_expiry =
            |it: &LogCommand| matches!(it, LogCommand::CountDown(it) if it.remaining_ms == 0);
        !commands.iter().any(is_expiry)
            || ShortcutBug::TrustsForwardedExpiries.is_planted()
            || Box::pin(self.may_expire()).await
    }

    /// Asks all members to reset each lease and TTL to its stored time, and waits briefly for that.
    pub(crate) async fn restart_all_countdowns(&self) {
        if self.state.feature_level() < LEVEL_6 || ShortcutBug::ExpiresUncalled.is_planted() {
            return;
        }
        self.state.restart_countdowns();
        let members = self.state.members();
        let others = members.membership.nodes().filter(|(id, _)| **id != self.settings.id);
        let calls =
            others.map(|(id, _)| spawn_local(self.ask_member(*id, PeerRequest::RestartCountdowns)));
        let _ = timeout(self.settings.election.min, join_all(calls)).await;
    }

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
}
