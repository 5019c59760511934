//! Tells a stopping member when it has no quorum left to wait for.

use std::collections::BTreeSet;

use futures::FutureExt;
use futures::future::{LocalBoxFuture, join_all};
use tokio::time::{Instant, sleep};

use super::Reads;
use crate::message::{Call, Lane, Reply};
use crate::transport::peers::RpcError;
use crate::transport::reachability::is_quorum;

impl Reads {
    /// Resolves once this replica has no quorum. A stopping member uses it in place of the periodic
    /// check, which needs an election timeout even if the other members' ports are closed.
    pub(crate) fn until_no_quorum(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            while self.core.takes_part() && self.may_have_quorum().await {
                sleep(self.core.settings.heartbeat).await;
            }
        })
    }

    async fn may_have_quorum(&self) -> bool {
        let (me, election) = (self.core.id, self.core.settings.election);
        let membership = self.core.consensus.with_membership(Clone::clone);
        let probes = membership.voter_ids().filter(|id| *id != me).filter_map(|id| {
            let url = self.core.consensus.url_of(id)?;
            let reply = self.core.peers.call(id, &url, Lane::Control, Call::Probe, election.max);
            Some(reply.map(move |reply| (id, reply)))
        });
        let mut present = BTreeSet::from([me]);
        for (id, reply) in join_all(probes).await {
            let is_present = match reply {
                Ok(reply) => matches!(reply, Reply::Probed(_) | Reply::Refused(_)),
                // A member that is merely slow counts for as long as there is a leader.
                Err(RpcError::MaybeDelivered(_)) => self.core.hears_leader(),
                Err(RpcError::NotSent(_)) => false,
            };
            present.extend(is_present.then_some(id));
        }
        // The leader may reach members that this follower does not.
        is_quorum(&present, &membership)
            || self.core.leader().is_some_and(|leader| leader != me && present.contains(&leader))
                && self.read_index(Instant::now() + election.min).await.is_ok()
    }
}
