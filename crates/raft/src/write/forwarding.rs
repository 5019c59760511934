//! One attempt to forward commands to the leader, and the outcome of each.
//!
//! The leader's reply usually has the outcome. Without a reply, it is derived from this replica's
//! own log, by the rules of [`forwarded_writes`](crate::state_machine::forwarded_writes).
//!
//! For that, each write carries a *write ID*, which the leader lists in the entry. The ID is valid
//! for one term, and the follower can ask the leader to *revoke* it. A write whose ID can no longer
//! be committed is *lost*, and may be sent again. A *keep-alive* renews a lease; it is harmless to
//! repeat, so it has no ID. Start at `Forwarder::forward_all`.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::sync::Arc;
use std::time::Duration;

use identity::{ReplicaId, is_planted};
use kv::v2::Indexed;
use kv::{KeyResponse, LogPosition, RequestError};
use tokio::time::{Instant, sleep, timeout_at};

use super::entries::admitted;
use crate::capacity::Capacity;
use crate::core::Core;
use crate::core::leader_calls::{NO_LEADER, unexpected};
use crate::feature_levels::LEVEL_5;
use crate::message::{Call, Lane, PeerRequest, Reply};
use crate::replication::Follower;
use crate::state_machine::forwarded_writes::WriteOutcome;
use crate::state_machine::state::State;
use crate::transport::peers::RpcError;
use crate::types::command::{LogCommand, Output};
use crate::types::receipts::WriteId;

/// How long a follower waits to apply a write that it forwarded. The write is already committed, so
/// a timeout does not fail it.
pub const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum time to wait for a write that a working leader may have received.
const MIN_WAIT: Duration = Duration::from_secs(1);
const LOST: &str = "the write was lost before the leader had committed it";

/// The output of a command, or an error that says whether it may have taken effect.
pub type Executed = Result<Indexed<Output>, RequestError>;

/// The result of offering a command to one leader. `Err` means that it may be sent again.
pub type Attempt = Result<Executed, NotAppended>;

/// Why a command may be sent again: it will never be committed, or is harmless to repeat.
#[derive(Clone)]
pub struct NotAppended {
    /// The leader, according to the replica that was asked.
    pub hint: Option<ReplicaId>,
    /// The error for the client if there is no time for another attempt.
    pub why: String,
    /// Whether the command may have taken effect after all. Only a keep-alive is resent then.
    pub is_in_doubt: bool,
}

impl NotAppended {
    /// The rejection by a replica that does not lead. `hint` is the leader that it knows.
    pub fn no_leader(hint: Option<ReplicaId>) -> Self {
        NotAppended::because(hint, NO_LEADER.into())
    }

    fn because(hint: Option<ReplicaId>, why: String) -> Self {
        NotAppended { hint, why, is_in_doubt: false }
    }
}

/// The write IDs of one attempt. Dropping this stops looking for them in applied entries.
struct WriteIds<'a> {
    state: &'a State,
    first: WriteId,
}

impl WriteIds<'_> {
    fn open(state: &State, term: u64, count: usize) -> WriteIds<'_> {
        WriteIds { state, first: state.forwarded_writes().open(term, count) }
    }
}

impl Drop for WriteIds<'_> {
    fn drop(&mut self) {
        self.state.forwarded_writes().close(self.first);
    }
}

/// A follower's side of a write.
pub struct Forwarder {
    pub core: Arc<Core>,
    pub capacity: Arc<Capacity>,
    pub follower: Arc<Follower>,
}

impl Forwarder {
    /// Sends commands to the leader, then waits until local reads show their effects. If the
    /// commands carry write IDs, a missing reply is resolved from the Raft log. Without IDs the
    /// outcome stays unknown, and only keep-alives may be sent again.
    pub(crate) async fn forward_all(
        &self,
        leader: ReplicaId,
        commands: Vec<LogCommand>,
        is_authenticated: bool,
        deadline: Instant,
    ) -> Vec<Attempt> {
        let count = commands.len();
        let Some(url) = self.core.consensus.url_of(leader) else {
            let why = format!("member {leader} is the leader, but its address is not known yet");
            return vec![Err(NotAppended::because(None, why)); count];
        };
        // A keep-alive need not be applied here first, because only linearizable reads see it.
        let is_visible = !commands.iter().all(LogCommand::is_keep_alive);
        // Write IDs need feature level 5, at which all members understand them.
        let needs_ids =
            self.core.state.feature_level() >= LEVEL_5 && commands.iter().all(LogCommand::needs_id);
        let ids = match needs_ids {
            false => None,
            true => match self.term_of((leader, &url), deadline).await {
                Ok(term) => Some(WriteIds::open(&self.core.state, term, count)),
                Err(rejected) => return vec![Err(rejected); count],
            },
        };
        let timeout = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = timeout.as_millis() as u32;
        let calls = commands.into_iter().zip(0..).map(|(command, offset)| {
            let id =
                ids.as_ref().map(|it| WriteId { number: it.first.number + offset, ..it.first });
            let is_authenticated = is_authenticated && command.is_unsigned_write();
            match command {
                // The basic message has no field for an ID or a login check.
                LogCommand::Submit(key, submission) if id.is_none() && !is_authenticated => {
                    Call::Submit { key, submission, timeout_ms }
                }
                command => {
                    let request = PeerRequest::Write { command, id, is_authenticated };
                    Call::Execute { request, timeout_ms }
                }
            }
        });
        let replies = self.core.peers.forward_all((leader, &url), calls.collect(), timeout);
        let replies = match &ids {
            None => self.core.while_it_leads(leader, async { Ok(replies.await) }).await,
            Some(WriteIds { first, .. }) => tokio::select! {
                biased;
                replies = replies => Ok(replies),
                () = self.core.state.term_ended(first.term) => Err(RpcError::deposed(leader)),
            },
        };
        let replies = replies.unwrap_or_else(|error| vec![Err(error); count]);
        let mut attempts: Vec<Attempt> = replies.into_iter().map(to_attempt).collect();
        if let Some(WriteIds { first, .. }) =
            ids.as_ref().filter(|_| attempts.iter().any(is_unknown))
        {
            Box::pin(self.look_up(leader, *first, &mut attempts, deadline)).await;
        }
        // Let the caller resend keep-alives whose outcome is unknown.
        for attempt in attempts.iter_mut().filter(|_| !is_visible) {
            if let Ok(Err(RequestError::Unknown(why))) = attempt {
                *attempt =
                    Err(NotAppended { hint: None, why: std::mem::take(why), is_in_doubt: true });
            }
        }
        let positions = attempts.iter().flatten().flatten().filter_map(|output| output.position);
        if let Some(last) = positions.max_by_key(|position| position.index).filter(|_| is_visible) {
            self.await_own_write(last, deadline).await;
        }
        attempts
    }

    /// The term of `leader`, for the write IDs. Asks `leader` unless this replica follows it.
    async fn term_of(
        &self,
        (leader, url): (ReplicaId, &str),
        deadline: Instant,
    ) -> Result<u64, NotAppended> {
        let vote = self.core.consensus.vote();
        if vote.committed && vote.leader_id.voted_for == leader {
            return Ok(vote.leader_id.term);
        }
        let timeout = deadline.saturating_duration_since(Instant::now());
        let reply = self.core.peers.call(leader, url, Lane::Read, Call::ReadIndex, timeout);
        match Box::pin(self.core.while_it_leads(leader, reply)).await {
            Ok(Reply::ReadIndex(position)) => Ok(position.term),
            Ok(Reply::NotLeader { leader }) => Err(NotAppended::no_leader(leader)),
            Ok(_) | Err(_) => Err(NotAppended::no_leader(None)),
        }
    }

    /// Replaces unknown outcomes with what the log shows by the deadline.
    async fn look_up(
        &self,
        leader: ReplicaId,
        first: WriteId,
        attempts: &mut [Attempt],
        deadline: Instant,
    ) {
        let open = Vec::from_iter((0..attempts.len()).filter(|at| is_unknown(&attempts[*at])));
        let are_settled = || {
            let writes = self.core.state.forwarded_writes();
            open.iter().all(|offset| writes.is_settled(first, *offset))
        };
        // Wait for the log to show the outcomes. Meanwhile `settle` asks the leader to revoke the
        // IDs, which decides them sooner.
        if !is_planted!(ResendsEarly) {
            tokio::select! {
                biased;
                _ = timeout_at(deadline, self.core.state.applied_until(are_settled)) => {}
                () = self.settle(leader, (first, attempts.len()), deadline) => {}
                () = self.term_goes_on(first.term) => {}
            }
        }
        for offset in open {
            let outcome = self.core.state.forwarded_writes().take(first, offset);
            match outcome {
                WriteOutcome::Applied(output) => attempts[offset] = Ok(admitted(*output)),
                // With this hint, the retry skips its pause if the leader has changed.
                WriteOutcome::Lost => {
                    attempts[offset] = Err(NotAppended::because(self.core.leader(), LOST.into()));
                }
                WriteOutcome::Unknown => {}
            }
        }
    }

    /// Resolves after a timeout, if the leader of `term` still sends heartbeats then. This ends the
    /// wait for a write that has neither been applied nor revoked, whose outcome stays unknown.
    async fn term_goes_on(&self, term: u64) {
        let wait = self.core.settings.election.max.max(MIN_WAIT);
        loop {
            sleep(wait).await;
            if self.core.term() == term && self.core.leader_contact.silence() < wait / 2 {
                return;
            }
        }
    }

    /// Waits until local reads show a forwarded write, unless a full disk keeps its entry out.
    async fn await_own_write(&self, position: LogPosition, deadline: Instant) {
        if !self.capacity.rejects_entries() {
            let deadline = deadline.min(Instant::now() + APPLY_TIMEOUT);
            let applied = self
                .capacity
                .unless_left_behind(position.index, self.follower.apply_committed(position));
            let _ = timeout_at(deadline, applied).await;
        }
    }
}

fn is_unknown(attempt: &Attempt) -> bool {
    matches!(attempt, Ok(Err(RequestError::Unknown(_))))
}

fn to_attempt(reply: Result<Reply, RpcError>) -> Attempt {
    match reply {
        Ok(Reply::NotLeader { leader }) => Err(NotAppended::no_leader(leader)),
        Ok(Reply::Refused(why)) | Err(RpcError::NotSent(why)) => {
            Err(NotAppended::because(None, why))
        }
        Err(RpcError::MaybeDelivered(why)) => Ok(Err(RequestError::Unknown(why))),
        Ok(Reply::Executed(result)) => Ok(result.map(|output| *output)),
        Ok(Reply::Submitted(result)) => {
            Ok(result.map(|KeyResponse { outcome, index, position }| {
                Indexed::new(Output::Submitted(outcome), index, position)
            }))
        }
        Ok(other) => Ok(Err(unexpected(&other))),
    }
}
