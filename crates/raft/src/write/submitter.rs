//! Carries clients' commands from the member that received them into a log entry, with retries.
//!
//! Each command of a batch keeps its own outcome. It is sent again only if it cannot take effect
//! any more, or is a *keep-alive*, which renews a lease and is harmless to repeat. `Appender` is
//! the write path if this replica leads, and `Forwarder` if another does. Start at `execute_all`.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use identity::ReplicaId;
use kv::RequestError;
use mvcc::Proposal;
use tokio::time::{Instant, timeout_at};

use super::forwarding::{APPLY_TIMEOUT, Attempt, Executed, Forwarder, NotAppended};
use super::leader::Appender;
use super::outputs::{ExecutedV3, to_v3_output};
use super::single_member::check_not_alone;
use crate::capacity::Capacity;
use crate::core::Core;
use crate::core::leader_calls::PAUSE;
use crate::reads::Reads;
use crate::types::command::{LogCommand, Output};

/// The retry pause for lease keep-alives. Thousands may wait for a leader, and frequent retries
/// would starve its election.
const KEEP_ALIVE_PAUSE: Duration = Duration::from_millis(250);
const WITHDRAWN: &str = "the client had gone, or this member was paused, before a leader was found";

/// Offers commands to whichever member leads, until they have an outcome.
pub struct Submitter {
    pub core: Arc<Core>,
    pub capacity: Arc<Capacity>,
    pub reads: Arc<Reads>,
    pub appender: Arc<Appender>,
    pub forwarder: Arc<Forwarder>,
}

impl Submitter {
    /// Validates and runs a command, if it can be done before the deadline.
    pub(crate) fn execute_v3(
        &self,
        command: &mvcc::Command,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, ExecutedV3> {
        let proposal = match Proposal::new(command) {
            Ok(proposal) => proposal,
            Err(error) => return Box::pin(async { Ok(Err(error)) }),
        };
        Box::pin(
            async move { to_v3_output(self.execute(LogCommand::V3(proposal), deadline).await?) },
        )
    }

    /// Runs one command.
    pub(crate) async fn execute(&self, command: LogCommand, deadline: Instant) -> Executed {
        self.execute_all(vec![command], deadline, &|_| false).await.remove(0)
    }

    /// Runs the commands of a `CommandBatch`, and waits until this replica can render their
    /// responses or the deadline passes. `is_withdrawn(i)` says that the client of command `i` has
    /// gone. That command is not sent again, since a late delete could free someone else's lock.
    pub(crate) fn execute_all<'a>(
        &'a self,
        commands: Vec<LogCommand>,
        deadline: Instant,
        is_withdrawn: &'a dyn Fn(usize) -> bool,
    ) -> LocalBoxFuture<'a, Vec<Executed>> {
        Box::pin(async move {
            // A replica is *displaced* if its data directory has been moved or deleted. Except for
            // renewals, it then passes commands on only if it is *left behind*, which means that a
            // quorum of the others can commit them without it.
            let are_renewals = commands.iter().all(LogCommand::is_renewal);
            if self.capacity.is_displaced_for(&commands)
                && !are_renewals
                && !self.capacity.is_left_behind()
            {
                return vec![Err(RequestError::displaced()); commands.len()];
            }
            let results = self.commit_all(&commands, deadline, is_withdrawn).await;
            if !are_renewals {
                self.await_revisions(&commands, &results, deadline).await;
            }
            results
        })
    }

    /// Offers commands to one leader after another, until each has an outcome or time is up. An
    /// `Ok` attempt is final, even if it holds an error for the client. An `Err` attempt is
    /// retried. Once an attempt may have taken effect, every error is reported as an unknown
    /// outcome.
    async fn commit_all(
        &self,
        commands: &[LogCommand],
        deadline: Instant,
        is_withdrawn: &dyn Fn(usize) -> bool,
    ) -> Vec<Executed> {
        let is_authenticated = self.core.state.is_auth_enabled();
        // A replica serves no client until a quorum has confirmed that its store is current.
        let must_wait = !self.core.takes_part();
        if let Err(rejection) = self.core.wait_until_confirmed(deadline).await {
            return vec![Err(rejection); commands.len()];
        }
        // Reject writes if this member forms a cluster of one but is configured as one of several.
        if let Err(rejection) = check_not_alone(&self.core, commands) {
            return vec![Err(rejection); commands.len()];
        }
        let mut leader = self.core.leader();
        let mut attempts = match must_wait {
            // Treat the wait like a failed attempt, so that departed clients' commands are dropped.
            true => vec![Err(NotAppended::no_leader(None)); commands.len()],
            false => self.attempt(leader, commands.to_vec(), is_authenticated, deadline).await,
        };
        let mut is_in_doubt = false;
        while let Some(rejected) = attempts.iter().find_map(|attempt| attempt.as_ref().err()) {
            is_in_doubt |= attempts.iter().any(|it| it.as_ref().is_err_and(|it| it.is_in_doubt));
            let is_keep_alive = commands.iter().all(LogCommand::is_keep_alive);
            let pause = if is_keep_alive { KEEP_ALIVE_PAUSE } else { PAUSE };
            leader = self.core.next_leader(leader, rejected.hint, pause, deadline).await;
            for (position, attempt) in attempts.iter_mut().enumerate() {
                if attempt.is_err() && is_withdrawn(position) {
                    *attempt = Ok(Err(RequestError::Failed(WITHDRAWN.into())));
                }
            }
            if Instant::now() >= deadline || attempts.iter().all(Result::is_ok) {
                break;
            }
            let open = commands.iter().zip(&attempts).filter(|(_, attempt)| attempt.is_err());
            let open = open.map(|(command, _)| command.clone()).collect();
            let again = Box::pin(self.attempt(leader, open, is_authenticated, deadline)).await;
            attempts.iter_mut().filter(|it| it.is_err()).zip(again).for_each(|(it, new)| *it = new);
        }
        let fail = |rejected: NotAppended| Err(RequestError::Failed(rejected.why));
        let end = |attempt: Attempt| match attempt.unwrap_or_else(fail) {
            Err(rejection) if is_in_doubt => Err(RequestError::Unknown(rejection.to_string())),
            executed => executed,
        };
        attempts.into_iter().map(end).collect()
    }

    /// Offers commands once: to `leader` if that is another replica, and otherwise to this one.
    /// `is_authenticated` says whether this member required a login when it received them.
    async fn attempt(
        &self,
        leader: Option<ReplicaId>,
        commands: Vec<LogCommand>,
        is_authenticated: bool,
        deadline: Instant,
    ) -> Vec<Attempt> {
        if let Some(leader) = leader.filter(|id| *id != self.core.id) {
            return Box::pin(self.forwarder.forward_all(
                leader,
                commands,
                is_authenticated,
                deadline,
            ))
            .await;
        }
        let written = match !is_authenticated && self.core.state.is_auth_enabled() {
            false => self.appender.write_all(commands, Vec::new(), deadline).await,
            // Authentication was enabled while they waited.
            true => {
                let write = async |command| match self.check_forwarded(&command, false) {
                    Ok(()) => self.appender.write(command, None, deadline).await,
                    Err(rejection) => Ok(Err(rejection)),
                };
                join_all(commands.into_iter().map(write)).await
            }
        };
        written.into_iter().map(|it| it.map_err(|it| NotAppended::no_leader(it.0))).collect()
    }

    /// Waits until this replica has applied the revisions of v3 results. The commands are already
    /// committed, so a timeout is not an error.
    ///
    /// It does not wait for an entry that will not arrive. A replica that is out of space
    /// (`rejects_entries`) first checks that it gets the entry at all. `unless_left_behind` ends
    /// the wait if this replica stops taking entries, and the others go on without it.
    async fn await_revisions(
        &self,
        commands: &[LogCommand],
        results: &[Executed],
        deadline: Instant,
    ) {
        let revisions = results.iter().flatten().filter_map(|executed| match &executed.value {
            Output::V3(Ok(output)) => Some((output.revision, executed.position?.index)),
            _ => None,
        });
        if let Some((revision, index)) = revisions.max()
            && revision > self.core.state.v3_status().revision
            && (!self.capacity.rejects_entries()
                || Box::pin(self.takes_entry(commands, index, deadline)).await)
        {
            let _ = timeout_at(
                deadline,
                self.capacity.unless_left_behind(index, self.core.state.applied(index)),
            )
            .await;
        }
    }

    /// Returns whether this follower, which is out of space, appends the entry at `index` in time.
    /// That entry holds the last of `commands`. Such a follower rejects new data while a quorum has
    /// room, and accepts a delete only if it has all earlier entries.
    async fn takes_entry(&self, commands: &[LogCommand], index: u64, deadline: Instant) -> bool {
        let may_grow = commands.iter().any(|it| matches!(it, LogCommand::V3(it) if it.may_grow()));
        // `full_quorum` is `None` if the members with room form a quorum. The entry is then
        // rejected here if it adds data, so only check whether it has arrived already.
        let is_rejected = may_grow && self.capacity.full_quorum().is_none();
        let max_wait = if is_rejected { Duration::ZERO } else { APPLY_TIMEOUT };
        let mut appended = self.core.appended.subscribe();
        let arrival = appended.wait_until(|last| *last >= Some(index));
        timeout_at(deadline.min(Instant::now() + max_wait), arrival).await.is_ok()
    }

    /// Checks a forwarded command. `is_authenticated` says that its sender has checked a login.
    pub(crate) fn check_forwarded(
        &self,
        command: &LogCommand,
        is_authenticated: bool,
    ) -> Result<(), RequestError> {
        match command {
            LogCommand::Receipts(_) => {
                Err(RequestError::Failed("only a leader writes receipts".into()))
            }
            // The sender lags and thinks that authentication is off, so it checked no login.
            _ if !is_authenticated
                && command.is_unsigned_write()
                && self.core.state.is_auth_enabled() =>
            {
                let why = "authentication has been enabled; send the request again, with a login";
                Err(RequestError::Failed(why.into()))
            }
            _ => Ok(()),
        }
    }
}
