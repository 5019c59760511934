//! Tracks a learner's lag, so that it can report what is lost if the cluster is recovered from it.
//!
//! The leader's view of the lag disappears with the leader's region. So a learner keeps making
//! linearizable reads: once one has succeeded, the learner has every write that was acknowledged
//! before that read began.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use acceptor_store::CompleteUntil;
use os::lock;
use raft::Replica;
use service::node::context::Context;
use storage::Disk;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};

const READ_INTERVAL: Duration = Duration::from_secs(1);
/// A read may wait this long for its entries, so that a learner that lags still advances.
const READ_TIMEOUT: Duration = Duration::from_secs(3600);
/// A read is abandoned after this long without a leader. On a busy link, heartbeats may be late.
const MAX_SILENCE: Duration = Duration::from_secs(10);
/// How often the learner saves the time up to which it has all writes, while writes arrive.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);
/// How often the learner saves that time while the cluster has no writes.
const IDLE_SAVE_INTERVAL: Duration = Duration::from_secs(600);

/// How far a learner lags: it has every write that was acknowledged more than this long ago. It is
/// zero on a voter, and `None` while it is unknown.
pub fn lag(context: &Context, is_learner: bool) -> Option<Duration> {
    match is_learner {
        true => lock(&context.complete_until).map(|time| time.elapsed().unwrap_or_default()),
        false => Some(Duration::ZERO),
    }
}

/// While the replica is a learner, tracks and saves the time up to which it has all writes.
pub async fn track_learner(context: Arc<Context>, replica: Replica, id: u64, disk: Disk) {
    let is_learner = || replica.state().members().is_learner(id) && replica.doubt().is_none();
    let applied = || replica.state().summary().applied.index();
    let (mut saved, mut saved_index) = (CompleteUntil::read(&disk).map(|it| it.0), applied());
    *lock(&context.complete_until) = saved.filter(|_| is_learner());
    let read = async {
        loop {
            let began = SystemTime::now();
            if is_learner() && catches_up(&replica).await {
                *lock(&context.complete_until) = Some(began);
            }
            sleep(READ_INTERVAL).await;
        }
    };
    let save = async {
        loop {
            let time = lock(&context.complete_until).filter(|_| is_learner());
            *lock(&context.complete_until) = time;
            let interval =
                if applied() == saved_index { IDLE_SAVE_INTERVAL } else { SAVE_INTERVAL };
            let is_due = time.zip(saved).is_none_or(|(time, saved)| {
                !(saved..saved + interval).contains(&time)
                    || lag(&context, true) > Some(3 * READ_INTERVAL)
            });
            if time != saved && is_due && !disk.is_full() {
                let (disk, index) = (disk.clone(), applied());
                let write = move || CompleteUntil::write(&disk, time.map(CompleteUntil));
                // Ignore a failure: the store keeps an earlier time, which is still a valid bound.
                if let Ok(Ok(())) = spawn_blocking(write).await {
                    (saved, saved_index) = (time, index);
                }
            }
            sleep(READ_INTERVAL).await;
        }
    };
    futures::join!(read, save);
}

/// Whether a linearizable read succeeds. The read is abandoned if there is no leader to ask.
async fn catches_up(replica: &Replica) -> bool {
    let leader_is_gone = async {
        let mut heard_at = Instant::now();
        while heard_at.elapsed() < MAX_SILENCE {
            sleep(READ_INTERVAL).await;
            if replica.hears_leader() {
                heard_at = Instant::now();
            }
        }
    };
    replica.hears_leader()
        && tokio::select! {
            () = leader_is_gone => false,
            result = replica.catch_up(Instant::now() + READ_TIMEOUT) => result.is_ok(),
        }
}
