//! Carries clients' commands from the member that received them into a log entry, with retries.
//!
//! Commands that arrive together share one future, one timer and one channel; a lone command is a
//! batch of one. Each keeps its own outcome, and is sent again only if it cannot take effect any
//! more, or is a keep-alive.

use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use identity::ReplicaId;
use kv::RequestError;
use tokio::time::{Instant, timeout_at};

use super::entries;
use super::forwarding::{APPLY_TIMEOUT, Attempt, Executed, NotAppended};
use super::leader::PAUSE;
use crate::replica::Replica;
use crate::types::command::{LogCommand, Output};

/// A batch is never split across entries, so it is small compared to an entry's limits.
const MAX_COMMANDS: usize = 64;
const MAX_BYTES: usize = 64 << 10;
const _: () = assert!(MAX_COMMANDS < entries::MAX_COMMANDS && MAX_BYTES < entries::ENTRY_BYTES);
/// To share a batch's deadline, a command may lose at most `1 / SLACK_DIVISOR` of its timeout.
const SLACK_DIVISOR: u32 = 64;
/// The retry pause for lease keep-alives. Thousands may wait for a leader, and frequent retries
/// would starve its election.
const KEEP_ALIVE_PAUSE: Duration = Duration::from_millis(250);
const WITHDRAWN: &str = "the client had gone, or this member was paused, before a leader was found";

/// Commands for [`Replica::execute_all`], each with the caller's own data.
pub struct CommandBatch<T> {
    /// The commands to run together, in order of arrival.
    pub commands: Vec<LogCommand>,
    /// The caller's data, one for each command.
    pub tags: Vec<T>,
    /// The shortest of their timeouts.
    pub timeout: Duration,
    longest_timeout: Duration,
    /// The total size, or `None` if the batch has a command that must stay alone.
    bytes: Option<usize>,
}

impl<T> CommandBatch<T> {
    /// Adds a command to the last batch if it fits there, and otherwise to a new one.
    pub fn add(batches: &mut Vec<Self>, command: LogCommand, timeout: Duration, tag: T) {
        let bytes = may_share(&command).then(|| command.size_bytes());
        if let Some(batch) = batches.last_mut()
            && let Some(total) = batch.bytes.zip(bytes).map(|(held, more)| held + more)
            && let (shortest, longest) =
                (batch.timeout.min(timeout), batch.longest_timeout.max(timeout))
            && batch.commands.len() < MAX_COMMANDS
            && total <= MAX_BYTES
            // Keep expiries apart, because a leader that rejects one rejects its whole batch.
            && is_countdown(&batch.commands[0]) == is_countdown(&command)
            // Keep-alives have their own queue, and their own rules for retries.
            && batch.commands[0].is_keep_alive() == command.is_keep_alive()
            && longest - shortest <= shortest / SLACK_DIVISOR
        {
            (batch.timeout, batch.longest_timeout, batch.bytes) = (shortest, longest, Some(total));
            batch.commands.push(command);
            return batch.tags.push(tag);
        }
        let (commands, tags) = (vec![command], vec![tag]);
        batches.push(CommandBatch { commands, tags, timeout, longest_timeout: timeout, bytes });
    }
}

fn is_countdown(command: &LogCommand) -> bool {
    matches!(command, LogCommand::CountDown(_))
}

/// Whether a command may share a batch. The queue of a TTL's renewal depends on its value, commands
/// that rewrite a stored value have their own limit, and oversized commands their own entries.
fn may_share(command: &LogCommand) -> bool {
    command.is_keep_alive()
        || !command.is_renewal() && !command.rewrites_value() && !command.is_oversized()
}

impl Replica {
    /// Runs one command.
    pub(crate) async fn execute(&self, command: LogCommand, deadline: Instant) -> Executed {
        self.execute_all(vec![command], deadline, &|_| false).await.remove(0)
    }

    /// Runs the commands of a [`CommandBatch`], and waits until this replica can render their
    /// responses or the deadline passes. `is_withdrawn(i)` says that the client of command `i` has
    /// gone. That command is not sent again, since a late delete could free someone else's lock.
    pub fn execute_all<'a>(
        &'a self,
        commands: Vec<LogCommand>,
        deadline: Instant,
        is_withdrawn: &'a dyn Fn(usize) -> bool,
    ) -> LocalBoxFuture<'a, Vec<Executed>> {
        Box::pin(async move {
            // A displaced replica passes commands on only if the others can commit them.
            let are_renewals = commands.iter().all(LogCommand::is_renewal);
            if self.is_displaced_for(&commands) && !are_renewals && !self.is_left_behind() {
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
        let is_authenticated = self.state.is_auth_enabled();
        let must_wait = !self.takes_part();
        if let Err(rejection) = self.wait_until_confirmed(deadline).await {
            return vec![Err(rejection); commands.len()];
        }
        if let Err(rejection) = self.check_not_alone(commands) {
            return vec![Err(rejection); commands.len()];
        }
        let mut leader = self.leader();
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
            leader = self.next_leader(leader, rejected.hint, pause, deadline).await;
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
        if let Some(leader) = leader.filter(|id| *id != self.settings.id) {
            return Box::pin(self.forward_all(leader, commands, is_authenticated, deadline)).await;
        }
        let written = match !is_authenticated && self.state.is_auth_enabled() {
            false => self.write_all(commands, Vec::new(), deadline).await,
            // Authentication was enabled while they waited.
            true => {
                let write = async |command| match self.check_forwarded(&command, false) {
                    Ok(()) => self.write(command, None, deadline).await,
                    Err(rejection) => Ok(Err(rejection)),
                };
                join_all(commands.into_iter().map(write)).await
            }
        };
        written.into_iter().map(|it| it.map_err(|it| NotAppended::no_leader(it.0))).collect()
    }

    /// Waits until this replica has applied the revisions of v3 results. A timeout is not an error.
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
            && revision > self.state.v3_status().revision
            && (!self.rejects_entries()
                || Box::pin(self.takes_entry(commands, index, deadline)).await)
        {
            let _ = timeout_at(deadline, self.unless_left_behind(index, self.state.applied(index)))
                .await;
        }
    }

    /// Returns whether this follower, which is out of space, appends the entry at `index` in time.
    /// That entry holds the last of `commands`. Such a follower rejects new data while a quorum has
    /// room, and accepts a delete only if it has all earlier entries.
    async fn takes_entry(&self, commands: &[LogCommand], index: u64, deadline: Instant) -> bool {
        let may_grow = commands.iter().any(|it| matches!(it, LogCommand::V3(it) if it.may_grow()));
        let is_rejected = may_grow && self.full_quorum().is_none();
        let max_wait = if is_rejected { Duration::ZERO } else { APPLY_TIMEOUT };
        let mut appended = self.appended.subscribe();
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
                && self.state.is_auth_enabled() =>
            {
                let why = "authentication has been enabled; send the request again, with a login";
                Err(RequestError::Failed(why.into()))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use kv::Key;

    use super::*;

    fn set(bytes: usize) -> LogCommand {
        let set = kv::Command::Set(vec![0; bytes].into());
        LogCommand::Submit(Key::try_from("k").unwrap(), set.into())
    }

    /// The size and timeout of each batch, for commands with timeouts in milliseconds.
    fn batches(commands: impl IntoIterator<Item = (LogCommand, u64)>) -> Vec<(usize, u128)> {
        let mut batches = Vec::new();
        for (command, timeout) in commands {
            CommandBatch::add(&mut batches, command, Duration::from_millis(timeout), ());
        }
        batches.iter().map(|batch| (batch.commands.len(), batch.timeout.as_millis())).collect()
    }

    #[test]
    fn a_batch_is_bounded_and_keep_alives_share_one_only_with_each_other() {
        assert_eq!(batches(vec![(set(1), 9); MAX_COMMANDS + 1]), [(MAX_COMMANDS, 9), (1, 9)]);
        assert_eq!(batches(vec![(set(MAX_BYTES / 3 + 1), 9); 3]), [(2, 9), (1, 9)]);
        let renew = LogCommand::V3(mvcc::Proposal::new(&mvcc::Command::Renew(1)).unwrap());
        assert_eq!(
            batches(vec![(renew.clone(), 9); MAX_COMMANDS + 1]),
            [(MAX_COMMANDS, 9), (1, 9)]
        );
        assert_eq!(batches([(set(1), 9), (renew, 9), (set(1), 9)]), [(1, 9); 3]);
    }

    #[test]
    fn no_command_waits_beyond_its_timeout_or_gives_up_much_of_it() {
        let timeouts = [3020, 3000, 3040, 3060, 100];
        assert_eq!(batches(timeouts.map(|it| (set(1), it))), [(3, 3000), (1, 3060), (1, 100)]);
    }
}
