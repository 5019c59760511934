//! Service returns as soon as a fault ends.
//!
//! This part of the [liveness phase](super::liveness) stops all members outside one quorum, and then
//! gives the quorum one short fault after another. Each may be the last, so after each one, every
//! member must commit and read within [`BOUND`].
//!
//! The bound is etcd's. Its members wait a random time of up to two election timeouts between
//! campaigns. A leader that has lost its quorum steps down, and only the member with the longest log
//! can win, so etcd may need that whole wait after a fault has ended. If the vote is split, or the
//! campaign meets the lease of the previous leader, it needs a second one. That makes four election
//! timeouts, without any time for messages and disks.

use std::rc::Rc;
use std::time::Duration;

use futures::StreamExt;
use futures::future::{join, join_all};
use futures::stream::FuturesUnordered;
use kv::{Command, Key};
use raft::ReplicaId;
use rand::RngExt;
use rand::seq::SliceRandom;
use seeds::{Slowest, pick};
use tokio::time::{Instant, sleep, sleep_until};

use super::clients::submit;
use super::coordination::pause;
use super::focus::Focus;
use super::is_found;
use super::lasting::stop;
use super::limits::Limit;
use super::liveness::{are_voters, has_torn_tail};
use super::machine::{LONGEST_ELECTION, start};
use super::network::Cut;
use super::parameters::Span;
use super::replies::hang_at;
use super::world::World;
use crate::bugs::Bug;

const BOUND_ELECTIONS: u32 = 4;
const BOUND: Duration = LONGEST_ELECTION.saturating_mul(BOUND_ELECTIONS);
const COUNT: usize = 6;
/// Most faults last a little longer than an election timeout. Some outlast what members remember.
const LENGTHS: [Span; 4] = [Span(10, 300), Span(300, 600), Span(300, 600), Span(600, 2_000)];
const BETWEEN: Span = Span(0, 600);
/// A client begins another attempt this often, and does not wait for the earlier ones.
const RETRY: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_millis(800);
/// Each attempt has a client of its own, from this number on.
const CLIENTS: u64 = 10_000;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Stall,
    HungDisk,
    Restart,
    Partition,
    /// Nothing arrives that the member sends.
    Mute,
}

/// Runs the interruptions, if the seed has them. Returns whether it has.
pub async fn interrupt(world: &Rc<World>, voters: &[ReplicaId]) -> bool {
    let is_drawn = match world.parameters.focus {
        Focus::Interruptions(_) => true,
        Focus::Anything => world.parameters.lasting_cut.is_some() && world.random().random(),
        _ => false,
    };
    if !is_drawn || voters.len() < 3 {
        return false;
    }
    // A slow link is a fault until its queue is empty: late heartbeats renew a dead leader's lease.
    let drained_at = world.network.drained_at();
    world.note(|| format!("the links drain for {:?}", drained_at - Instant::now()));
    sleep_until(drained_at).await;
    let mut quorum = voters.to_vec();
    quorum.shuffle(&mut *world.random());
    quorum.split_off(voters.len() / 2 + 1).into_iter().for_each(|id| stop(world, id));
    world.network.parameters.borrow_mut().told = *pick(&mut world.random(), &[0.0, 1.0]);
    match run(world, &quorum).await {
        Ok(()) => {}
        Err(_) if has_torn_tail(world, &quorum) => Limit::TornTail.note(world),
        Err(why) if are_voters(world, voters) => world.fail(format!("{why}, of {quorum:?}")),
        Err(_) => Limit::VotersChanged.note(world),
    }
    true
}

async fn run(world: &Rc<World>, quorum: &[ReplicaId]) -> Result<(), String> {
    use Fault::{HungDisk, Mute, Partition, Restart, Stall};
    time_return(world, quorum).await.map_err(|why| format!("{why} the others have stopped"))?;
    // Faults of one kind, or of one member, add up in what the others remember.
    let kinds = [Stall, Stall, HungDisk, Restart, Partition, Mute];
    let draw = || {
        let random = &mut world.random();
        (*pick(random, &kinds), *pick(random, quorum))
    };
    let usual = draw();
    for _ in 0..COUNT {
        pause(world, BETWEEN).await;
        let is_usual = world.random().random_bool(0.7);
        let (fault, id) = if is_usual { usual } else { draw() };
        let span = *pick(&mut world.random(), &LENGTHS);
        let length = span.draw(&mut world.random());
        world.note(|| format!("interruption: {fault:?} of {id} for {length:?}"));
        world.count(|counts| counts.interruptions += 1);
        // These writes make the logs differ, and may still be in flight when the fault ends.
        let write = async |through: &ReplicaId| {
            pause(world, Span(0, length.as_millis() as u64)).await;
            serves(world, *through).await
        };
        let measure = async {
            inject(world, quorum, (fault, id), length).await;
            time_return(world, quorum).await
        };
        // A stalled member cannot keep a request's deadline.
        let running = quorum.iter().filter(|it| **it != id || !matches!(fault, Stall));
        let (result, _) = join(measure, join_all(running.map(write))).await;
        result.map_err(|why| format!("{why} {fault:?} of {id} for {length:?}"))?;
    }
    Ok(())
}

/// Resolves when the fault ends.
async fn inject(
    world: &Rc<World>,
    quorum: &[ReplicaId],
    (fault, id): (Fault, ReplicaId),
    length: Duration,
) {
    let others = quorum.iter().copied().filter(|other| *other != id);
    let cuts = &world.network.lasting_cuts;
    match fault {
        Fault::Stall => world.machines.borrow()[&id].life.iter().for_each(|it| it.pause(length)),
        Fault::HungDisk => hang_at(world, id, Some(|_| true)),
        Fault::Restart => stop(world, id),
        Fault::Partition => {
            cuts.borrow_mut().extend(others.flat_map(|it| [Cut::all(id, it), Cut::all(it, id)]));
        }
        Fault::Mute => cuts.borrow_mut().extend(others.map(|it| Cut::all(id, it))),
    }
    sleep(length).await;
    cuts.take();
    hang_at(world, id, None);
    start(world, id);
}

/// Records how long it takes from now until each member has served.
async fn time_return(world: &Rc<World>, quorum: &[ReplicaId]) -> Result<(), String> {
    let times = join_all(quorum.iter().map(|id| time_until_serving(world, *id))).await;
    world.note(|| format!("{quorum:?} serve after {times:?}"));
    for (id, time) in quorum.iter().zip(times) {
        let Some(time) = time.filter(|time| *time <= BOUND) else {
            return Err(format!(
                "member {id} does not serve {BOUND_ELECTIONS} election timeouts after"
            ));
        };
        let milliseconds = time.as_millis() as u64;
        world.count(|counts| counts.slowest_return += Slowest { milliseconds, seed: 0 });
    }
    Ok(())
}

/// `None` if no attempt succeeds that begins within the bound.
async fn time_until_serving(world: &Rc<World>, id: ReplicaId) -> Option<Duration> {
    let (began, first) = (Instant::now(), std::cell::OnceCell::new());
    let attempt = async || {
        if serves(world, id).await {
            first.get_or_init(|| began.elapsed());
        }
    };
    let mut attempts = FuturesUnordered::new();
    while first.get().is_none() && began.elapsed() < BOUND {
        attempts.push(attempt());
        let drive = async {
            while attempts.next().await.is_some() {}
            std::future::pending::<()>().await
        };
        let _ = tokio::time::timeout(RETRY, drive).await;
    }
    // The history needs the end of each operation.
    attempts.count().await;
    first.get().copied()
}

/// Whether a member commits and reads.
async fn serves(world: &Rc<World>, id: ReplicaId) -> bool {
    // What is unknown about one key is not searched in the history of the next.
    let number = world.tick();
    let key = Key::try_from(format!("return-{number}").as_str()).expect("a valid key");
    let ask = async |command: Command| {
        submit(world, CLIENTS + number, id, key.clone(), command.into(), TIMEOUT).await.is_some()
    };
    ask(Command::Add(1)).await && ask(Command::Get).await
}

#[test]
fn finds_leaders_that_fall_silent_although_nobody_can_take_over() {
    is_found(Bug::FallsSilentForNobody, Focus::Interruptions(3), &["does not serve"]);
}
