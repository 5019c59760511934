//! Settles a forwarded write whose connection broke, while its leader goes on leading.
//!
//! The write may be on its way, appended or lost, and the log cannot show which before the term ends.
//! So the follower has the leader *revoke* its IDs. The leader appends no write with a revoked ID any
//! more, waits for the entries in flight, and commits an empty one. A write without a receipt before
//! that entry is lost, and may be sent again. A leader that restarts never leads the same term again,
//! so it needs to remember the IDs only in memory.

use std::collections::BTreeMap;

use tokio::time::{Instant, timeout_at};

use crate::envelope::{PeerRequest, PeerResponse};
use crate::machine::command::Command;
use crate::machine::receipts::{Receipts, WriteId};
use crate::message::Lane;
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::support::levels::LEVEL_6;
use crate::types::Request;
use identity::ReplicaId;

/// Each start of a follower is a new sender.
const MAX_SENDERS: usize = 10_000;

/// The IDs that a leader has revoked in its latest term. No I/O.
#[derive(Default)]
pub struct Revocations {
    term: u64,
    /// The last revoked number of each sender.
    last: BTreeMap<u64, u64>,
}

impl Revocations {
    /// Revokes the sender's IDs up to this one. False if it cannot.
    #[must_use]
    pub fn revoke(&mut self, id: WriteId) -> bool {
        if id.term > self.term {
            *self = Revocations { term: id.term, last: BTreeMap::new() };
        }
        let has_room = self.last.len() < MAX_SENDERS || self.last.contains_key(&id.sender);
        if id.term < self.term || !has_room {
            return false;
        }
        let last = self.last.entry(id.sender).or_default();
        *last = id.number.max(*last);
        true
    }

    pub fn contains(&self, id: &WriteId) -> bool {
        id.term == self.term
            && self.last.get(&id.sender).is_some_and(|last| id.number <= *last)
            && !ShortcutBug::IgnoresRevocations.is_planted()
    }
}

impl Replica {
    /// On the leader. Returns the index of the empty entry.
    pub(super) async fn revoke_writes(
        &self,
        last: WriteId,
        deadline: Instant,
    ) -> Result<u64, &str> {
        let leads = self.term() == last.term && self.leader() == Some(self.settings.id);
        if !leads || !self.queues.revocations().revoke(last) {
            return Err("this replica cannot revoke the writes of that term");
        }
        let drained = timeout_at(deadline, self.placement.await_entries_in_flight()).await;
        drained.map_err(|_| "earlier entries are not committed yet")?;
        let nothing = Request::of(vec![Command::Receipts(Receipts::default())]);
        match self.consensus.propose_in(last.term, nothing, deadline).await {
            Ok(Ok(committed)) => Ok(committed.position.index),
            Ok(Err(_)) | Err(_) => Err("no quorum has confirmed the revocation"),
        }
    }

    /// On the follower. Resolves once the log settles the batch of `count` writes, if it ever does.
    pub(super) async fn settle(
        &self,
        leader: ReplicaId,
        (first, count): (WriteId, usize),
        deadline: Instant,
    ) {
        let request =
            PeerRequest::Revoke(WriteId { number: first.number + count as u64 - 1, ..first });
        while self.state.feature_level() >= LEVEL_6
            && self.term() <= first.term
            && Instant::now() < deadline
            && let Some(url) = self.consensus.url_of(leader)
        {
            let timeout = self.settings.election.1;
            let response = self.peers.request(leader, &url, Lane::Forward, &request, timeout).await;
            if let Ok(PeerResponse::Revoked(index)) = response {
                self.state.applied(index).await;
                return self.state.forwarded_writes().note_revoked(first);
            }
            self.pause(deadline).await;
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_covers_the_earlier_ids_of_one_sender_and_term() {
        let id = |sender, number, term| WriteId { sender, number, term };
        let mut revocations = Revocations::default();
        assert!(revocations.revoke(id(1, 5, 3)) && revocations.revoke(id(1, 2, 3)));
        let asked = [id(1, 0, 3), id(1, 5, 3), id(1, 6, 3), id(2, 0, 3), id(1, 0, 4)];
        assert_eq!(asked.map(|it| revocations.contains(&it)), [true, true, false, false, false]);
        assert!(!revocations.revoke(id(1, 9, 2)));
    }
}
