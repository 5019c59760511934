//! Keeps leases and TTLs alive while no quorum can call the leader.
//!
//! Such a leader still commits, because its own calls arrive, but it misses forwarded renewals. It
//! takes several election timeouts to notice that and hand over. So before each expiry it asks the
//! voters to call it back, and it restarts all lease and TTL timers before it hands over. Any two
//! quorums share a member, so a client that renews through a quorum's members keeps its lease.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use identity::{ReplicaId, is_planted};
use tokio::task::spawn_local;
use tokio::time::timeout;

use crate::core::Core;
use crate::feature_levels::LEVEL_6;
use crate::message::{PeerRequest, PeerResponse};
use crate::transport::reachability::is_quorum;
use crate::types::command::LogCommand;

/// Decides whether a leader may expire leases and TTLs.
pub struct ExpiryGuard {
    pub core: Arc<Core>,
}

impl ExpiryGuard {
    /// Whether expiries may be proposed: false on a leader that no quorum calls back. If a voter
    /// has tried to call and failed, all members then reset each lease and TTL to its stored time.
    pub(crate) async fn may_expire(&self) -> bool {
        let me = self.core.id;
        if self.core.leader() != Some(me)
            || self.core.state.feature_level() < LEVEL_6
            || is_planted!(ExpiresUncalled)
        {
            return true;
        }
        let term = self.core.term();
        let membership = self.core.consensus.with_membership(Clone::clone);
        let ask = |id| self.core.ask_member(id, PeerRequest::CallBack).map(move |it| (id, it));
        let mut responses =
            FuturesUnordered::from_iter(membership.voter_ids().filter(|id| *id != me).map(ask));
        let is_enough = |callers: &BTreeSet<ReplicaId>| {
            is_quorum(callers, &membership) || callers.len() > 1 && is_planted!(TrustsOneCaller)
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
        let still_leads = self.core.term() == term && self.core.leader() == Some(me);
        if still_leads && has_failed && !is_enough(&callers) {
            log::warn!(
                "replica {me}: no majority can call this leader, so it expires no lease or TTL"
            );
            self.restart_all_countdowns().await;
        }
        still_leads && is_enough(&callers)
    }

    /// Whether forwarded commands may be appended. A TTL expiry needs [`Self::may_expire`].
    pub(crate) async fn may_append_forwarded(&self, commands: &[LogCommand]) -> bool {
        let is_expiry =
            |it: &LogCommand| matches!(it, LogCommand::CountDown(it) if it.remaining_ms == 0);
        !commands.iter().any(is_expiry)
            || is_planted!(TrustsForwardedExpiries)
            || Box::pin(self.may_expire()).await
    }

    /// Asks all members to reset each lease and TTL to its stored time, and waits briefly for that.
    pub(crate) async fn restart_all_countdowns(&self) {
        if self.core.state.feature_level() < LEVEL_6 || is_planted!(ExpiresUncalled) {
            return;
        }
        self.core.state.restart_countdowns();
        let members = self.core.state.members();
        let others = members.membership.nodes().filter(|(id, _)| **id != self.core.id);
        let calls = others
            .map(|(id, _)| spawn_local(self.core.ask_member(*id, PeerRequest::RestartCountdowns)));
        let _ = timeout(self.core.settings.election.min, join_all(calls)).await;
    }
}
