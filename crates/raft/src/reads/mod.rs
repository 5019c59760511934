//! The read index: the entry that a replica must have applied before it serves a linearizable read
//! (§6.4 of the dissertation).
//!
//! A *round* is one request to the leader on behalf of all waiting reads. Reads that come later
//! need another round, because that response is too old for them. If the leader is near, they wait
//! until the round has ended. If it is distant, that would double their latency, so rounds overlap.
//!
//! Start at `catch_up`, which a client's read calls. It queues the read for `ask_for_reads`, a
//! background task. `leader.rs` has the leader's side.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

mod leader;
pub mod progress;
mod quorum_loss;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use identity::is_planted;
use kv::{LogPosition, RequestError};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use crate::capacity::Capacity;
use crate::core::Core;
use crate::core::leader_calls::unexpected;
use crate::message::{Call, Lane, Reply};
use crate::replication::Follower;
use crate::support::gathering::Gatherer;
use crate::support::recent::Recent;
use crate::transport::reachability::DISTANT;
use crate::transport::thrifty::Thrifty;
use crate::trust::Trust;

/// How long one request for a read index may look for a leader. Reads with time left retry.
const ROUND_TIMEOUT: Duration = Duration::from_millis(500);
/// How many read index requests overlap if the leader is distant. They start evenly spaced.
const MAX_ROUNDS: u32 = 10;

/// The channel on which a read waits for its read index.
pub type WaitingRead = oneshot::Sender<Result<LogPosition, RequestError>>;

/// Makes reads linearizable. This file is the side of the member that serves them.
pub struct Reads {
    core: Arc<Core>,
    capacity: Arc<Capacity>,
    trust: Arc<Trust>,
    follower: Arc<Follower>,
    thrifty: Arc<Thrifty>,
    queue: mpsc::UnboundedSender<WaitingRead>,
}

impl Reads {
    /// Also returns the queue for [`Reads::ask_for_reads`].
    pub(crate) fn new(
        core: Arc<Core>,
        capacity: Arc<Capacity>,
        trust: Arc<Trust>,
        follower: Arc<Follower>,
        thrifty: Arc<Thrifty>,
    ) -> (Self, mpsc::UnboundedReceiver<WaitingRead>) {
        let (queue, receiver) = mpsc::unbounded_channel();
        (Reads { core, capacity, trust, follower, thrifty, queue }, receiver)
    }

    /// Gets the position that must be applied before a read that begins now is served.
    pub(crate) async fn read_index(&self, deadline: Instant) -> Result<LogPosition, RequestError> {
        let mut why = "the timeout was too short".to_owned();
        while Instant::now() < deadline {
            let (read, position) = oneshot::channel();
            // Once the replica has stopped, this closes the read's channel.
            let _ = self.queue.send(read);
            match timeout_at(deadline, position).await {
                Ok(Ok(Ok(position))) => return Ok(position),
                // A read may always be retried, but an immediate retry would fail the same way.
                Ok(Ok(Err(rejection))) => {
                    why = rejection.to_string();
                    self.core.pause(deadline).await;
                }
                Ok(Err(_)) => return Err(RequestError::Stopped("the replica has stopped".into())),
                Err(_) => {}
            }
        }
        Err(RequestError::Failed(why))
    }

    /// Runs rounds for the reads that wait, until the replica stops.
    pub(crate) async fn ask_for_reads(
        self: Arc<Self>,
        mut queue: mpsc::UnboundedReceiver<WaitingRead>,
    ) {
        let (mut gatherer, times) = (Gatherer::default(), Rc::new(Cell::new(Recent::default())));
        let rounds = Arc::new(Semaphore::new(MAX_ROUNDS as usize + 2));
        while let Some(first) = queue.recv().await {
            let Ok(turn) = rounds.clone().acquire_owned().await else { return };
            // Let other ready tasks queue their reads too. `|| false` says that a round is never
            // full.
            gatherer.gather(|| false).await;
            let mut waiting = vec![first];
            waiting.extend(std::iter::from_fn(|| queue.try_recv().ok()));
            let count = waiting.len();
            // `times` has the latencies of recent rounds. With a distant leader, start the next
            // round after a fraction of that latency.
            match times.get().shortest().filter(|time| *time >= DISTANT) {
                None => self.run_round(waiting, &times).await,
                Some(time) => {
                    let (reads, times) = (self.clone(), times.clone());
                    let round = tokio::task::spawn_local(async move {
                        reads.run_round(waiting, &times).await;
                        drop(turn);
                    });
                    let _ = timeout(time / MAX_ROUNDS, round).await;
                }
            }
            gatherer.note(count + queue.len());
        }
    }

    /// Asks the leader once, responds to the reads, and records how long a success took.
    async fn run_round(&self, waiting: Vec<WaitingRead>, times: &Cell<Recent>) {
        let began = Instant::now();
        let deadline = began + ROUND_TIMEOUT.max(self.core.settings.election.max);
        let serve = async |_| self.answer_read_index(self.core.id).await;
        let position =
            match self.core.at_leader(deadline, Lane::Read, |_| Call::ReadIndex, serve).await {
                // The leader may have assumed that this replica is still in the leader's term.
                Ok(Reply::ReadIndex(position)) if self.core.has_left_term(position.term) => {
                    Err(RequestError::Failed("the leader changed during the read".into()))
                }
                Ok(Reply::ReadIndex(position)) => {
                    let mut recent = times.get();
                    recent.push(began.elapsed());
                    times.set(recent);
                    // Reject a read index that contradicts this replica's last applied entry.
                    let applied =
                        self.core.applied_position().filter(|_| !is_planted!(IgnoresForks));
                    let fits = self.trust.check_history((position.term, position.index), applied);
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

    /// Waits until this replica has applied every write that completed before the call.
    pub(crate) fn catch_up(
        &self,
        deadline: Instant,
    ) -> LocalBoxFuture<'_, Result<(), RequestError>> {
        Box::pin(async move {
            self.core.wait_until_confirmed(deadline).await?;
            let position = self.read_index(deadline).await?;
            let applied = self
                .capacity
                .unless_left_behind(position.index, self.follower.apply_read_index(position));
            timeout_at(deadline, applied).await.map_err(|_| {
                let behind = self.core.state.summary().applied.index().unwrap_or(0);
                RequestError::Failed(format!(
                    "this replica is behind: it has applied entry {behind} and needs {}; use \
                     another one",
                    position.index
                ))
            })??;
            self.core.participation.set_caught_up(true);
            Ok(())
        })
    }
}
