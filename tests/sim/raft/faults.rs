//! What goes wrong, and what operators do meanwhile.

use std::rc::Rc;
use std::time::Duration;

use raft::{Admission, ChangeError, MemberChange, MemberRequest, Replica, ReplicaId};
use rand::RngExt;
use rand::seq::IteratorRandom;
use seeds::pick;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep};

use super::machine::{crash, start, url};
use super::network::Cut;
use super::parameters::Span;
use super::tasks::spawn_local;
use super::world::World;

/// The ids of new members end here.
pub const LAST_ID: ReplicaId = 9;
/// How many members there are at most.
const MAX_MEMBERS: usize = 5;
/// Shorter than most messages take.
const MOMENT: Span = Span(1, 5);
const BETWEEN_PAUSES: Span = Span(300, 1_500);
/// Often longer than an election.
const PAUSE: Span = Span(50, 700);
/// How long an operator waits.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Faults come and go until the time is over.
pub async fn disturb(world: Rc<World>) {
    loop {
        let pause = world.parameters.fault.draw(&mut world.random());
        sleep(pause).await;
        if world.is_over() {
            return;
        }
        let outage = world.parameters.outage.draw(&mut world.random());
        let is_crash = world.random().random_bool(world.parameters.crashes);
        let ids: Vec<ReplicaId> = world.machines.borrow().keys().copied().collect();
        // Leaders are hit more often than by chance.
        let leaders = ids.iter().filter(|id| world.leads(**id));
        let leader = leaders.choose(&mut *world.random()).copied();
        let any = *ids.iter().choose(&mut *world.random()).expect("there is a machine");
        let id = leader.filter(|_| world.random().random_bool(0.3)).unwrap_or(any);
        match is_crash {
            true => {
                spawn_local(crash_for(world.clone(), id, outage));
            }
            false => {
                spawn_local(cut_off(world.clone(), id, outage));
            }
        }
    }
}

/// Suspends one replica at a time, like SIGSTOP: its clock runs on and calls to it queue up.
pub async fn pause_replicas(world: Rc<World>) {
    loop {
        let interval = BETWEEN_PAUSES.draw(&mut world.random());
        sleep(interval).await;
        if world.is_over() {
            return;
        }
        let duration = PAUSE.draw(&mut world.random());
        if let Some((id, machine)) = world.machines.borrow().iter().choose(&mut *world.random())
            && let Some(life) = &machine.life
        {
            world.note(|| format!("{id} pauses for {duration:?}"));
            world.count(|counts| counts.pauses += 1);
            life.pause(duration);
        }
        sleep(duration).await;
    }
}

/// Crashes a replica now or in the middle of one of its next writes.
async fn crash_for(world: Rc<World>, id: ReplicaId, outage: Duration) {
    if world.random().random_bool(0.5) {
        let calls = world.random().random_range(1..16);
        if let Some(machine) = world.machines.borrow().get(&id).filter(|it| it.life.is_some()) {
            machine.files.fail_after(calls, false);
        }
        // Without writes, it crashes all the same.
        sleep(Duration::from_millis(200)).await;
    }
    let is_killed = world.random().random_bool(0.5);
    if is_killed {
        kill(&world, id)
    } else {
        crash(&world, id)
    }
    sleep(outage).await;
    start(&world, id);
}

/// Crashes a replica so that the others see its connections close.
pub fn kill(world: &World, id: ReplicaId) {
    crash(world, id);
    world.network.disconnect(world, |from, _| from == id);
}

/// Crashes replicas in a moment, for a moment.
pub async fn blink(world: Rc<World>, mut blinkers: mpsc::UnboundedReceiver<ReplicaId>) {
    while let Some(id) = blinkers.recv().await {
        let world = world.clone();
        spawn_local(async move {
            let (pause, outage) = {
                let mut random = world.random();
                (MOMENT.draw(&mut random), MOMENT.draw(&mut random))
            };
            sleep(pause).await;
            crash(&world, id);
            sleep(outage).await;
            start(&world, id);
        });
    }
}

/// Cuts one replica, or a group, off from the rest: in one direction or both.
async fn cut_off(world: Rc<World>, id: ReplicaId, outage: Duration) {
    let ids: Vec<ReplicaId> = world.machines.borrow().keys().copied().collect();
    let mut inside = vec![id];
    if world.random().random_bool(0.3) {
        inside.extend(ids.iter().filter(|_| world.random().random_bool(0.4)));
    }
    let (is_out, is_in) = *[(true, true), (true, true), (true, false), (false, true)]
        .iter()
        .choose(&mut *world.random())
        .expect("there are four");
    let calls_only = world.random().random_bool(0.2);
    let of = |from: ReplicaId, to: ReplicaId| Cut { from, to, calls_only };
    let mut cut = Vec::new();
    for one in &inside {
        for other in ids.iter().filter(|other| !inside.contains(other)) {
            cut.extend(is_out.then_some(of(*one, *other)));
            cut.extend(is_in.then_some(of(*other, *one)));
        }
    }
    world.note(|| format!("cut {cut:?}"));
    world.count(|counts| counts.network_cuts += 1);
    world.network.cuts.borrow_mut().extend(cut.iter().copied());
    // As when a proxy fails. A working leader may then look dead.
    if world.random().random_bool(0.3) {
        world.network.disconnect(&world, |from, to| cut.contains(&of(from, to)));
    }
    sleep(outage).await;
    world.note(|| format!("mend {cut:?}"));
    world.network.cuts.borrow_mut().retain(|pair| !cut.contains(pair));
}

/// Members come, go, and hand leadership over until the time is over.
pub async fn change_members(world: Rc<World>) {
    let mut next = world.machines.borrow().len() as ReplicaId + 1;
    loop {
        let pause = world.parameters.change.draw(&mut world.random());
        sleep(pause).await;
        if world.is_over() {
            return;
        }
        let asked = {
            let machines = world.machines.borrow();
            let running = machines.iter().filter(|(_, machine)| machine.replica().is_some());
            running.map(|(id, _)| *id).choose(&mut *world.random())
        };
        let Some(asked) = asked else { continue };
        let members: Vec<ReplicaId> = {
            let machines = world.machines.borrow();
            let replica = machines[&asked].replica().expect("it runs");
            replica.state().members().membership.nodes().map(|(id, _)| *id).collect()
        };
        let kind = world.random().random_range(0..3);
        let learner = world.learners.borrow().iter().copied().find(|id| members.contains(id));
        if kind == 0 && members.len() < MAX_MEMBERS && next <= LAST_ID {
            // It may be started before or after it is added, or not at all yet.
            if world.random().random_bool(0.7) {
                world.add_machine(next, None);
                add(&world, asked, next).await;
            } else {
                add(&world, asked, next).await;
                world.add_machine(next, None);
            }
            next += 1;
        } else if kind == 1 && members.len() > 1 {
            let id = *members.iter().choose(&mut *world.random()).expect("there is one");
            if world.repairs.get() && id <= 3 {
                continue;
            }
            let remove = async move |replica: Replica, deadline| {
                replica.change(MemberChange::Remove { id }, deadline).await.map(drop)
            };
            let is_done = change(&world, asked, format!("remove {id}"), remove).await;
            world.count(|counts| counts.members_removed += u64::from(is_done));
        } else if let Some(id) = learner.filter(|_| world.random().random_bool(0.5)) {
            world.learners.borrow_mut().remove(&id);
            let promote = async move |replica: Replica, deadline| {
                replica.request_change(MemberRequest::Promote { id }, deadline).await
            };
            let is_done = change(&world, asked, format!("promote {id}"), promote).await;
            world.count(|counts| counts.learners_promoted += u64::from(is_done));
        } else if let Some(to) = members.get(world.random().random_range(0..MAX_MEMBERS)).copied() {
            let world = world.clone();
            spawn_local(async move { move_leader(&world, to).await });
        } else {
            hand_over(&world);
        }
    }
}

/// Adds a member in one of the ways that the APIs offer.
async fn add(world: &World, asked: ReplicaId, id: ReplicaId) {
    use Admission::{Automatic, Learner, Voter};
    let admission = *pick(&mut world.random(), &[Automatic, Automatic, Voter, Learner, Learner]);
    world.learners.borrow_mut().extend((admission == Learner).then_some(id));
    let add = async move |replica: Replica, deadline| {
        let peer_url = url(id);
        if admission == Automatic {
            return replica.change(MemberChange::Add { id, peer_url }, deadline).await.map(drop);
        }
        replica.request_change(MemberRequest::Add { id, peer_url, admission }, deadline).await
    };
    let is_done = change(world, asked, format!("add {id} as {admission:?}"), add).await;
    world.count(|counts| {
        counts.members_added += u64::from(is_done);
        counts.learners_added += u64::from(is_done && admission == Learner);
    });
}

/// Asks a replica to change the members. Returns whether that was acknowledged.
async fn change(
    world: &World,
    asked: ReplicaId,
    what: String,
    change: impl AsyncFnOnce(Replica, Instant) -> Result<(), ChangeError> + 'static,
) -> bool {
    let (answer, answered) = oneshot::channel();
    {
        let machines = world.machines.borrow();
        let Some(life) = &machines[&asked].life else { return false };
        let Some(replica) = life.replica.get().cloned() else { return false };
        life.spawn(async move {
            // An operator who is gone changes nothing.
            let _ = answer.send(change(replica, Instant::now() + TIMEOUT).await);
        });
    }
    let answer = answered.await;
    world.note(|| format!("{asked} was asked to {what}: {answer:?}"));
    matches!(answer, Ok(Ok(())))
}

/// Asks the leader to transfer leadership to a voter. Returns whether that has taken over.
pub async fn move_leader(world: &World, to: ReplicaId) -> bool {
    let Some(leader) = world.leader() else { return false };
    world.note(|| format!("{leader} is asked to transfer to {to}"));
    world.count(|counts| counts.requested_transfers += 1);
    let transfer = async move |replica: Replica, _| {
        let is_voter = replica.state().members().membership.voter_ids().any(|id| id == to);
        is_voter && replica.transfer_leadership(to, Instant::now() + TIMEOUT).await
    };
    world.within(leader, transfer).await == Some(true)
}

/// Has the leader hand over.
pub fn hand_over(world: &Rc<World>) {
    let machines = world.machines.borrow();
    for (id, machine) in machines.iter().filter(|(id, _)| world.leads(**id)) {
        let Some(life) = &machine.life else { continue };
        let Some(replica) = life.replica.get().cloned() else { continue };
        world.note(|| format!("{id} is asked to hand over"));
        world.count(|counts| counts.hand_overs += 1);
        life.spawn(async move { replica.hand_over(Instant::now() + TIMEOUT).await });
    }
}
