//! What only a leader does.

use std::collections::BTreeSet;
use std::iter::repeat;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::error::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::raft::{ClientWriteResponse, ReadPolicy};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::writes::{InFlight, WaitingWrite, Written, append_groups};
use crate::machine::command::{Command, Output};
use crate::machine::state::position;
use crate::message::NotLeader;
use crate::planted::{Bug, ReplyBug, has_reply_bug, is_planted};
use crate::replica::Replica;
use crate::support::levels::LEVEL_3;
use crate::transport::reachability::{DISTANT, is_quorum};
use crate::types::{Request, Response, Types};
use identity::ReplicaId;
use kv::v2::Indexed;
use kv::{LogPosition, Refusal};

/// How long to wait before somebody else is asked who leads.
pub const PAUSE: Duration = Duration::from_millis(20);

/// How many entries go to a distant quorum per round trip, if commands keep coming.
const ENTRIES_PER_ROUND_TRIP: u32 = 10;

type Proposed = Result<ClientWriteResponse<Types>, RaftError<Types, ClientWriteError<Types>>>;

impl Replica {
    /// Waits until what this leader proposed is committed and applied.
    pub(crate) async fn commit(
        &self,
        proposed: impl Future<Output = Proposed>,
        deadline: Instant,
    ) -> Result<Result<ClientWriteResponse<Types>, Refusal>, NotLeader> {
        let unknown = |why: &str| Ok(Err(Refusal::Unknown(why.into())));
        let Ok(result) = timeout_at(deadline, proposed).await else {
            return unknown(
                "no quorum of replicas confirmed the write in time; it may still take effect",
            );
        };
        match result {
            Ok(written) => Ok(Ok(written)),
            Err(RaftError::APIError(error)) => match error {
                ClientWriteError::ForwardToLeader(forward) => Err(NotLeader(forward.leader_id)),
                ClientWriteError::LogEntryDiscarded(_) => {
                    unknown("the leader changed during the write; it may have taken effect")
                }
                ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_) => {
                    Ok(Err(Refusal::Failed(error.to_string())))
                }
            },
            Err(RaftError::Fatal(error)) => {
                unknown(&format!("the replica has stopped: {error}; it may have taken effect"))
            }
        }
    }

    /// Appends a command and applies it.
    pub(crate) async fn write(&self, command: Command, deadline: Instant) -> Written {
        let unknown = |why: &str| Ok(Err(Refusal::Unknown(why.into())));
        let level = command.feature_level();
        if let Err(too_low) = self.state.feature_level().require(level) {
            // A new leader may not have applied the entry that raised the level.
            let confirmed = timeout_at(deadline, async {
                self.state.applied(Box::pin(self.confirm_leadership()).await?.index).await;
                Ok(())
            });
            confirmed.await.unwrap_or(Err(NotLeader(None)))?;
            if self.state.feature_level() < level {
                return Ok(Err(Refusal::Failed(too_low.to_string())));
            }
        }
        let is_read = matches!(&command, Command::Submit(_, submission) if submission.is_read());
        let _share = match (!is_read).then(|| self.who_is_full()).flatten() {
            None => None,
            Some(full) => match Box::pin(self.share_of_reserve(&command, deadline)).await {
                None => {
                    let why = format!("no space is left on the disk of {full}");
                    return Ok(Err(Refusal::Full(why)));
                }
                share => share,
            },
        };
        let queue = if self.is_small_renewal(&command) { &self.renewals } else { &self.writes };
        let unchecked = (self.state.feature_level() < LEVEL_3).then(|| command.clone());
        let hold = || unchecked.as_ref().and_then(|command| self.check_hold(command).err());
        if let Some(why) = hold() {
            return Ok(Err(Refusal::Failed(why)));
        }
        match self.enqueue(queue, vec![command], deadline).await.remove(0) {
            Ok(Ok(output)) => hold().map_or(Ok(Ok(output)), |why| unknown(&why)),
            written => written,
        }
    }

    /// As [`Replica::write`] for each command. If none needs a check of its own, they share one
    /// timer and one channel.
    pub(crate) async fn write_all(
        &self,
        commands: Vec<Command>,
        deadline: Instant,
    ) -> Vec<Written> {
        let level = self.state.feature_level();
        let is_plain =
            |command: &Command| command.feature_level() <= level && !command.is_renewal();
        if level >= LEVEL_3 && commands.iter().all(is_plain) && self.who_is_full().is_none() {
            return self.enqueue(&self.writes, commands, deadline).await;
        }
        join_all(commands.into_iter().map(|command| self.write(command, deadline))).await
    }

    async fn enqueue(
        &self,
        queue: &mpsc::UnboundedSender<WaitingWrite>,
        commands: Vec<Command>,
        deadline: Instant,
    ) -> Vec<Written> {
        self.thrifty.note_queued(true);
        let (count, (written, results)) = (commands.len(), oneshot::channel());
        // Nobody takes it when the replica has stopped.
        let _ = queue.send(WaitingWrite { commands, deadline, written });
        let why = match timeout_at(deadline, results).await {
            Ok(Ok(results)) => return results,
            Ok(Err(_)) => "the replica has stopped; it may have taken effect",
            Err(_) => "no quorum of replicas confirmed the write in time; it may still take effect",
        };
        vec![Ok(Err(Refusal::Unknown(why.into()))); count]
    }

    /// Who has no space for entries, if this replica leads and cannot do without them.
    fn who_is_full(&self) -> Option<String> {
        let me = self.settings.id;
        match self.leader() == Some(me) {
            false => None,
            true if self.state.is_disk_full() => Some(format!("the leader, replica {me}")),
            true => self.full_quorum().map(|full| format!("replicas {full:?}")),
        }
    }

    /// The replicas without space for entries, if the others are no quorum. No leader takes
    /// commands then, except deletes.
    pub(crate) fn full_quorum(&self) -> Option<BTreeSet<ReplicaId>> {
        let mut full = self.quorum.reachability.full(Instant::now());
        if self.state.is_disk_full() {
            full.insert(self.settings.id);
        }
        if full.is_empty() {
            return None;
        }
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let others = membership.voter_ids().filter(|id| !full.contains(id)).collect();
        (!is_quorum(&others, membership)).then_some(full)
    }

    /// Whether the voter that would lead next has the whole log of this leader.
    pub(crate) fn is_successor_caught_up(&self) -> bool {
        let metrics = self.metrics();
        let replicated = |id| metrics.replication.as_ref()?.get(&id).copied().flatten();
        let matched = self.successor().and_then(replicated).map(|id| id.index);
        matched.is_some() && matched == metrics.last_log_index
    }

    /// Appends the commands that wait, entry after entry.
    pub(crate) async fn append_waiting(
        self,
        queue: mpsc::UnboundedReceiver<WaitingWrite>,
        in_flight: InFlight,
    ) {
        let append = |group| self.clone().append(group);
        append_groups(queue, in_flight, || self.entry_patience(), append).await;
    }

    /// How long commands collect behind a partly filled entry that is not yet applied. Behind one
    /// that is stuck, they must find out who leads now. If the quorum is distant, waiting for the
    /// entry would add up to a round trip.
    fn entry_patience(&self) -> Duration {
        let members = self.state.members();
        let voters = members.membership.voter_ids();
        match self.quorum.reachability.quorum_distance(Instant::now(), voters) {
            Some(distance) if distance >= DISTANT => distance / ENTRIES_PER_ROUND_TRIP,
            _ => self.settings.election.1,
        }
    }

    async fn append(self, group: Vec<WaitingWrite>) {
        self.thrifty.note_queued(false);
        let Some(deadline) = group.iter().map(|waiting| waiting.deadline).max() else { return };
        let mut commands = Vec::with_capacity(group.iter().map(|it| it.commands.len()).sum());
        let split = |waiting: WaitingWrite| {
            let count = waiting.commands.len();
            commands.extend(waiting.commands);
            (waiting.written, count)
        };
        let writers = Vec::from_iter(group.into_iter().map(split));
        let proposed = self.raft.client_write(Request::of(commands));
        let ClientWriteResponse { data, log_id, .. } = match self.commit(proposed, deadline).await {
            Ok(Ok(response)) => response,
            Ok(Err(refusal)) => return respond(writers, repeat(Ok(Err(refusal)))),
            Err(not_leader) => return respond(writers, repeat(Err(not_leader))),
        };
        let done = |(output, index)| match output {
            Output::NotAdmitted(mark) => Ok(Err(Refusal::Failed(mark.rejection().into()))),
            output => Ok(Ok(Indexed::new(output, index, Some(position(&log_id))))),
        };
        match data {
            Response::Executed(outputs) => respond(writers, outputs.into_iter().map(done)),
            Response::Applied(outcomes) => {
                let outputs =
                    outcomes.into_iter().map(|(it, index)| (Output::Submitted(it), index));
                respond(writers, outputs.map(done));
            }
            Response::Published(_) | Response::Nothing => unreachable!("commands have outcomes"),
        }
    }

    /// Makes sure that this replica still leads; gives the index that a read
    /// which began before must have applied.
    pub(crate) async fn confirm_leadership(&self) -> Result<LogPosition, NotLeader> {
        if is_planted(self.settings.bug, Bug::ReadWithoutReadIndex)
            && self.metrics().current_leader == Some(self.settings.id)
            && let Some(position) = self.state.summary().applied.position()
        {
            return Ok(position);
        }
        match self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
            Ok(linearizer) => Ok(position(linearizer.read_log_id().log_id())),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(ForwardToLeader {
                leader_id,
                ..
            }))) => Err(NotLeader(leader_id)),
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))
            | Err(RaftError::Fatal(_)) => Err(NotLeader(None)),
        }
    }

    /// The read index for a member's reads. If the two are a quorum, no heartbeat is needed: this
    /// replica still leads in its term now, and the member checks that it has not voted in a later
    /// one. So no later leader existed when the reads began (§6.4 of the dissertation).
    pub(crate) async fn read_index_for(&self, from: ReplicaId) -> Result<LogPosition, NotLeader> {
        // openraft gives the index without a heartbeat only under a lease. Nothing relies on that.
        if self.is_quorum_with(from)
            && let Ok(linearizer) = self.raft.get_read_linearizer(ReadPolicy::LeaseRead).await
            && self.is_quorum_with(from)
        {
            return Ok(position(linearizer.read_log_id().log_id()));
        }
        self.confirm_leadership().await
    }

    fn is_quorum_with(&self, other: ReplicaId) -> bool {
        let me = self.settings.id;
        if other == me || self.state.feature_level() < LEVEL_3 || self.quorum.is_silent() {
            return false;
        }
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        is_quorum(&[me, other].into(), metrics.membership_config.membership())
            || has_reply_bug(self.settings.bug, ReplyBug::AnyFollowerIsQuorum)
    }

    /// Who was elected, as far as this replica knows, whether a quorum hears it or not.
    pub(crate) fn elected(&self) -> Option<ReplicaId> {
        self.raft.server_metrics().borrow_watched().current_leader
    }

    /// Waits until somebody was elected who fits. A replica that has stopped learns of
    /// nobody.
    pub(crate) async fn until_elected(&self, fits: impl Fn(Option<ReplicaId>) -> bool) {
        let mut metrics = self.raft.server_metrics();
        while !fits(metrics.borrow_and_update().current_leader) {
            if metrics.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// Waits a little, or until another leader is known, but not beyond the deadline.
    pub(crate) async fn pause(&self, deadline: Instant) {
        self.pause_for(PAUSE, deadline).await;
    }

    /// Whom to ask after `asked` has rejected a request: a new hint at once, and otherwise the
    /// known leader after a pause.
    pub(super) async fn next_leader(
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
        let before = self.elected();
        let changed = self.until_elected(|leader| leader != before);
        // Either way it was long enough.
        let _ = timeout_at(deadline.min(Instant::now() + pause), changed).await;
    }

    /// Hands leadership to another member, if this replica leads and there is
    /// one that is up to date; waits until that has happened.
    pub fn hand_over(&self, deadline: Instant) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let (me, Some(to)) = (self.settings.id, self.successor()) else { return };
            log::info!("replica {me}: handing leadership to replica {to}");
            if self.raft.trigger().transfer_leader(to).await.is_err() {
                return;
            }
            let changed = self.until_elected(|leader| leader.is_some_and(|leader| leader != me));
            if timeout_at(deadline, changed).await.is_err() {
                log::warn!("replica {to} did not take leadership over in time");
            }
        })
    }

    /// The voter that has the most of the log, of those that a quorum can call if
    /// there are such, if this replica leads.
    fn successor(&self) -> Option<ReplicaId> {
        let metrics = self.metrics();
        let replication = metrics.replication.as_ref()?;
        let eligible = self.quorum.reachability.eligible(Instant::now());
        let voters = metrics.membership_config.membership().voter_ids();
        let others = voters.filter(|id| *id != self.settings.id);
        others.max_by_key(|id| (eligible.contains(id), replication.get(id).copied().flatten()))
    }
}

/// Gives each writer the results of as many commands as it has.
fn respond(
    writers: Vec<(oneshot::Sender<Vec<Written>>, usize)>,
    mut results: impl Iterator<Item = Written>,
) {
    for (writer, count) in writers {
        let written = Vec::from_iter(results.by_ref().take(count));
        assert_eq!(written.len(), count, "every command has an outcome");
        // A writer that no longer waits has reported an unknown outcome.
        let _ = writer.send(written);
    }
}
