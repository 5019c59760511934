//! Determines the outcome of a forwarded write whose connection broke while its leader still leads.
//!
//! The write may be in transit, appended or lost, and the log cannot show which before the term
//! ends. So the follower asks the leader to *revoke* its IDs. The leader stops appending writes
//! with those IDs, waits for the entries in flight, and commits an empty entry. A write whose ID is
//! in no earlier entry is lost, and may be sent again. A leader that restarts never leads the same
//! term again, so it needs to remember the IDs only in memory.

use identity::ReplicaId;
use tokio::time::{Instant, timeout_at};

use super::forwarding::Forwarder;
use super::leader::Appender;
use crate::feature_levels::LEVEL_6;
use crate::message::{Lane, PeerRequest, PeerResponse};
use crate::types::Request;
use crate::types::command::LogCommand;
use crate::types::receipts::{Receipts, WriteId};

impl Appender {
    /// On the leader: revokes a follower's write IDs up to `last`, and commits an empty entry.
    /// Returns that entry's index. A revoked write that is in no earlier entry is lost.
    pub(crate) async fn revoke_writes(
        &self,
        last: WriteId,
        deadline: Instant,
    ) -> Result<u64, &str> {
        let leads = self.core.term() == last.term && self.core.leads();
        if !leads || !self.queues.revocations().revoke(last) {
            return Err("this replica cannot revoke the writes of that term");
        }
        let drained = timeout_at(deadline, self.placement.handover.await_entries_in_flight()).await;
        drained.map_err(|_| "earlier entries are not committed yet")?;
        let nothing = Request::of(vec![LogCommand::Receipts(Receipts::default())]);
        let admitted = self.placement.handover.admit_entry_by(deadline).await;
        let _in_flight = admitted.map_err(|_| "new entries are being delayed")?;
        match self.core.consensus.propose_in(last.term, nothing, deadline).await {
            Ok(Ok(committed)) => Ok(committed.position.index),
            Ok(Err(_)) | Err(_) => Err("no quorum has confirmed the revocation"),
        }
    }
}

impl Forwarder {
    /// On the follower: asks the leader to revoke `count` write IDs, and resolves once the log
    /// shows their outcomes. It never resolves if the revocation fails.
    pub(crate) async fn settle(
        &self,
        leader: ReplicaId,
        (first, count): (WriteId, usize),
        deadline: Instant,
    ) {
        let request =
            PeerRequest::Revoke(WriteId { number: first.number + count as u64 - 1, ..first });
        while self.core.state.feature_level() >= LEVEL_6
            && self.core.term() <= first.term
            && Instant::now() < deadline
            && let Some(url) = self.core.consensus.url_of(leader)
        {
            let timeout = self.core.settings.election.max;
            let response = self
                .core
                .peers
                .request(leader, &url, Lane::Forward, request.clone(), timeout)
                .await;
            if let Ok(PeerResponse::Revoked(index)) = response {
                self.core.state.applied(index).await;
                return self.core.state.forwarded_writes().note_revoked(first);
            }
            self.core.pause(deadline).await;
        }
        std::future::pending().await
    }
}
