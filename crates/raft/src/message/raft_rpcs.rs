//! The two messages of the Raft algorithm whose form differs from openraft's. `consensus/mod.rs`
//! converts them on receipt. A field with `with = "format"` has an openraft type, whose encoding
//! this crate defines itself. Section numbers (§) refer to the Raft paper.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::format;
use crate::types::{LogId, StreamAppendError, StreamAppendResult, Vote};

/// A candidate's request for a vote or a pre-vote (§5.2).
#[derive(Clone, Debug, PartialEq, Eq, Display, Serialize, Deserialize)]
#[display(
    "{{vote:{vote}, last_log:{}, leadership_transfer:{leadership_transfer}}}",
    shown(*last_log_id)
)]
pub struct VoteRequest {
    /// The candidate and its term.
    #[serde(with = "format")]
    pub vote: Vote,
    /// The last entry of the candidate's log.
    #[serde(with = "format")]
    pub last_log_id: Option<LogId>,
    /// Whether the leader of the previous term has asked it to take over.
    pub leadership_transfer: bool,
}

impl VoteRequest {
    /// The request in an ordinary election.
    pub fn new(vote: Vote, last_log_id: Option<LogId>) -> Self {
        VoteRequest { vote, last_log_id, leadership_transfer: false }
    }

    /// Whether the leader in the voter's `current` vote asked for this election, which must then be
    /// a transfer into the very next term. If so, the voter may vote despite that leader's lease.
    pub(crate) fn is_authorized_by(&self, current: Vote) -> bool {
        self.leadership_transfer
            && current.committed
            && current.leader_id.term.checked_add(1) == Some(self.vote.leader_id.term)
    }
}

/// A follower's response to entries or to a heartbeat (§5.3).
#[derive(Clone, Debug, PartialEq, Eq, Display, Serialize, Deserialize)]
pub enum AppendResponse {
    /// The follower has durably stored all of the entries.
    Success,
    /// The follower has the entries up to this one. No release sends this.
    #[display("PartialSuccess({})", shown(*_0))]
    PartialSuccess(#[serde(with = "format")] Option<LogId>),
    /// The follower's log lacks the entry that precedes the new entries.
    Conflict,
    /// The follower has voted in a later term, so the sender no longer leads.
    #[display("Higher vote, {_0}")]
    HigherVote(#[serde(with = "format")] Vote),
}

impl AppendResponse {
    /// Whether it is [`AppendResponse::Success`].
    pub(crate) fn is_success(&self) -> bool {
        *self == AppendResponse::Success
    }

    /// The outcome of the request whose entries lie after `prev_log_id`, up to `last_log_id`.
    ///
    /// # Panics
    ///
    /// If it is a conflict and there is no `prev_log_id`. Every log matches at its start.
    pub(crate) fn into_stream_result(
        self,
        prev_log_id: Option<LogId>,
        last_log_id: Option<LogId>,
    ) -> StreamAppendResult {
        match self {
            AppendResponse::Success => Ok(last_log_id),
            AppendResponse::PartialSuccess(log_id) => Ok(log_id),
            AppendResponse::Conflict => {
                Err(StreamAppendError::Conflict(prev_log_id.expect("a conflict needs an entry")))
            }
            AppendResponse::HigherVote(vote) => Err(StreamAppendError::HigherVote(vote)),
        }
    }
}

impl From<StreamAppendResult> for AppendResponse {
    fn from(result: StreamAppendResult) -> Self {
        match result {
            Ok(_) => AppendResponse::Success,
            Err(StreamAppendError::Conflict(_)) => AppendResponse::Conflict,
            Err(StreamAppendError::HigherVote(vote)) => AppendResponse::HigherVote(vote),
        }
    }
}

fn shown(log_id: Option<LogId>) -> String {
    log_id.map_or_else(|| "None".into(), |log_id| log_id.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_leader_that_began_it() {
        let ordinary = VoteRequest::new(Vote::new(5, 2), None);
        let transfer = VoteRequest { leadership_transfer: true, ..ordinary.clone() };
        assert!(transfer.is_authorized_by(Vote::new_committed(4, 1)));
        assert!(!ordinary.is_authorized_by(Vote::new_committed(4, 1)));
        for other in [Vote::new(4, 1), Vote::new_committed(3, 1), Vote::new_committed(5, 3)] {
            assert!(!transfer.is_authorized_by(other), "{other}");
        }
    }
}
