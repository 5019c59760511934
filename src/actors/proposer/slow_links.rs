//! Sends large values over separate links, finds the acceptors that are slow only because of a
//! large transfer, and logs stalled writes.

use std::time::Duration;

use actix::{Context, Handler};
use caspaxos::{AcceptorId, Call, Token};
use peer::CallId;
use raft::STALL_TIME;

use super::Proposer;
use super::failures::MAX_SILENCE;
use crate::actors::admin::IsTransferring;

/// How long an acceptor may take to reply over a link congested by other proposers' values.
pub(super) const MAX_CONGESTED_SILENCE: Duration = Duration::from_secs(3);

impl Proposer {
    /// Sends a call over the link that suits the size of its key's value.
    pub(super) fn send(&self, to: &AcceptorId, token: Token, call: Call, may_wait: bool) {
        if self.core.is_large(&token.key)
            && let Some(link) = self.large_value_links.get(to)
        {
            return link.send(token, call, may_wait);
        }
        self.links[to].send(CallId::Round(token), call, may_wait);
    }

    /// The acceptors with a large transfer that is advancing. The result is empty unless they and
    /// the responsive acceptors form a quorum. The links for large values count only if `is_large`.
    pub(super) fn transferring_acceptors(&self, is_large: bool) -> Vec<AcceptorId> {
        let (mut working, mut transferring) = (Vec::new(), Vec::new());
        for (id, link) in &self.links {
            let second = self.large_value_links.get(id).filter(|_| is_large);
            if link.is_transferring() || second.is_some_and(|it| it.is_transferring()) {
                transferring.push(id.clone());
            } else if link.load().silence < MAX_SILENCE {
                working.push(id.clone());
            }
        }
        working.extend_from_slice(&transferring);
        if self.core.configuration().prepare.is_met_by(&working) {
            transferring
        } else {
            Vec::new()
        }
    }

    pub(super) fn blocking_acceptors(&self, now: Duration) -> Vec<AcceptorId> {
        self.stalls.blocking(now, self.core.configuration())
    }

    /// Logs when writes have stalled, and when that is over.
    pub(super) fn report_stall(&mut self) {
        let blocking = self.blocking_acceptors(self.now());
        let names = Vec::from_iter(blocking.iter().map(|id| format!("acceptor {id}")));
        match (std::mem::replace(&mut self.is_stalled, !names.is_empty()), self.is_stalled) {
            (false, true) => log::warn!(
                "writes have failed for {} s because they are not stored by {}; check the network \
                 and the disks there",
                STALL_TIME.as_secs(),
                names.join(" or ")
            ),
            (true, false) => log::info!("writes are no longer stalled"),
            _ => {}
        }
    }
}

impl Handler<IsTransferring> for Proposer {
    type Result = bool;

    fn handle(&mut self, IsTransferring(to): IsTransferring, _: &mut Context<Self>) -> bool {
        self.links.get(&to).is_some_and(|link| link.is_transferring())
    }
}
