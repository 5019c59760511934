//! The actor around the pure [`Lessor`].

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Message, MessageResult};
use etcd_proto::{AlarmType, Error};
use futures::future::{join, join_all};
use mvcc::{Command, CountDown, Lease, Lessor};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use crate::raft::{Clock, Replica, ReplicaId};

/// How long clients have to reconnect after an election. etcd's Go client retries every 500 ms.
const GRACE: Duration = Duration::from_secs(2);
/// The pause after a round with nothing to do. New leases do not wake the task.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// How many renewals a member has in flight. Other requests do not count.
const MAX_RENEWALS: usize = 16_384;

/// A handle on the lessor, for any thread.
#[derive(Clone)]
pub(crate) struct Leases {
    actor: Addr<LessorActor>,
    renewals: Arc<Semaphore>,
    /// Held for a turn of the consensus loop by each batch of renewals that starts.
    starting: Arc<Semaphore>,
}

impl Leases {
    pub(super) fn start() -> Self {
        let actor = LessorActor { lessor: Lessor::new(GRACE, None), clock: Clock::default() };
        let [renewals, starting] = [MAX_RENEWALS, 1].map(|it| Arc::new(Semaphore::new(it)));
        Leases { actor: actor.start(), renewals, starting }
    }

    /// Waits until this many renewals may be in flight.
    pub(super) async fn admit(&self, count: usize) -> OwnedSemaphorePermit {
        assert!(count <= MAX_RENEWALS);
        self.renewals.clone().acquire_many_owned(count as u32).await.expect("nobody closes it")
    }

    /// Lets one batch of renewals start per turn of the consensus loop, so that Raft's heartbeats
    /// do not wait behind thousands of them.
    pub(super) async fn pace(&self) {
        let _turn = self.starting.acquire().await;
        tokio::task::yield_now().await;
    }

    pub(super) fn change(&self, leases: Vec<(i64, Option<Lease>)>) {
        self.actor.do_send(Update::Change(leases));
    }

    pub(super) fn reset(&self, leases: Vec<Lease>) {
        self.actor.do_send(Update::Reset(leases));
    }

    /// The time that a stored lease has left, as this replica counts it.
    pub async fn remaining(&self, lease: Lease) -> Result<Duration, Error> {
        self.actor.send(Remaining(lease)).await.map_err(|_| Error::Stopped)
    }

    /// Counts leases down and expires them.
    pub async fn expire(self, replica: Replica, id: ReplicaId) {
        join(self.confirm_quorum(&replica), self.propose_expiries(&replica, id)).await;
    }

    /// Lets the lessor's time pass while this replica has a quorum.
    async fn confirm_quorum(&self, replica: &Replica) {
        // A healthy replica hears from a quorum within every election timeout.
        let max_gap = replica.election_timeout() + 2 * IDLE_INTERVAL;
        self.actor.do_send(Update::SkipOutages(max_gap));
        while self.actor.connected() {
            if let Some(ago) = replica.since_quorum() {
                self.actor.do_send(Update::Quorum(Instant::now(), ago));
            }
            sleep(IDLE_INTERVAL).await;
        }
    }

    /// Proposes expiries and checkpoints whenever this replica leads. Clients cannot renew during
    /// a restore, so its leases only start to count once it ends.
    async fn propose_expiries(&self, replica: &Replica, id: ReplicaId) {
        let (mut has_failed, mut was_restoring) = (false, false);
        loop {
            let is_restoring = replica.state().restore_mark().unfinished().is_some();
            if std::mem::replace(&mut was_restoring, is_restoring) && !is_restoring {
                self.actor.do_send(Update::Restart);
            }
            // As in etcd, nothing is deleted from data that may be corrupt.
            let is_corrupt = replica.state().pin_v3().alarms().has(AlarmType::Corrupt);
            let leads = !has_failed && !is_restoring && !is_corrupt && replica.leader() == Some(id);
            let Ok(due) = self.actor.send(Round { leads }).await else { return };
            let pause = if due.is_empty() { IDLE_INTERVAL } else { Lessor::ROUND_INTERVAL };
            let deadline = Instant::now() + ROUND_TIMEOUT;
            let propose = async |due| replica.execute_v3(&Command::CountDown(due), deadline).await;
            has_failed = join_all(due.into_iter().map(propose)).await.iter().any(Result::is_err);
            sleep(pause).await;
        }
    }
}

struct LessorActor {
    lessor: Lessor,
    clock: Clock,
}

impl Actor for LessorActor {
    type Context = Context<Self>;
}

#[derive(Message)]
#[rtype(result = "()")]
enum Update {
    Change(Vec<(i64, Option<Lease>)>),
    Reset(Vec<Lease>),
    Restart,
    SkipOutages(Duration),
    /// At that instant, the replica had last had a quorum this long ago.
    Quorum(Instant, Duration),
}

impl Handler<Update> for LessorActor {
    type Result = ();

    fn handle(&mut self, update: Update, _: &mut Context<Self>) {
        let now = self.clock.now();
        match update {
            Update::Change(leases) => {
                leases.into_iter().for_each(|(id, lease)| self.lessor.set(id, lease, now));
            }
            Update::Reset(leases) => self.lessor.reset(&leases, now),
            Update::Restart => self.lessor.restart(now),
            Update::SkipOutages(max_gap) => {
                self.lessor = std::mem::take(&mut self.lessor).skipping_outages(max_gap);
                // Leases that were loaded meanwhile have deadlines on the previous clock.
                self.lessor.restart(now);
            }
            Update::Quorum(at, ago) => self.lessor.confirm_quorum(ago + at.elapsed(), now),
        }
    }
}

#[derive(Message)]
#[rtype(result = "Duration")]
struct Remaining(Lease);

impl Handler<Remaining> for LessorActor {
    type Result = MessageResult<Remaining>;

    fn handle(&mut self, Remaining(lease): Remaining, _: &mut Context<Self>) -> Self::Result {
        MessageResult(self.lessor.remaining(&lease, self.clock.now()))
    }
}

#[derive(Message)]
#[rtype(result = "Vec<CountDown>")]
struct Round {
    leads: bool,
}

impl Handler<Round> for LessorActor {
    type Result = Vec<CountDown>;

    fn handle(&mut self, Round { leads }: Round, _: &mut Context<Self>) -> Self::Result {
        self.lessor.round(leads, self.clock.now())
    }
}
