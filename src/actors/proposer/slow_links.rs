//! What a proposer does about links that are slow, or that carry no writes.

use std::time::Duration;

use actix::{Context, Handler};

use super::Proposer;
use super::failures::MAX_SILENCE;
use crate::actors::admin::IsTransferring;
use crate::caspaxos::AcceptorId;
use crate::raft::STALL_TIME;

impl Proposer {
    /// The acceptors with a large transfer that is advancing. There are none unless a quorum can be
    /// expected once those transfers have ended.
    pub(super) fn transferring_acceptors(&self) -> Vec<AcceptorId> {
        let (mut working, mut transferring) = (Vec::new(), Vec::new());
        for (id, link) in &self.links {
            if link.is_transferring() {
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
