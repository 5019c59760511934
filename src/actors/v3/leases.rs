//! The actor around the pure [`Lessor`].

use std::time::Duration;

use actix::{Actor, Addr, Context, Handler, Message, MessageResult};
use etcd_proto::Error;
use futures::future::join_all;
use mvcc::{Command, CountDown, Lease, Lessor};
use tokio::time::{Instant, sleep};

use crate::raft::{Clock, Replica, ReplicaId};

/// How long clients have to renew after an outage. etcd's Go client retries every 500 ms.
const GRACE: Duration = Duration::from_secs(2);
/// The pause after a round with nothing to do. New leases do not wake the task.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);

/// A handle on the lessor, for any thread.
#[derive(Clone)]
pub(crate) struct Leases(Addr<LessorActor>);

impl Leases {
    pub(super) fn start() -> Self {
        Leases(LessorActor { lessor: Lessor::new(GRACE, None), clock: Clock::default() }.start())
    }

    pub(super) fn change(&self, leases: Vec<(i64, Option<Lease>)>) {
        self.0.do_send(Update::Change(leases));
    }

    pub(super) fn reset(&self, leases: Vec<Lease>) {
        self.0.do_send(Update::Reset(leases));
    }

    /// The time that a stored lease has left, as this replica counts it.
    pub async fn remaining(&self, lease: Lease) -> Result<Duration, Error> {
        self.0.send(Remaining(lease)).await.map_err(|_| Error::Stopped)
    }

    /// Proposes expiries and checkpoints whenever this replica leads. Clients cannot renew during
    /// a restore, so its leases only start to count once it ends.
    pub async fn expire(self, replica: Replica, id: ReplicaId) {
        let (mut has_failed, mut was_restoring) = (false, false);
        loop {
            let is_restoring = replica.state().restore_mark().unfinished().is_some();
            if std::mem::replace(&mut was_restoring, is_restoring) && !is_restoring {
                self.0.do_send(Update::Restart);
            }
            let leads = !has_failed && !is_restoring && replica.leader() == Some(id);
            let Ok(due) = self.0.send(Round { leads }).await else { return };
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
