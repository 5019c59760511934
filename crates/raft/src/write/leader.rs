//! The leader's write path: it queues commands, appends them in entries and returns the results.
//!
//! `write` checks a command against the feature level and the free space. Renewals of leases and
//! TTLs have their own queue, so that they do not wait behind other commands. One task per queue
//! groups the waiting commands, and `append` turns each group into one entry.

use std::collections::BTreeSet;
use std::iter::repeat;
use std::time::Duration;

use futures::future::join_all;
use identity::ReplicaId;
use kv::RequestError;
use kv::v2::Indexed;
use os::lock;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::entries::{InFlight, WaitingWrite, Written, admitted, append_groups};
use super::queues::WriteQueue;
use crate::consensus::Committed;
use crate::feature_levels::{LEVEL_3, LEVEL_5};
use crate::message::NotLeader;
use crate::replica::Replica;
use crate::transport::reachability::{DISTANT, is_quorum};
use crate::types::command::{LogCommand, Output};
use crate::types::receipts::{Receipts, WriteId};
use crate::types::{Request, Response};

/// The pause before a request is retried on the leader.
pub const PAUSE: Duration = Duration::from_millis(20);

/// How many entries go to a distant quorum per round trip, if commands keep coming.
const ENTRIES_PER_ROUND_TRIP: u32 = 10;

/// The channel of a waiting writer, and its number of commands.
type Writer = (oneshot::Sender<Vec<Written>>, usize);

impl Replica {
    /// Appends a command on the leader, and waits until it is applied. A forwarded one has an `id`.
    pub(crate) async fn write(
        &self,
        command: LogCommand,
        id: Option<WriteId>,
        deadline: Instant,
    ) -> Written {
        let unknown = |why: &str| Ok(Err(RequestError::Unknown(why.into())));
        let level = command.feature_level();
        if let Err(too_low) = self.state.feature_level().require(level) {
            // A new leader may not have applied the entry that raised the level.
            let confirmed = timeout_at(deadline, async {
                self.state.applied(Box::pin(self.confirm_leadership()).await?.index).await;
                Ok(())
            });
            confirmed.await.unwrap_or(Err(NotLeader(None)))?;
            if self.state.feature_level() < level {
                return Ok(Err(RequestError::Blocked(too_low.to_string())));
            }
        }
        let _share = match self.share_for(&command, deadline).await {
            Ok(share) => share,
            Err(rejection) => return Ok(Err(rejection)),
        };
        let queue = if self.is_small_renewal(&command) {
            WriteQueue::Renewals
        } else {
            WriteQueue::Commands
        };
        // Below level 3, applying an entry does not check whether a restore blocks clients. So the
        // leader checks that itself, both before and after the write.
        let unchecked = (self.state.feature_level() < LEVEL_3).then(|| command.clone());
        let hold = || unchecked.as_ref().and_then(|command| self.check_hold(command).err());
        if let Some(why) = hold() {
            return Ok(Err(RequestError::Blocked(why)));
        }
        match self.enqueue(queue, vec![command], vec![id], deadline).await.remove(0) {
            Ok(Ok(output)) => hold().map_or(Ok(Ok(output)), |why| unknown(&why)),
            written => written,
        }
    }

    /// As [`Replica::write`] for each command. If none needs a check of its own, they share one
    /// timer and one channel. There are as many `ids` as commands, or none.
    pub(crate) async fn write_all(
        &self,
        commands: Vec<LogCommand>,
        ids: Vec<Option<WriteId>>,
        deadline: Instant,
    ) -> Vec<Written> {
        let level = self.state.feature_level();
        let are_keep_alives = commands.iter().all(LogCommand::is_keep_alive);
        let is_plain = |command: &LogCommand| {
            command.feature_level() <= level && (are_keep_alives || !command.is_renewal())
        };
        if level >= LEVEL_3 && commands.iter().all(is_plain) && self.shortage_as_leader().is_none()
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
        if self.is_displaced_for(&commands) {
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

    /// The replicas without space for entries, if the others are not a quorum. The leader then
    /// accepts only deletes. On the leader, unreachable voters do not count towards that quorum. On
    /// a follower they do, because they may still serve the leader.
    pub(crate) fn full_quorum(&self) -> Option<BTreeSet<ReplicaId>> {
        self.full_quorum_among(|id| {
            self.leader() != Some(self.settings.id)
                || self.quorum.reachability.reaches(Instant::now(), id)
        })
    }

    /// Like `full_quorum`, but only voters for which `runs` is true count towards the quorum.
    pub(crate) fn full_quorum_among(
        &self,
        runs: impl Fn(ReplicaId) -> bool,
    ) -> Option<BTreeSet<ReplicaId>> {
        let mut full = self.quorum.reachability.full(Instant::now());
        if self.state.disk().rejects_growth() {
            full.insert(self.settings.id);
        }
        if full.is_empty() {
            return None;
        }
        let membership = self.consensus.with_membership(Clone::clone);
        let with_room = membership.voter_ids().filter(|id| !full.contains(id) && runs(*id));
        let has_quorum = is_quorum(&with_room.collect(), &membership);
        (!has_quorum).then_some(full)
    }

    /// Appends the queued commands, one entry after another.
    pub(crate) async fn append_writes(self, queue: mpsc::UnboundedReceiver<WaitingWrite>) {
        let append = |group| {
            let (replica, began) = (self.clone(), Instant::now());
            async move {
                let answered = replica.append(group).await;
                let answered = if lock(&replica.log).has_slow_disk() { answered } else { 0 };
                replica.queues.note_answers(answered, began.elapsed());
            }
        };
        let delay_until = || self.queues.delay_until();
        let max_wait = || self.max_entry_wait();
        append_groups(queue, InFlight::COMMANDS, max_wait, delay_until, append).await;
    }

    /// Appends the queued renewals of leases and TTLs. Their entries do not wait for one another.
    pub(crate) async fn append_renewals(self, queue: mpsc::UnboundedReceiver<WaitingWrite>) {
        let append = |group| {
            let replica = self.clone();
            async move { _ = replica.append(group).await }
        };
        append_groups(queue, InFlight::RENEWALS, || self.max_entry_wait(), || None, append).await;
    }

    /// The longest that commands wait for the previous, partly filled entry to be applied. Usually
    /// that is an election timeout, since the entry may be stuck after a change of leader. With a
    /// distant quorum it is a fraction of the round trip, so as not to double the latency.
    fn max_entry_wait(&self) -> Duration {
        match self.quorum_distance() {
            Some(distance) if distance >= DISTANT => distance / ENTRIES_PER_ROUND_TRIP,
            _ => self.settings.election.max,
        }
    }

    /// The round-trip time within which a majority responds, if one does.
    pub(crate) fn quorum_distance(&self) -> Option<Duration> {
        let members = self.state.members();
        let (reachability, now) = (&self.quorum.reachability, Instant::now());
        match &members.membership.membership().get_joint_config()[..] {
            // Avoids `voter_ids` in the common case, because that copies the set.
            [voters] => reachability.quorum_distance(now, voters.iter().copied()),
            _ => reachability.quorum_distance(now, members.membership.voter_ids()),
        }
    }

    /// Appends one entry and responds to its writers. Returns how many commands it has applied. The
    /// entry may begin with a timestamp for the v3 history, and ends with the IDs of any forwarded
    /// writes (`Receipts`).
    async fn append(&self, mut group: Vec<WaitingWrite>) -> usize {
        self.thrifty.note_queued(false);
        let _in_flight = self.placement.handover.admit_entry().await;
        // Write IDs need level 5. Below it `term` is `None`, so writes with IDs are rejected.
        let term = (self.state.feature_level() >= LEVEL_5).then(|| self.term());
        for expired in
            group.extract_if(.., |waiting| !waiting.is_valid(term, &self.queues.revocations()))
        {
            let writer = (expired.written, expired.commands.len());
            respond(vec![writer], repeat(Err(NotLeader(self.consensus.elected()))));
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
            Some(term) => self.consensus.propose_in(term, request, deadline).await,
            None => self.consensus.propose(request, deadline).await,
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

    /// Waits a little, or until another leader is known, but not beyond the deadline.
    pub(crate) async fn pause(&self, deadline: Instant) {
        self.pause_for(PAUSE, deadline).await;
    }

    /// Chooses the replica to ask after `asked` has rejected a request. Returns `hint` immediately
    /// if it names a third replica. Otherwise pauses, and returns the known leader.
    pub(crate) async fn next_leader(
        &self,
        asked: Option<ReplicaId>,
        hint: Option<ReplicaId>,
        pause: Duration,
        deadline: Instant,
    ) -> Option<ReplicaId> {
        if hint.is_some() && hint != asked && hint != Some(self.settings.id) {
            return hint;
        }
        self.pause_for(pause, deadline).await;
        self.leader()
    }

    async fn pause_for(&self, pause: Duration, deadline: Instant) {
        let before = self.consensus.elected();
        let changed = self.consensus.until_elected(|leader| leader != before);
        // Both a new leader and the timeout end the pause.
        let _ = timeout_at(deadline.min(Instant::now() + pause), changed).await;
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
