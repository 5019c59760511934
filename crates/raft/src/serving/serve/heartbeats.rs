//! Answering heartbeats while the disk is busy.
//!
//! openraft answers an append only when all earlier writes are durable. If a sync takes about an
//! election timeout, a leader under load would therefore keep losing its quorum. But a heartbeat
//! has nothing to make durable if this replica has already acknowledged its vote and its position.
//! Its response then only has to show that the replica has not voted for a later leader.

use std::pin::pin;
use std::time::Duration;

use openraft::async_runtime::watch::{WatchReceiver, WatchSender};
use openraft::error::RaftError;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use tokio::time::timeout;

use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::support::lock::lock;
use crate::transport::reachability::UNREACHED_ELECTIONS;
use crate::types::{Types, Vote};

/// A heartbeat waits for the disk for this fraction of the heartbeat interval.
const PATIENCE_DIVISOR: u32 = 5;

/// How long entries wait for earlier ones that they have overtaken.
const REORDER_TIMEOUT: Duration = Duration::from_millis(200);

impl Replica {
    /// Passes entries or a heartbeat to openraft.
    pub(super) async fn append_entries(
        &self,
        rpc: AppendEntriesRequest<Types>,
    ) -> Result<AppendEntriesResponse<Types>, RaftError<Types>> {
        let (vote, is_heartbeat) = (rpc.vote, rpc.entries.is_empty());
        let last = rpc.entries.last().map(|entry| entry.log_id).or(rpc.prev_log_id);
        let last = last.map(|id| id.index);
        let is_acknowledged =
            || lock(&self.acknowledged).is_some_and(|it| it.0 == vote && last <= it.1);
        if !is_heartbeat {
            self.await_predecessor(&rpc).await;
        }
        let mut appending = pin!(self.raft.append_entries(rpc));
        if (is_heartbeat && is_acknowledged()) || ShortcutBug::AcknowledgesEarly.is_planted() {
            match timeout(self.settings.heartbeat / PATIENCE_DIVISOR, &mut appending).await {
                Ok(response) => return response,
                Err(_) if self.still_follows(vote).await => {
                    return Ok(AppendEntriesResponse::Success);
                }
                Err(_) => {}
            }
        }
        let response = appending.await?;
        if matches!(response, AppendEntriesResponse::Success) && !is_acknowledged() {
            *lock(&self.acknowledged) = Some((vote, last));
        }
        Ok(response)
    }

    /// Pipelined messages use separate connections. Rejecting an early one would cost a round trip.
    /// A leader whose entries are not here yet is still probing, and needs the rejection at once.
    async fn await_predecessor(&self, rpc: &AppendEntriesRequest<Types>) {
        let Some((prev, last)) = rpc.prev_log_id.zip(lock(&self.log).last) else { return };
        if last.index < prev.index && **last.committed_leader_id() == rpc.vote.leader_id.term {
            let mut appended = self.appended.subscribe();
            let _ = timeout(REORDER_TIMEOUT, appended.wait_until_ge(&Some(prev.index))).await;
        }
    }

    /// A replica whose disk hangs must not count towards the leader's quorum.
    async fn still_follows(&self, vote: Vote) -> bool {
        let limit = UNREACHED_ELECTIONS * self.settings.election.1;
        let hangs = lock(&self.log).waiting_since().is_some_and(|since| since.elapsed() > limit);
        !hangs && self.raft.with_raft_state(move |it| *it.vote_ref() == vote).await.unwrap_or(false)
    }
}
