//! The read index: the entry that a replica must have applied before it serves a linearizable read
//! (§6.4 of the dissertation).
//!
//! A *round* is one request to the leader on behalf of all waiting reads. Reads that come later
//! need another round, because that response is too old for them. If the leader is near, they wait
//! until the round has ended. If it is distant, that would double their latency, so rounds overlap.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use identity::ReplicaId;
use kv::{LogPosition, RequestError};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use super::peer_calls::unexpected;
use crate::feature_levels::LEVEL_3;
use crate::message::{Call, Lane, NotLeader, Reply};
use crate::planted::{Bug, ReplyBug, ShortcutBug, has_reply_bug, is_planted};
use crate::replica::Replica;
use crate::support::gathering::Gatherer;
use crate::support::recent::Recent;
use crate::transport::reachability::{DISTANT, is_quorum};
use crate::types::{AppendRequest, Vote};
use crate::write::queues::WaitingRead;

/// How long one request for a read index may look for a leader. Reads with time left retry.
const ROUND_TIMEOUT: Duration = Duration::from_millis(500);
/// How many read index requests overlap if the leader is distant. They start evenly spaced.
const MAX_ROUNDS: u32 = 10;

/// Methods for the member that serves the read.
impl Replica {
    /// Gets the position that must be applied before a read that begins now is served.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<LogPosition, RequestError> {
        let mut why = "the timeout was too short".to_owned();
        while Instant::now() < deadline {
            let (read, position) = oneshot::channel();
            self.queues.push_read(read);
            match timeout_at(deadline, position).await {
                Ok(Ok(Ok(position))) => return Ok(position),
                // A read may always be retried, but an immediate retry would fail the same way.
                Ok(Ok(Err(rejection))) => {
                    why = rejection.to_string();
                    self.pause(deadline).await;
                }
                Ok(Err(_)) => return Err(RequestError::Stopped("the replica has stopped".into())),
                Err(_) => {}
            }
        }
        Err(RequestError::Failed(why))
    }

    /// Runs rounds for the reads that wait, until the replica stops.
    pub(crate) async fn ask_for_reads(self, mut reads: mpsc::UnboundedReceiver<WaitingRead>) {
        let (mut gatherer, times) = (Gatherer::default(), Rc::new(Cell::new(Recent::default())));
        let rounds = Arc::new(Semaphore::new(MAX_ROUNDS as usize + 2));
        while let Some(first) = reads.recv().await {
            let Ok(turn) = rounds.clone().acquire_owned().await else { return };
            gatherer.gather(|| false).await;
            let mut waiting = vec![first];
            waiting.extend(std::iter::from_fn(|| reads.try_recv().ok()));
            let count = waiting.len();
            match times.get().shortest().filter(|time| *time >= DISTANT) {
                None => self.run_round(waiting, &times).await,
                Some(time) => {
                    let (replica, times) = (self.clone(), times.clone());
                    let round = tokio::task::spawn_local(async move {
                        replica.run_round(waiting, &times).await;
                        drop(turn);
                    });
                    let _ = timeout(time / MAX_ROUNDS, round).await;
                }
            }
            gatherer.note(count + reads.len());
        }
    }

    /// Asks the leader once, responds to the reads, and records how long a success took.
    async fn run_round(&self, waiting: Vec<WaitingRead>, times: &Cell<Recent>) {
        let began = Instant::now();
        let deadline = began + ROUND_TIMEOUT.max(self.settings.election.max);
        let position = match self.at_leader(deadline, Lane::Read, |_| Call::ReadIndex).await {
            // The leader may have assumed that this replica is still in the leader's term.
            Ok(Reply::ReadIndex(position)) if self.has_left_term(position.term) => {
                Err(RequestError::Failed("the leader changed during the read".into()))
            }
            Ok(Reply::ReadIndex(position)) => {
                let mut recent = times.get();
                recent.push(began.elapsed());
                times.set(recent);
                let applied =
                    self.applied_position().filter(|_| !ShortcutBug::IgnoresForks.is_planted());
                let fits = self.check_history((position.term, position.index), applied);
                fits.map(|()| position).map_err(RequestError::Failed)
            }
            Ok(other) => Err(unexpected(&other)),
            Err(rejection) => Err(rejection),
        };
        for read in waiting {
            // Sending fails harmlessly if the client has gone.
            let _ = read.send(position.clone());
        }
    }
}

/// Methods for the leader.
impl Replica {
    /// Confirms that this replica still leads. Returns the index that must be applied before a read
    /// that began earlier is served.
    pub(crate) async fn confirm_leadership(&self) -> Result<LogPosition, NotLeader> {
        if is_planted(self.settings.bug, Bug::ReadWithoutReadIndex)
            && self.metrics().current_leader == Some(self.settings.id)
            && let Some(position) = self.state.summary().applied.position()
        {
            return Ok(position);
        }
        if self.quorum_distance() >= Some(DISTANT)
            && let Some(position) = Box::pin(self.confirm_with_own_heartbeats()).await
        {
            return Ok(position);
        }
        self.consensus.read_index().await
    }

    /// Confirms leadership with extra heartbeats, sent immediately. openraft would first wait for
    /// the heartbeat that is in flight. A quorum that accepts this leader's vote after the read
    /// began shows that no later leader existed then. `None` leaves the decision to openraft.
    async fn confirm_with_own_heartbeats(&self) -> Option<LogPosition> {
        let position = self.consensus.unconfirmed_read_index().await?;
        if self.quorum.is_silent() {
            return None;
        }
        let me = self.settings.id;
        let vote = Vote::new_committed(position.term, me);
        let others = self.consensus.with_membership(|it| Vec::from_iter(it.voter_ids()));
        let heartbeats = others.into_iter().filter(|id| *id != me).filter_map(|id| {
            let (url, entries) = (self.consensus.url_of(id)?, Vec::new());
            let request = AppendRequest { vote, prev_log_id: None, entries, leader_commit: None };
            let timeout = self.settings.election.min;
            let reply = self.peers.call(id, &url, Lane::Control, Call::Append(request), timeout);
            Some(reply.map(move |reply| (id, reply)))
        });
        let (mut replies, mut accepted) = (FuturesUnordered::from_iter(heartbeats), [me].into());
        while !self.consensus.with_membership(|it| is_quorum(&accepted, it)) {
            match replies.next().await? {
                (id, Ok(Reply::Appended(response)))
                    if response.is_success() || ShortcutBug::CountsAnyReply.is_planted() =>
                {
                    accepted.insert(id);
                }
                _ => {}
            }
        }
        Some(position)
    }

    /// The read index for a member's reads. If the two are a quorum, no heartbeat is needed: this
    /// replica still leads in its term now, and the member checks that it has not voted in a later
    /// one. So no later leader existed when the reads began (§6.4 of the dissertation).
    pub(crate) async fn read_index_for(&self, from: ReplicaId) -> Result<LogPosition, NotLeader> {
        if self.is_quorum_with(from)
            && let Some(position) = self.consensus.unconfirmed_read_index().await
            && self.is_quorum_with(from)
        {
            return Ok(position);
        }
        self.confirm_leadership().await
    }

    fn is_quorum_with(&self, other: ReplicaId) -> bool {
        let me = self.settings.id;
        if other == me || self.state.feature_level() < LEVEL_3 || self.quorum.is_silent() {
            return false;
        }
        self.consensus.with_membership(|membership| is_quorum(&[me, other].into(), membership))
            || has_reply_bug(self.settings.bug, ReplyBug::AnyFollowerIsQuorum)
    }
}
