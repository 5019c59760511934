//! The leader's write path: it queues commands, appends them in entries and returns the results.
//!
//! `write` checks a command against the feature level and the free space. Renewals of leases and
//! TTLs have their own queue, so that they do not wait behind other commands. One task per queue
//! groups the waiting commands, and `append` turns each group into one entry.
//!
//! The *feature level* is the version of the formats that all members understand. A replica is
//! *displaced* if its data directory has been moved or deleted, so that a restart would not find
//! what it writes.

use std::iter::repeat;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use kv::RequestError;
use kv::v2::Indexed;
use os::lock;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::entries::{InFlight, WaitingWrite, Written, admitted, append_groups};
use super::queues::{Queues, Receivers, WriteQueue};
use crate::capacity::Capacity;
use crate::consensus::Committed;
use crate::core::Core;
use crate::feature_levels::{LEVEL_3, LEVEL_5};
use crate::leadership::placement::transfers::Placement;
use crate::message::NotLeader;
use crate::reads::Reads;
use crate::transport::reachability::DISTANT;
use crate::transport::thrifty::Thrifty;
use crate::types::command::{LogCommand, Output};
use crate::types::receipts::{Receipts, WriteId};
use crate::types::{Request, Response, elapsed_since};

/// How many entries go to a distant quorum per round trip, if commands keep coming.
const ENTRIES_PER_ROUND_TRIP: u32 = 10;

/// The channel of a waiting writer, and its number of commands.
type Writer = (oneshot::Sender<Vec<Written>>, usize);

/// The leader's side of a write.
pub struct Appender {
    pub(super) core: Arc<Core>,
    capacity: Arc<Capacity>,
    reads: Arc<Reads>,
    pub(super) placement: Arc<Placement>,
    thrifty: Arc<Thrifty>,
    pub(super) queues: Queues,
}

impl Appender {
    /// Also returns the queues for [`Appender::append_writes`] and [`Appender::append_renewals`].
    pub(crate) fn new(
        core: Arc<Core>,
        capacity: Arc<Capacity>,
        reads: Arc<Reads>,
        placement: Arc<Placement>,
        thrifty: Arc<Thrifty>,
    ) -> (Self, Receivers) {
        let (queues, receivers) = Queues::new();
        (Appender { core, capacity, reads, placement, thrifty, queues }, receivers)
    }

    /// Holds a forwarded write until openraft takes entries, or until its rejection is due.
    ///
    /// openraft rejects writes without a leader lease, which lasts one election timeout from when
    /// an acknowledged message was sent. If the round trip is more than half of that, the lease
    /// lapses between acknowledgements. A rejected write would return a round trip later, and could
    /// miss the lease again and again.
    pub(crate) async fn await_lease(&self, deadline: Instant) {
        let (lease, round_trip) =
            (self.core.settings.election.max, self.placement.quorum_round_trip());
        while round_trip > lease / 2
            && Instant::now() + 2 * round_trip < deadline
            && self.core.leads()
            && self.core.metrics().last_quorum_acked.map(elapsed_since) >= Some(lease)
        {
            Box::pin(self.core.pause(deadline)).await;
        }
    }

    /// The outcome of a command that reaches a displaced replica as the leader. If another member
    /// leads or is about to, the sender tries again there.
    fn reject_while_displaced(&self) -> Written {
        match self.core.leads() && !self.capacity.has_successor_with_room() {
            true => Ok(Err(RequestError::displaced())),
            false => Err(NotLeader(None)),
        }
    }

    /// Appends a command on the leader, and waits until it is applied. A forwarded one has an `id`.
    pub(crate) async fn write(
        &self,
        command: LogCommand,
        id: Option<WriteId>,
        deadline: Instant,
    ) -> Written {
        let unknown = |why: &str| Ok(Err(RequestError::Unknown(why.into())));
        let level = command.feature_level();
        if let Err(too_low) = self.core.state.feature_level().require(level) {
            // A new leader may not have applied the entry that raised the level.
            let confirmed = timeout_at(deadline, async {
                self.core
                    .state
                    .applied(Box::pin(self.reads.confirm_leadership()).await?.index)
                    .await;
                Ok(())
            });
            confirmed.await.unwrap_or(Err(NotLeader(None)))?;
            if self.core.state.feature_level() < level {
                return Ok(Err(RequestError::Blocked(too_low.to_string())));
            }
        }
        // On a full disk, this holds a part of the reserve for deletes and TTL refreshes.
        let _share = match self.capacity.share_for(&command, deadline).await {
            Ok(share) => share,
            Err(rejection) => return Ok(Err(rejection)),
        };
        let queue = if self.capacity.is_small_renewal(&command) {
            WriteQueue::Renewals
        } else {
            WriteQueue::Commands
        };
        // Below level 3, applying an entry does not check whether a restore blocks clients. So the
        // leader checks that itself, both before and after the write.
        let unchecked = (self.core.state.feature_level() < LEVEL_3).then(|| command.clone());
        let hold = || unchecked.as_ref().and_then(|command| self.check_hold(command).err());
        if let Some(why) = hold() {
            return Ok(Err(RequestError::Blocked(why)));
        }
        match self.enqueue(queue, vec![command], vec![id], deadline).await.remove(0) {
            Ok(Ok(output)) => hold().map_or(Ok(Ok(output)), |why| unknown(&why)),
            written => written,
        }
    }

    /// As [`Self::write`] for each command. If none needs a check of its own, they share one
    /// timer and one channel. There are as many `ids` as commands, or none.
    pub(crate) async fn write_all(
        &self,
        commands: Vec<LogCommand>,
        ids: Vec<Option<WriteId>>,
        deadline: Instant,
    ) -> Vec<Written> {
        let level = self.core.state.feature_level();
        let are_keep_alives = commands.iter().all(LogCommand::is_keep_alive);
        let is_plain = |command: &LogCommand| {
            command.feature_level() <= level && (are_keep_alives || !command.is_renewal())
        };
        if level >= LEVEL_3
            && commands.iter().all(is_plain)
            && self.capacity.shortage_as_leader().is_none()
        {
            let queue = if are_keep_alives { WriteQueue::Renewals } else { WriteQueue::Commands };
            return self.enqueue(queue, commands, ids, deadline).await;
        }
        let each = commands.into_iter().zip(ids.into_iter().chain(repeat(None)));
        join_all(each.map(|(command, id)| self.write(command, id, deadline))).await
    }

    async fn enqueue(
        &self,
        queue: WriteQueue,
        commands: Vec<LogCommand>,
        ids: Vec<Option<WriteId>>,
        deadline: Instant,
    ) -> Vec<Written> {
        if self.capacity.is_displaced_for(&commands) {
            return vec![self.reject_while_displaced(); commands.len()];
        }
        self.thrifty.note_queued(true);
        let (count, (written, results)) = (commands.len(), oneshot::channel());
        self.queues.push_write(queue, WaitingWrite { commands, ids, deadline, written });
        let why = match timeout_at(deadline, results).await {
            Ok(Ok(results)) => return results,
            Ok(Err(_)) => "the replica has stopped; it may have taken effect",
            Err(_) => "no quorum of replicas confirmed the write in time; it may still take effect",
        };
        vec![Ok(Err(RequestError::Unknown(why.into()))); count]
    }

    /// Appends the queued commands, one entry after another.
    pub(crate) async fn append_writes(
        self: Arc<Self>,
        queue: mpsc::UnboundedReceiver<WaitingWrite>,
    ) {
        let append = |group| {
            let (appender, began) = (self.clone(), Instant::now());
            async move {
                let answered = appender.append(group).await;
                // On a slow disk, the next entry may wait for these clients to write again, so that
                // they share a sync (`batch_delay.rs`). A count of 0 turns that off.
                let answered = if lock(&appender.core.log).has_slow_disk() { answered } else { 0 };
                appender.queues.note_answers(answered, began.elapsed());
            }
        };
        let delay_until = || self.queues.delay_until();
        let max_wait = || self.max_entry_wait();
        append_groups(queue, InFlight::COMMANDS, max_wait, delay_until, append).await;
    }

    /// Appends the queued renewals of leases and TTLs. Their entries do not wait for one another.
    pub(crate) async fn append_renewals(
        self: Arc<Self>,
        queue: mpsc::UnboundedReceiver<WaitingWrite>,
    ) {
        let append = |group| {
            let appender = self.clone();
            async move { _ = appender.append(group).await }
        };
        append_groups(queue, InFlight::RENEWALS, || self.max_entry_wait(), || None, append).await;
    }

    /// The longest that commands wait for the previous, partly filled entry to be applied. Usually
    /// that is an election timeout, since the entry may be stuck after a change of leader. With a
    /// distant quorum it is a fraction of the round trip, so as not to double the latency.
    fn max_entry_wait(&self) -> Duration {
        match self.core.quorum_distance() {
            Some(distance) if distance >= DISTANT => distance / ENTRIES_PER_ROUND_TRIP,
            _ => self.core.settings.election.max,
        }
    }

    /// Appends one entry and responds to its writers. Returns how many commands it has applied. The
    /// entry may begin with a timestamp for the v3 history, and ends with the IDs of any forwarded
    /// writes (`Receipts`).
    async fn append(&self, mut group: Vec<WaitingWrite>) -> usize {
        self.thrifty.note_queued(false);
        // This guard keeps the entry from overlapping with a leadership transfer.
        let _in_flight = self.placement.handover.admit_entry().await;
        // Write IDs need level 5. Below it `term` is `None`, so writes with IDs are rejected.
        let term = (self.core.state.feature_level() >= LEVEL_5).then(|| self.core.term());
        for expired in
            group.extract_if(.., |waiting| !waiting.is_valid(term, &self.queues.revocations()))
        {
            let writer = (expired.written, expired.commands.len());
            respond(vec![writer], repeat(Err(NotLeader(self.core.consensus.elected()))));
        }
        let Some(deadline) = group.iter().map(|waiting| waiting.deadline).max() else { return 0 };
        let count = group.iter().map(|it| it.commands.len()).sum();
        let (mut commands, mut receipts) = (Vec::with_capacity(count + 2), Receipts::default());
        let (time, timed) = self.time_for(&group).unzip();
        commands.extend(time);
        let own_commands = commands.len();
        let split = |waiting: WaitingWrite| {
            for (id, position) in waiting.ids.into_iter().zip(commands.len()..) {
                id.into_iter().for_each(|id| receipts.push(position, id));
            }
            let count = waiting.commands.len();
            commands.extend(waiting.commands);
            (waiting.written, count)
        };
        let writers = Vec::from_iter(group.into_iter().map(split));
        let term = term.filter(|_| !receipts.is_empty());
        commands.extend(term.map(|_| LogCommand::Receipts(receipts)));
        let request = Request::of(commands);
        let proposed = match term {
            Some(term) => self.core.consensus.propose_in(term, request, deadline).await,
            None => self.core.consensus.propose(request, deadline).await,
        };
        match proposed {
            Ok(Ok(response)) => {
                timed.into_iter().for_each(|timed| self.queues.note_time(timed));
                respond_with_outputs(writers, own_commands, response);
                return count;
            }
            Ok(Err(rejection)) => respond(writers, repeat(Ok(Err(rejection)))),
            Err(not_leader) => respond(writers, repeat(Err(not_leader))),
        }
        0
    }
}

/// Gives each writer its outputs, skipping the first `own_commands`, which the leader added.
fn respond_with_outputs(writers: Vec<Writer>, own_commands: usize, committed: Committed) {
    let Committed { position, response } = committed;
    let done = |(output, index)| Ok(admitted(Indexed::new(output, index, Some(position))));
    match response {
        Response::Executed(outputs) => {
            respond(writers, outputs.into_iter().skip(own_commands).map(done))
        }
        Response::Applied(outcomes) => {
            let outputs = outcomes.into_iter().map(|(it, index)| (Output::Submitted(it), index));
            respond(writers, outputs.map(done));
        }
        Response::Published(_) | Response::Nothing => unreachable!("commands have outcomes"),
    }
}

/// Gives each writer the results of as many commands as it has.
fn respond(writers: Vec<Writer>, mut results: impl Iterator<Item = Written>) {
    for (writer, count) in writers {
        let written = Vec::from_iter(results.by_ref().take(count));
        assert_eq!(written.len(), count, "every command has an outcome");
        // Sending fails if the writer has timed out, and then it has reported an unknown outcome.
        let _ = writer.send(written);
    }
}
