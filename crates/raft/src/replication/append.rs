//! How a follower accepts its leader's entries and heartbeats.
//!
//! openraft does the appending. This file adds three things around it: a large backlog is appended
//! in steps that fit into memory, pipelined messages are put back in order, and heartbeats fail
//! while the disk hangs. Start at `append_in_steps`, which serves each AppendEntries request.

use std::time::Duration;

use os::lock;
use tokio::time::timeout;

use super::Follower;
use crate::consensus::Stopped;
use crate::message::AppendResponse;
use crate::storage::log_tail::count_fitting;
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
    #[error("its memory has room for only a part of the entries")]
    PartFits,
    #[error("it is still applying the first of the entries")]
    StillApplying,
}

/// Splits off a prefix of about `max_bytes`, if the message's committed entries exceed that size.
fn split_off_step(request: &mut AppendRequest, max_bytes: u64) -> Option<AppendRequest> {
    let committed = request.leader_commit?.index;
    let entries = request.entries.iter().take_while(|entry| entry.log_id.index <= committed);
    let committed_count = entries.clone().count();
    let count = count_fitting(entries, usize::try_from(max_bytes).unwrap_or(usize::MAX));
    if count == committed_count {
        return None;
    }
    let entries = Vec::from_iter(request.entries.drain(..count));
    let prev_log_id = request.prev_log_id.replace(entries[count - 1].log_id);
    let (vote, leader_commit) = (request.vote, request.leader_commit);
    Some(AppendRequest { vote, prev_log_id, entries, leader_commit })
}

impl Follower {
    /// One message to a follower that catches up can add more keys than its memory has room for.
    /// Such a follower applies the message in steps, and rechecks its memory usage after each.
    pub(crate) async fn append_in_steps(
        &self,
        mut request: AppendRequest,
    ) -> Result<AppendResponse, AppendError> {
        let mut step_bytes = self.capacity.account_for(&request).step_bytes();
        while let Some(step) = split_off_step(&mut request, step_bytes) {
            let last = step.last_log_id().map_or(0, |id| id.index);
            let response = Box::pin(self.append_entries(step)).await?;
            if !response.is_success() {
                return Ok(response);
            }
            let applied =
                timeout(self.core.settings.election.max, self.core.state.applied(last)).await;
            applied.map_err(|_| AppendError::StillApplying)?;
            let account = self.capacity.recounted_account();
            if !self.capacity.has_room_for(&request, &account) {
                return Err(AppendError::PartFits);
            }
            step_bytes = account.step_bytes();
        }
        self.append_entries(request).await
    }

    async fn append_entries(&self, request: AppendRequest) -> Result<AppendResponse, AppendError> {
        let vote = request.vote;
        let last = request.last_log_id().map(|id| id.index);
        let is_heartbeat = request.entries.is_empty();
        if !is_heartbeat {
            self.await_predecessor(&request).await;
        }
        let response = self.core.consensus.append_entries(request).await?;
        // A heartbeat does not wait for the disk. But a follower that can store nothing must not
        // count towards its leader's quorum.
        if is_heartbeat && response.is_success() && self.is_log_stuck() {
            return Err(AppendError::DiskHangs);
        }
        self.core.leader_contact.note_response(vote, last, &response);
        Ok(response)
    }

    /// Waits briefly for the entries that precede `request`. Pipelined messages may overtake one
    /// another, and a rejection would cost a round trip. There is no wait if the log has nothing
    /// from this leader yet, because the leader needs the rejection to find where the logs match.
    async fn await_predecessor(&self, request: &AppendRequest) {
        let Some((prev, last)) = request.prev_log_id.zip(lock(&self.core.log).last) else { return };
        if last.index < prev.index && **last.committed_leader_id() == request.vote.leader_id.term {
            let mut appended = self.core.appended.subscribe();
            let arrival = appended.wait_until(|last| *last >= Some(prev.index));
            let _ = timeout(REORDER_TIMEOUT, arrival).await;
        }
    }

    /// Whether entries wait for a disk that has not completed a write for a long time.
    fn is_log_stuck(&self) -> bool {
        self.capacity.disk_hangs()
            && self.core.appended.get()
                > self.core.leader_contact.acknowledged().and_then(|it| it.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Entry, LogId, Payload, Vote};

    #[test]
    fn only_committed_entries_beyond_the_step_split_a_message() {
        let id = |index| LogId::new_term_index(1, index);
        let message = |committed| AppendRequest {
            vote: Vote::new_committed(1, 1),
            prev_log_id: Some(id(10)),
            entries: (11..15).map(|it| Entry { log_id: id(it), payload: Payload::Blank }).collect(),
            leader_commit: Some(id(committed)),
        };
        for (committed, max_bytes) in [(10, 0), (11, 0), (14, 1 << 20)] {
            assert!(split_off_step(&mut message(committed), max_bytes).is_none(), "{committed}");
        }
        let mut rest = message(12);
        let step = split_off_step(&mut rest, 0).unwrap();
        assert_eq!((step.prev_log_id, step.last_log_id()), (Some(id(10)), Some(id(11))));
        assert_eq!((rest.prev_log_id, rest.entries.len()), (Some(id(11)), 3));
    }
}
