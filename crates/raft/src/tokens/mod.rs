//! When login tokens were last used, and the messages by which members share that.

pub mod uses;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use identity::ReplicaId;
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout_at};

use self::uses::TokenUses;
use crate::core::Core;
use crate::feature_levels::LEVEL_6;
use crate::message::{PeerRequest, PeerResponse, TokenId};

/// Shares the uses of login tokens with the other members.
pub struct TokenSharing {
    core: Arc<Core>,
    pub uses: TokenUses,
}

impl TokenSharing {
    pub(crate) fn new(core: Arc<Core>) -> Self {
        TokenSharing { core, uses: TokenUses::default() }
    }

    /// Tells the other members of new uses, until the replica stops. If this member crashes, a
    /// token loses at most one interval, which is 3% of its `ttl`.
    pub(crate) fn share(self: Arc<Self>, ttl: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            while !self.core.peers.has_ended() {
                sleep((ttl / 32).max(self.core.settings.heartbeat)).await;
                // A part of this size fits into an envelope.
                for part in self.uses.take_news(Instant::now(), ttl).chunks(4096) {
                    for id in self.members_with_envelopes() {
                        spawn_local(self.core.ask_member(id, PeerRequest::TokenUses(part.into())));
                    }
                }
            }
        })
    }

    /// Asks the other members for a token's last use, until one has seen it within `ttl`.
    pub(crate) fn find_token_use(
        &self,
        token: TokenId,
        ttl: Duration,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, ()> {
        let find = async move {
            let _turn = self.uses.questions.acquire().await;
            let mut others = self.members_with_envelopes();
            others.retain(|id| self.core.quorum.reachability.reaches(Instant::now(), *id));
            let ask = |id| self.core.ask_member(id, PeerRequest::TokenAge(token));
            let mut responses = FuturesUnordered::from_iter(others.into_iter().map(ask));
            while let Some(response) = responses.next().await {
                if let Some(PeerResponse::TokenAge(Some(age))) = response
                    && age < ttl
                {
                    return self.uses.note(&[(token, age)], Instant::now());
                }
            }
        };
        Box::pin(async move { _ = timeout_at(deadline, find).await })
    }

    /// The other members, or none if the feature level does not allow envelopes.
    fn members_with_envelopes(&self) -> Vec<ReplicaId> {
        let (members, is_allowed) =
            (self.core.state.members(), self.core.state.feature_level() >= LEVEL_6);
        let ids = members.membership.nodes().map(|(id, _)| *id);
        ids.filter(|id| is_allowed && *id != self.core.id).collect()
    }
}
