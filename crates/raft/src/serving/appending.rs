//! How a follower takes its leader's entries and heartbeats.

use std::time::Duration;

use tokio::time::timeout;

use crate::consensus::Stopped;
use crate::message::AppendResponse;
use crate::replica::Replica;
use crate::support::lock::lock;
use crate::transport::reachability::UNREACHED_ELECTIONS;
use crate::types::AppendRequest;

/// How long entries wait for earlier ones that they have overtaken.
const REORDER_TIMEOUT: Duration = Duration::from_millis(200);

/// Why a follower gives its leader no response.
#[derive(Debug, thiserror::Error)]
pub enum AppendError {
    #[error(transparent)]
    Stopped(#[from] Stopped),
    #[error("its disk has stopped completing writes")]
    DiskHangs,
}

impl Replica {
    pub(super) async fn append_entries(
        &self,
        request: AppendRequest,
    ) -> Result<AppendResponse, AppendError> {
        let vote = request.vote;
        let last = request.last_log_id().map(|id| id.index);
        let is_heartbeat = request.entries.is_empty();
        if !is_heartbeat {
            self.await_predecessor(&request).await;
        }
        let response = self.consensus.append_entries(request).await?;
        // A heartbeat does not wait for the disk. But a follower that can store nothing must not
        // count towards its leader's quorum.
        if is_heartbeat && response.is_success() && self.is_log_stuck() {
            return Err(AppendError::DiskHangs);
        }
        self.leader_contact.note_response(vote, last, &response);
        Ok(response)
    }

    /// Pipelined messages use separate connections. Rejecting an early one would cost a round trip.
    /// A leader whose entries are not here yet is still probing, and needs the rejection at once.
    async fn await_predecessor(&self, request: &AppendRequest) {
        let Some((prev, last)) = request.prev_log_id.zip(lock(&self.log).last) else { return };
        if last.index < prev.index && **last.committed_leader_id() == request.vote.leader_id.term {
            let mut appended = self.appended.subscribe();
            let arrival = appended.wait_until(|last| *last >= Some(prev.index));
            let _ = timeout(REORDER_TIMEOUT, arrival).await;
        }
    }

    /// Whether entries wait for a disk that has not completed a write for a long time.
    fn is_log_stuck(&self) -> bool {
        self.disk_hangs()
            && self.appended.get() > self.leader_contact.acknowledged().and_then(|it| it.index)
    }

    /// Whether its disk has not completed a write for a long time.
    pub(super) fn disk_hangs(&self) -> bool {
        let limit = UNREACHED_ELECTIONS * self.settings.election.1;
        lock(&self.log).waiting_since().is_some_and(|since| since.elapsed() > limit)
    }
}
