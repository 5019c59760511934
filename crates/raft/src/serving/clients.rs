//! The entry points for clients' requests.
//!
//! Writes go to the leader, which appends them and responds once it has applied the entry. A
//! follower also applies the entry before it responds. Reads get a [read index](super::reads), and
//! are served from this replica's own state once it has applied that index.
//!
//! A write that openraft rejected before it appended it is tried again until the client's deadline.
//! [`forwarding`](crate::write::forwarding) finds the outcome of one whose reply was lost.

use std::sync::Once;

use futures::future::{LocalBoxFuture, TryFutureExt};
use identity::Raise;
use kv::v2::{Event, Failure, Indexed, Write};
use kv::{Key, KeyResponse, RequestError, Submission};
use tokio::time::{Instant, timeout_at};

use super::peer_calls::{to_answer, unexpected};
use crate::feature_levels::LEVEL_3;
use crate::message::{Call, ChangeError, Changed, Lane, MemberChange, PeerRequest, Reply};
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::types::admission::{Admission, MemberRequest};
use crate::types::command::{LogCommand, Output};

impl Replica {
    /// Runs a read or write of one key. Fails if that does not complete by the deadline.
    pub fn submit(
        &self,
        key: Key,
        submission: Submission,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<KeyResponse, RequestError>> {
        Box::pin(async move {
            if submission.is_read() {
                self.catch_up(deadline).await?;
                return self.state.get(&key);
            }
            self.execute(LogCommand::Submit(key, submission), deadline).await.and_then(to_answer)
        })
    }

    /// Runs a write of the v2 API, if it can be done before the deadline. It fails below
    /// [`TREE_LEVEL`](crate::TREE_LEVEL).
    pub fn write_node(
        &self,
        write: Write,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Indexed<Event>, Failure>> {
        Box::pin(async move { to_event(self.execute(LogCommand::Write(write), deadline).await?) })
    }

    /// Builds the command for a v2 write that stores no parent directories, if the cluster can.
    pub fn implicit_write(&self, write: Write) -> LogCommand {
        static WARNING: Once = Once::new();
        if let Err(too_low) = self.state.feature_level().require(LEVEL_3) {
            WARNING.call_once(|| log::warn!("implicit directories are not in effect: {too_low}"));
            return LogCommand::Write(write);
        }
        LogCommand::ImplicitWrite(write)
    }

    /// Changes the members, if it can be done before the deadline.
    pub fn change(
        &self,
        change: MemberChange,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<Changed, ChangeError>> {
        let call = move |timeout_ms| Call::Change { change: change.clone(), timeout_ms };
        Box::pin(self.change_at_leader(call, deadline))
    }

    /// Like [`Replica::change`], but can also add a voter or a permanent learner, or promote one.
    /// It fails below [`LEARNER_LEVEL`](crate::LEARNER_LEVEL).
    pub fn request_change(
        &self,
        request: MemberRequest,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        let request = PeerRequest::Members(request);
        let call = move |timeout_ms| Call::Execute { request: request.clone(), timeout_ms };
        Box::pin(self.change_at_leader(call, deadline).map_ok(drop))
    }

    /// Raises the cluster's feature level, its v2 index, or its restore status. The caller must
    /// have checked that every member supports the feature level that this needs.
    pub fn raise(
        &self,
        raise: Raise,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<(), ChangeError>> {
        let call = move |timeout_ms| Call::Raise { raise, timeout_ms };
        Box::pin(self.change_at_leader(call, deadline).map_ok(drop))
    }

    async fn change_at_leader(
        &self,
        call: impl Fn(u32) -> Call,
        deadline: Instant,
    ) -> Result<Changed, ChangeError> {
        self.wait_until_confirmed(deadline).await?;
        match self.at_leader(deadline, Lane::Members, call).await? {
            Reply::Changed(result) => result,
            other => Err(unexpected(&other).into()),
        }
    }

    /// Whether this replica is a member and has been up to date once since it started. Until then
    /// its state may be empty or belong to another cluster, so it must not serve stale reads.
    pub fn has_caught_up(&self) -> bool {
        self.participation.has_caught_up()
            && !self.state.is_being_replaced()
            && self.state.members().url(self.settings.id).is_some()
    }

    /// Why this member, although caught up, cannot yet help the quorum survive another's failure.
    pub fn why_not_ready(&self) -> Option<&'static str> {
        let (id, members) = (self.settings.id, self.state.members());
        let membership = members.membership.membership();
        let stays_learner =
            membership.get_node(&id).is_some_and(|it| it.admission() == Admission::Learner);
        // Require a vote in both sets of a joint membership: each set needs its own majority.
        let votes = membership.get_joint_config().iter().all(|voters| voters.contains(&id));
        let is_promoted = membership.voter_ids().any(|voter| voter == id);
        if self.doubt().is_some() {
            Some("its store is being repaired")
        } else if votes
            || stays_learner && !is_promoted
            || ShortcutBug::IsReadyBeforeVoting.is_planted()
        {
            None
        } else {
            Some("it is not a voter yet")
        }
    }

    /// Waits until this replica has applied every write that completed before the call.
    pub fn catch_up(&self, deadline: Instant) -> LocalBoxFuture<'_, Result<(), RequestError>> {
        Box::pin(async move {
            self.wait_until_confirmed(deadline).await?;
            let position = self.read_index(deadline).await?;
            let applied = self.unless_left_behind(position.index, self.apply_read_index(position));
            timeout_at(deadline, applied).await.map_err(|_| {
                let behind = self.state.summary().applied.index().unwrap_or(0);
                RequestError::Failed(format!(
                    "this replica is behind: it has applied entry {behind} and needs {}; use \
                     another one",
                    position.index
                ))
            })??;
            self.participation.set_caught_up(true);
            Ok(())
        })
    }
}

/// Converts the output of a v2 write into its event or its error.
pub fn to_event(output: Indexed<Output>) -> Result<Indexed<Event>, Failure> {
    let Indexed { value, index, position, .. } = output;
    match value {
        Output::Written(Ok(event)) => Ok(Indexed::new(event, index, position)),
        Output::Written(Err(Failure::Rejected(mut error))) => {
            error.position = position;
            Err(error.into())
        }
        Output::Written(Err(refused)) => Err(refused),
        Output::Submitted(_)
        | Output::CountedDown
        | Output::V3(_)
        | Output::Loaded(_)
        | Output::Repair(_)
        | Output::Nothing
        | Output::Envelope(_)
        | Output::NotAdmitted(_) => Err(unexpected(&value).into()),
    }
}
