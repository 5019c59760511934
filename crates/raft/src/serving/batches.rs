//! Commands that arrive together share one future, one timer and one channel on their way to an
//! entry, at the member that received them and at the leader.
//!
//! Each command keeps its own outcome. One that the first attempt did not append goes on alone.

use std::time::Duration;

use futures::future::{LocalBoxFuture, join, join_all};
use tokio::time::Instant;

use super::clients::{to_call, to_output};
use super::serve::to_answer;
use super::writes::Written;
use crate::machine::command::{Command, Output};
use crate::message::{Call, Message, Reply};
use crate::replica::Replica;
use crate::transport::peers::RpcError;
use identity::ReplicaId;
use kv::Refusal;
use kv::v2::Indexed;

/// A batch goes into one entry whole, so it is small compared to an entry's limits.
const MAX_COMMANDS: usize = 64;
const MAX_BYTES: usize = 64 << 10;
/// A command gives up at most this fraction of its timeout to share the deadline of a batch.
const SLACK_DIVISOR: u32 = 64;

const NO_LEADER: &str = "no leader with a quorum is known";

type Executed = Result<Indexed<Output>, Refusal>;
/// The outcome of a command, or why it was certainly not appended and may be tried again.
type Attempt = Result<Executed, String>;

/// Commands for [`Replica::execute_all`], and what the caller keeps for each.
#[non_exhaustive]
pub struct CommandBatch<T> {
    /// The commands.
    pub commands: Vec<Command>,
    /// One for each command.
    pub tags: Vec<T>,
    /// The shortest of their timeouts.
    pub timeout: Duration,
    longest_timeout: Duration,
    /// `None` if its command must stay alone.
    bytes: Option<usize>,
}

impl<T> CommandBatch<T> {
    /// Adds a command to the last batch if it fits there, and otherwise to a new one.
    pub fn add(batches: &mut Vec<Self>, command: Command, timeout: Duration, tag: T) {
        let bytes = may_share(&command).then(|| command.size_bytes());
        if let Some(batch) = batches.last_mut()
            && let Some(total) = batch.bytes.zip(bytes).map(|(held, more)| held + more)
            && let (shortest, longest) =
                (batch.timeout.min(timeout), batch.longest_timeout.max(timeout))
            && batch.commands.len() < MAX_COMMANDS
            && total <= MAX_BYTES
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

/// Renewals have their own queue, rewrites their own limit, and member changes their own entries.
fn may_share(command: &Command) -> bool {
    !command.is_renewal() && !command.rewrites_value() && !matches!(command, Command::Members(_))
}

impl Replica {
    /// Runs the commands of a [`CommandBatch`], and waits until this replica can render their
    /// responses or the deadline passes.
    #[doc(hidden)]
    pub fn execute_all(
        &self,
        commands: Vec<Command>,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Vec<Executed>> {
        Box::pin(async move {
            let has_responses_to_render = !commands.iter().all(Command::is_renewal);
            let results = match <[Command; 1]>::try_from(commands) {
                Ok([command]) => vec![self.execute(command, deadline).await],
                Err(commands) => self.execute_together(commands, deadline).await,
            };
            let revision = |executed: &&Indexed<Output>| match &executed.value {
                Output::V3(Ok(output)) => output.revision,
                _ => 0,
            };
            let newest = results.iter().flatten().max_by_key(revision);
            if let Some(newest) = newest.filter(|_| has_responses_to_render) {
                self.await_revision(newest, deadline).await;
            }
            results
        })
    }

    async fn execute_together(&self, commands: Vec<Command>, deadline: Instant) -> Vec<Executed> {
        let is_auth_enabled = self.state.is_auth_enabled();
        let mark = |it: Command| if is_auth_enabled { it.authenticated() } else { it };
        if let Err(refusal) = self.wait_until_confirmed(deadline).await {
            return vec![Err(refusal); commands.len()];
        }
        let attempts: Vec<Attempt> = match self.leader() {
            Some(leader) if leader == self.settings.id => {
                let written = self.write_all(commands.clone(), deadline).await;
                written.into_iter().map(|it| it.map_err(|_| NO_LEADER.into())).collect()
            }
            Some(leader) => {
                let marked = commands.iter().cloned().map(mark).collect();
                Box::pin(self.forward_all(leader, marked, deadline)).await
            }
            None => vec![Err(NO_LEADER.into()); commands.len()],
        };
        if attempts.iter().all(Result::is_ok) {
            return attempts.into_iter().flatten().collect();
        }
        let finish = async |(command, attempt): (Command, Attempt)| match attempt {
            Ok(executed) => executed,
            Err(why) if Instant::now() >= deadline => Err(Refusal::Failed(why)),
            Err(_) => self.forward(mark(command), deadline).await,
        };
        join_all(commands.into_iter().zip(attempts).map(finish)).await
    }

    /// Sends commands to the leader once, then waits until local reads show their effects.
    async fn forward_all(
        &self,
        leader: ReplicaId,
        commands: Vec<Command>,
        deadline: Instant,
    ) -> Vec<Attempt> {
        let count = commands.len();
        let Some(url) = self.url_of(leader) else { return vec![Err(NO_LEADER.into()); count] };
        let timeout = deadline.saturating_duration_since(Instant::now());
        let calls = commands.into_iter().map(|it| to_call(it, timeout.as_millis() as u32));
        let replies = self.peers.forward_all((leader, &url), calls.collect(), timeout);
        let replies = self.while_it_leads(leader, async { Ok(replies.await) }).await;
        let replies = replies.unwrap_or_else(|error| vec![Err(error); count]);
        let attempt = |reply| match reply {
            Ok(Reply::NotLeader { .. }) => Err(NO_LEADER.into()),
            Ok(Reply::Refused(why)) | Err(RpcError::NotSent(why)) => Err(why),
            Err(RpcError::MaybeDelivered(why)) => Ok(Err(Refusal::Unknown(why))),
            Ok(reply) => Ok(to_output(reply)),
        };
        let attempts: Vec<Attempt> = replies.into_iter().map(attempt).collect();
        let positions = attempts.iter().flatten().flatten().filter_map(|output| output.position);
        if let Some(last) = positions.max_by_key(|position| position.index) {
            self.await_own_write(last, deadline).await;
        }
        attempts
    }

    /// As [`Replica::serve`] for each message, side by side.
    #[doc(hidden)]
    pub fn serve_all(
        &self,
        from: ReplicaId,
        messages: Vec<Message>,
    ) -> LocalBoxFuture<'_, Vec<Reply>> {
        Box::pin(async move {
            let mut replies: Vec<Option<Reply>> = vec![None; messages.len()];
            let (mut batches, mut others, mut admitted) = (Vec::new(), Vec::new(), None);
            for (at, Message { cluster, call }) in messages.into_iter().enumerate() {
                // The check is the same for all commands of one sender and cluster.
                let is_command = matches!(call, Call::Submit { .. } | Call::Execute { .. });
                if is_command && admitted.is_none() {
                    admitted = self.refusal_of(from, cluster, &call).is_none().then_some(cluster);
                }
                let is_admitted = admitted == Some(cluster);
                let (command, timeout_ms, is_submit) = match call {
                    Call::Submit { key, submission, timeout_ms } if is_admitted => {
                        (Command::Submit(key, submission), timeout_ms, true)
                    }
                    Call::Execute { command, timeout_ms } if is_admitted && may_share(&command) => {
                        (command, timeout_ms, false)
                    }
                    call => {
                        let reply = self.serve(from, Message { cluster, call });
                        others.push(async move { (at, reply.await) });
                        continue;
                    }
                };
                let timeout = Duration::from_millis(timeout_ms.into());
                match self.accept_forwarded(command) {
                    Ok(it) => CommandBatch::add(&mut batches, it, timeout, (at, is_submit)),
                    Err(refusal) => replies[at] = Some(to_reply(Ok(Err(refusal)), is_submit)),
                }
            }
            if !batches.is_empty() {
                self.note_forwarder(from);
            }
            let write = async |batch: CommandBatch<(usize, bool)>| {
                let written = self.write_all(batch.commands, Instant::now() + batch.timeout).await;
                batch.tags.into_iter().zip(written)
            };
            let (written, others) =
                join(join_all(batches.into_iter().map(write)), join_all(others)).await;
            for ((at, is_submit), written) in written.into_iter().flatten() {
                replies[at] = Some(to_reply(written, is_submit));
            }
            others.into_iter().for_each(|(at, reply)| replies[at] = Some(reply));
            replies.into_iter().map(|reply| reply.expect("every call was served")).collect()
        })
    }
}

fn to_reply(written: Written, is_submit: bool) -> Reply {
    match written {
        Ok(result) if is_submit => Reply::Submitted(result.and_then(to_answer)),
        Ok(result) => Reply::Executed(result.map(Box::new)),
        Err(not_leader) => not_leader.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kv::Key;

    fn set(bytes: usize) -> Command {
        let set = kv::Command::Set(vec![0; bytes].into());
        Command::Submit(Key::try_from("k").unwrap(), set.into())
    }

    /// The size and timeout of each batch, for commands with timeouts in milliseconds.
    fn batches(commands: impl IntoIterator<Item = (Command, u64)>) -> Vec<(usize, u128)> {
        let mut batches = Vec::new();
        for (command, timeout) in commands {
            CommandBatch::add(&mut batches, command, Duration::from_millis(timeout), ());
        }
        batches.iter().map(|batch| (batch.commands.len(), batch.timeout.as_millis())).collect()
    }

    #[test]
    fn a_batch_is_bounded_and_renewals_stay_alone() {
        assert_eq!(batches(vec![(set(1), 9); MAX_COMMANDS + 1]), [(MAX_COMMANDS, 9), (1, 9)]);
        assert_eq!(batches(vec![(set(MAX_BYTES / 3 + 1), 9); 3]), [(2, 9), (1, 9)]);
        let renew = Command::V3(mvcc::Proposal::new(&mvcc::Command::Renew(1)).unwrap());
        assert_eq!(batches([(set(1), 9), (renew, 9), (set(1), 9)]), [(1, 9); 3]);
    }

    #[test]
    fn no_command_waits_beyond_its_timeout_or_gives_up_much_of_it() {
        let timeouts = [3020, 3000, 3040, 3060, 100];
        assert_eq!(batches(timeouts.map(|it| (set(1), it))), [(3, 3000), (1, 3060), (1, 100)]);
    }
}
