//! One entry for all commands that wait.
//!
//! Each entry of the log costs the same, whatever it holds: a row on every
//! replica's disk, its removal later, and openraft's work on it. So commands that
//! come while entries are under way go into the next one together; a lone command
//! does not wait.

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::gathering::gather;
use super::message::NotLeader;
use kv::{Answer, Key, Refusal, Submission};

/// What became of a command, if this replica leads.
pub type Written = Result<Result<Answer, Refusal>, NotLeader>;

/// A command that waits for an entry.
pub struct WaitingWrite {
    /// The key.
    pub key: Key,
    /// The command.
    pub submission: Submission,
    /// When its client leaves.
    pub deadline: Instant,
    /// Who is told what became of it.
    pub written: oneshot::Sender<Written>,
}

/// How many commands an entry holds at most.
const MAX_COMMANDS: usize = 256;
/// An entry takes no more commands once they reach this many bytes.
const ENTRY_BYTES: usize = 256 << 10;

/// Waits for a command, and gives the commands of the next entry, and whether it is full.
/// Those whose clients have left are dropped: they were never appended. `None` when no more
/// will come.
pub async fn next_group(
    queue: &mut mpsc::UnboundedReceiver<WaitingWrite>,
) -> Option<(Vec<WaitingWrite>, bool)> {
    let mut next = Some(queue.recv().await?);
    gather(|| 1 + queue.len() >= MAX_COMMANDS).await;
    let mut group = Vec::with_capacity(MAX_COMMANDS.min(1 + queue.len()));
    let (mut bytes, mut is_full) = (0, false);
    while let Some(waiting) = next {
        if !waiting.written.is_closed() {
            bytes += waiting.key.as_str().len() + waiting.submission.size_bytes();
            group.push(waiting);
        }
        is_full = group.len() >= MAX_COMMANDS || bytes >= ENTRY_BYTES;
        next = if is_full { None } else { queue.try_recv().ok() };
    }
    Some((group, is_full))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kv::Command;

    #[tokio::test]
    async fn commands_that_come_turn_by_turn_share_an_entry() {
        let (sender, mut queue) = mpsc::unbounded_channel();
        let clients = async {
            let mut results = Vec::new();
            for _ in 0..3 {
                let (key, submission) = (Key::try_from("k").unwrap(), Command::Add(1).into());
                let (written, result) = oneshot::channel();
                sender
                    .send(WaitingWrite { key, submission, deadline: Instant::now(), written })
                    .unwrap();
                results.push(result);
                tokio::task::yield_now().await;
            }
            results
        };
        let (_results, next) = tokio::join!(clients, next_group(&mut queue));
        assert_eq!(next.map(|(group, is_full)| (group.len(), is_full)), Some((3, false)));
    }
}
