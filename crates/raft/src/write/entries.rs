//! Groups the leader's queued commands into Raft log entries. Start at `append_groups`, which runs
//! once for each of the leader's two queues.
//!
//! Each log entry has a fixed cost, whatever it holds: a row on every replica's disk, its later
//! removal, and openraft's work on it. So commands that arrive while entries are in flight share
//! the next entry. A lone command does not wait.
//!
//! A *keep-alive* renews a lease of etcd's v3 API. A follower attaches a *write ID* to a write that
//! it forwards, and may ask the leader to *revoke* the ID, so that it can safely send the write
//! again.

use std::sync::Arc;
use std::time::Duration;

use kv::v2::Indexed;
use kv::{Key, MAX_VALUE_BYTES, RequestError};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use super::revocations::Revocations;
use crate::message::NotLeader;
use crate::storage::log::CHUNK_BYTES;
use crate::support::gathering::Gatherer;
use crate::types::command::{LogCommand, Output};
use crate::types::receipts::WriteId;

/// The outcome of a command: `NotLeader` if this replica does not lead, else its output or error.
pub type Written = Result<Result<Indexed<Output>, RequestError>, NotLeader>;

/// Commands that wait for an entry together.
pub struct WaitingWrite {
    /// The commands of one batch, which all go into the same entry.
    pub commands: Vec<LogCommand>,
    /// The write ID of each command. The list is empty unless a follower forwarded the commands.
    pub ids: Vec<Option<WriteId>>,
    /// When their clients stop waiting.
    pub deadline: Instant,
    /// The channel for the outcome of each command.
    pub written: oneshot::Sender<Vec<Written>>,
}

impl WaitingWrite {
    /// Whether all its write IDs were issued for `term`, and none is in `revoked`.
    pub fn is_valid(&self, term: Option<u64>, revoked: &Revocations) -> bool {
        self.ids.iter().flatten().all(|id| Some(id.term) == term && !revoked.contains(id))
    }
}

/// Passes an output through, or returns an error if a running restore blocked the command.
pub fn admitted(output: Indexed<Output>) -> Result<Indexed<Output>, RequestError> {
    match output.value {
        Output::NotAdmitted(mark) => Err(RequestError::Blocked(mark.rejection().into())),
        _ => Ok(output),
    }
}

/// An entry takes no more commands once it has this many.
pub const MAX_COMMANDS: usize = 256;
/// This many keep-alives count as one command: each changes only one small row.
const KEEP_ALIVES_PER_COMMAND: usize = 16;
/// An entry takes no more commands once they reach this many bytes.
pub const ENTRY_BYTES: usize = 256 << 10;
/// The size of the largest command: a compare-and-swap with a key and two values of maximum size.
const MAX_COMMAND_BYTES: usize = Key::MAX_BYTES + 2 * MAX_VALUE_BYTES;
/// The maximum size of the names and values in an entry, which also bounds a message with entries.
/// Only a v3 command beyond etcd's default size limits ("oversized") exceeds it.
pub const MAX_ENTRY_BYTES: usize = ENTRY_BYTES + MAX_COMMAND_BYTES;
const _: () = assert!(mvcc::MAX_IMPORT_BYTES < MAX_COMMAND_BYTES && CHUNK_BYTES < MAX_ENTRY_BYTES);
/// An entry is full with this many commands that rewrite a stored value, each of up to 1 MiB.
const MAX_REWRITES: usize = 8;

/// How many entries of one queue may be in flight.
#[derive(Clone, Copy)]
pub struct InFlight {
    entries: usize,
    /// How many of the entries in flight may have been appended before they were full.
    short_entries: usize,
}

impl InFlight {
    /// The limits for the main queue, which has all commands except renewals of leases and TTLs.
    pub(crate) const COMMANDS: InFlight = InFlight { entries: 12, short_entries: 1 };
    /// The limits for renewals: higher, because [`MAX_REWRITES`] small refreshes may fill an entry.
    pub(crate) const RENEWALS: InFlight = InFlight { entries: 512, short_entries: 2 };
}

/// Passes the queued commands to `append`, one entry at a time, until the queue closes. A partly
/// filled entry in flight holds back later commands for at most `max_wait`. An entry that is not
/// full waits for more commands until the time that `delay_until` returns, if any.
pub async fn append_groups<Appended: Future<Output = ()> + 'static>(
    mut queue: mpsc::UnboundedReceiver<WaitingWrite>,
    in_flight: InFlight,
    max_wait: impl Fn() -> Duration,
    delay_until: impl Fn() -> Option<Instant>,
    append: impl Fn(Vec<WaitingWrite>) -> Appended,
) {
    let entries = Arc::new(Semaphore::new(in_flight.entries));
    // A partly filled entry holds one of these permits until it is applied, so that later commands
    // accumulate. That costs little, since a nearby follower gets one message at a time anyway.
    let short_entries = Arc::new(Semaphore::new(in_flight.short_entries));
    let (mut gatherer, mut held) = (Gatherer::default(), None);
    while let Ok(entry) = entries.clone().acquire_owned().await
        && let Ok(short) = short_entries.clone().acquire_owned().await
        && let Some((group, is_full)) =
            next_group(&mut queue, &mut held, &mut gatherer, &delay_until).await
    {
        let short = (!is_full).then_some(short);
        // Box the future, because it is large and spawning would copy it several times.
        let (mut appended, max_wait) = (Box::pin(append(group)), max_wait());
        tokio::task::spawn_local(async move {
            let is_pending = timeout(max_wait, &mut appended).await.is_err();
            drop(short);
            if is_pending {
                appended.await;
            }
            drop(entry);
        });
    }
}

/// Waits for a command. Returns the commands of the next entry and whether it is full, or `None`
/// once the queue has closed. Commands whose clients have left are dropped without being appended.
/// An oversized command gets an entry of its own, and is `held` until then.
async fn next_group(
    queue: &mut mpsc::UnboundedReceiver<WaitingWrite>,
    held: &mut Option<WaitingWrite>,
    gatherer: &mut Gatherer,
    delay_until: impl Fn() -> Option<Instant>,
) -> Option<(Vec<WaitingWrite>, bool)> {
    let mut next = Some(match held.take() {
        Some(held) => held,
        None => queue.recv().await?,
    });
    // Yield for a few turns of the event loop, so that commands that are about to arrive can join.
    gatherer.gather(|| 1 + queue.len() >= MAX_COMMANDS).await;
    let mut group = Vec::with_capacity(MAX_COMMANDS.min(1 + queue.len()));
    let (mut count, mut bytes, mut rewrites, mut keep_alives, mut is_full) = (0, 0, 0, 0, false);
    while let Some(waiting) = next {
        let is_oversized = waiting.commands.iter().any(LogCommand::is_oversized);
        if is_oversized && !group.is_empty() {
            (*held, is_full) = (Some(waiting), true);
            break;
        }
        if !waiting.written.is_closed() {
            for command in &waiting.commands {
                bytes += command.size_bytes();
                rewrites += usize::from(command.rewrites_value());
                keep_alives += usize::from(command.is_keep_alive());
            }
            count += waiting.commands.len();
            group.push(waiting);
        }
        let commands = count - keep_alives + keep_alives / KEEP_ALIVES_PER_COMMAND;
        is_full = is_oversized
            || commands >= MAX_COMMANDS
            || bytes >= ENTRY_BYTES
            || rewrites >= MAX_REWRITES;
        next = if is_full { None } else { queue.try_recv().ok() };
        if next.is_none()
            && !is_full
            && let Some(until) = delay_until().filter(|until| *until > Instant::now())
        {
            next = timeout_at(until, queue.recv()).await.ok().flatten();
        }
    }
    gatherer.note(count);
    Some((group, is_full))
}

#[cfg(test)]
mod tests {
    use kv::v2::{Operation, Write};

    use super::*;

    /// Sends a command, whose client waits for as long as the result is kept.
    fn send(queue: &mpsc::UnboundedSender<WaitingWrite>) -> oneshot::Receiver<Vec<Written>> {
        send_command(
            queue,
            LogCommand::Submit(Key::try_from("k").unwrap(), kv::Command::Add(1).into()),
        )
    }

    fn send_command(
        queue: &mpsc::UnboundedSender<WaitingWrite>,
        command: LogCommand,
    ) -> oneshot::Receiver<Vec<Written>> {
        let (written, result) = oneshot::channel();
        queue
            .send(WaitingWrite {
                commands: vec![command],
                ids: Vec::new(),
                deadline: Instant::now(),
                written,
            })
            .unwrap();
        result
    }

    #[tokio::test(start_paused = true)]
    async fn commands_wait_behind_an_entry_until_that_is_stuck() {
        const STUCK_AFTER: Duration = Duration::from_secs(1);
        let (sender, queue) = mpsc::unbounded_channel();
        let tasks = tokio::task::LocalSet::new();
        // A command's channel closes when an entry takes it. No entry is ever applied.
        tasks.spawn_local(append_groups(
            queue,
            InFlight::COMMANDS,
            || STUCK_AFTER,
            || None,
            |_| std::future::pending(),
        ));
        let began = Instant::now();
        for waited in [Duration::ZERO, STUCK_AFTER] {
            assert!(tasks.run_until(timeout(2 * STUCK_AFTER, send(&sender))).await.is_ok());
            assert_eq!(began.elapsed(), waited);
        }
    }

    #[tokio::test]
    async fn an_entry_takes_few_refreshes() {
        let (sender, mut queue) = mpsc::unbounded_channel();
        let mut refresh = Write::new("k", Operation::Update, "".into());
        refresh.refresh = true;
        let send = |_| send_command(&sender, LogCommand::Write(refresh.clone()));
        let _results: Vec<_> = (0..100).map(send).collect();
        assert_eq!(
            next_group(&mut queue, &mut None, &mut Gatherer::default(), || None)
                .await
                .unwrap()
                .0
                .len(),
            MAX_REWRITES
        );
    }

    #[tokio::test]
    async fn an_entry_takes_thousands_of_keep_alives_and_hundreds_of_lock_renewals() {
        let keep_alive = mvcc::Proposal::new(&mvcc::Command::Renew(i64::MAX)).unwrap();
        let holder = kv::Compare { value: Some("holder".into()), index: None };
        let mut refresh = Write::new("k", Operation::CompareAndSwap(holder), "".into());
        refresh.refresh = true;
        for (command, count) in
            [(LogCommand::V3(keep_alive), 4096), (LogCommand::Write(refresh), 256)]
        {
            let (sender, mut queue) = mpsc::unbounded_channel();
            let _results =
                Vec::from_iter((0..5000).map(|_| send_command(&sender, command.clone())));
            assert_eq!(
                next_group(&mut queue, &mut None, &mut Gatherer::default(), || None)
                    .await
                    .unwrap()
                    .0
                    .len(),
                count
            );
        }
    }

    #[tokio::test]
    async fn an_oversized_command_has_an_entry_of_its_own() {
        let (sender, mut queue) = mpsc::unbounded_channel();
        let compare = vec![etcd_proto::Compare { key: "k".into(), ..Default::default() }; 129];
        let txn = mvcc::Command::Txn(etcd_proto::TxnRequest { compare, ..Default::default() });
        let long = mvcc::Proposal::within(&txn, mvcc::RequestLimits::HIGHEST).unwrap();
        let long = || send_command(&sender, LogCommand::V3(long.clone()));
        let _results = [send(&sender), send(&sender), long(), long(), send(&sender)];
        let (mut held, mut gatherer) = (None, Gatherer::default());
        for count in [2, 1, 1, 1] {
            let (group, _) =
                next_group(&mut queue, &mut held, &mut gatherer, || None).await.unwrap();
            assert_eq!(group.len(), count);
        }
    }

    #[tokio::test]
    async fn commands_that_come_turn_by_turn_share_an_entry() {
        let (sender, mut queue) = mpsc::unbounded_channel();
        let clients = async {
            let mut results = Vec::new();
            for _ in 0..3 {
                results.push(send(&sender));
                tokio::task::yield_now().await;
            }
            results
        };
        let (mut held, mut gatherer) = (None, Gatherer::default());
        let (_results, next) =
            tokio::join!(clients, next_group(&mut queue, &mut held, &mut gatherer, || None));
        assert_eq!(next.map(|(group, is_full)| (group.len(), is_full)), Some((3, false)));
    }
}
