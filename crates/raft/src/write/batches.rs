//! Groups the commands that arrive together, so that they share one future, one timer and one
//! channel. A lone command is a batch of one.
//!
//! The receiver of the commands does this before it passes them to the replica. The leader later
//! combines batches into Raft log entries (`entries.rs`). A *countdown* is a command that expires a
//! TTL or records its remaining time. A *keep-alive* renews a lease of etcd's v3 API, and a
//! *renewal* is a keep-alive or a TTL refresh.

use std::time::Duration;

use super::entries;
use crate::types::command::LogCommand;

/// A batch is never split across entries, so it is small compared to an entry's limits.
const MAX_COMMANDS: usize = 64;
const MAX_BYTES: usize = 64 << 10;
const _: () = assert!(MAX_COMMANDS < entries::MAX_COMMANDS && MAX_BYTES < entries::ENTRY_BYTES);
/// To share a batch's deadline, a command may lose at most `1 / SLACK_DIVISOR` of its timeout.
const SLACK_DIVISOR: u32 = 64;

/// Commands for [`execute_all`](crate::Replica::execute_all), each with the caller's own data.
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

/// Whether a command may share a batch. Three kinds may not. The leader chooses the queue of a TTL
/// refresh by the size of its key's value. Commands that rewrite a stored value have their own
/// limit per entry. A command beyond etcd's default size limits gets an entry of its own.
fn may_share(command: &LogCommand) -> bool {
    command.is_keep_alive()
        || !command.is_renewal() && !command.rewrites_value() && !command.is_oversized()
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
