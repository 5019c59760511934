//! A member starts from an older copy of its disk while most others are down or cut off.

use std::rc::Rc;

use kv::Command;
use raft::{Admission, MemberRequest, ReplicaId};
use storage::SimulatedDirectory;
use tokio::time::{Instant, sleep};

use super::healing::heal;
use super::machine::{cluster_of, crash, start, take_newest, url};
use super::network::Cut;
use super::repairs::copy;
use super::replies::{LONG, ask, check_with, replica, separate, until};
use super::runner::run_script;
use super::world::World;
use crate::bugs::Bug;

/// The ID of a learner that is added to three founders.
const LEARNER: ReplicaId = 4;
const COPY_TAKES_PART: &str = "an older copy takes part";

#[test]
fn a_voter_refuses_an_older_copy_of_a_member_that_has_only_answered_it() {
    let script = async |world: &Rc<World>, members: [ReplicaId; 3]| {
        expect_refusal_by(world, members, members[2]).await;
    };
    check_with(false, Bug::OldCopyIsLetIn, COPY_TAKES_PART, script);
}

#[test]
fn a_learner_that_has_no_quorum_yet_refuses_an_older_copy() {
    let script = async |world: &Rc<World>, members: [ReplicaId; 3]| {
        add_learner(world, members[0]).await;
        start_learner(world);
        sleep(LONG).await;
        expect_refusal_by(world, members, LEARNER).await;
    };
    check_with(false, Bug::OldCopyIsLetIn, COPY_TAKES_PART, script);
}

/// The learner cannot know which of two stores with the same count is the newer one.
#[test]
fn a_member_is_repaired_if_a_new_learner_has_recorded_an_older_copy_of_it() {
    for seed in 0..3 {
        let run = run_script(seed, None, false, async |world| {
            world.repairs.set(true);
            mislead_new_learner(world).await;
            heal(world).await;
        });
        assert_eq!((run.result, run.statistics.stores_set_aside), (Ok(()), 1), "seed {seed}");
    }
}

#[test]
fn without_self_repair_the_checker_names_that_limit() {
    let run = run_script(0, None, false, mislead_new_learner);
    assert_eq!((run.result, run.statistics.limit_ambiguous_copy), (Ok(()), 1));
}

/// Lets a new learner record a copy of a member, and then starts that member on its newest store.
async fn mislead_new_learner(world: &Rc<World>) {
    let mut members = world.start_without_faults(3).await.expect("it starts");
    sleep(LONG).await;
    members.sort_by_key(|id| !world.leads(*id));
    let [leader, other, copied] = members.try_into().expect("all are members");
    add_learner(world, leader).await;
    assert!(ask(world, copied, Command::Add(1), LONG).await);
    sleep(LONG).await;
    crash(world, copied);
    let files = copy(world, copied);
    // Without a write after this start, the copy will come to the same count with another tag.
    start(world, copied);
    sleep(LONG).await;
    crash(world, copied);

    start_learner(world);
    until("the learner has joined", || cluster_of(world, LEARNER).is_some()).await;
    separate(world, &[leader, other], &[copied, LEARNER]);
    start_from_copy(world, copied, files);
    sleep(2 * LONG).await;
    assert!(!takes_part(world, copied) && !takes_part(world, LEARNER));

    take_newest(world, copied);
    world.network.cuts.borrow_mut().clear();
    start(world, copied);
    sleep(2 * LONG).await;
}

/// Lets `witness` hear of a member's newest generation only in an answer. Then starts an older copy
/// of that member. The last of the members has missed the writes, and could give the copy a quorum.
async fn expect_refusal_by(world: &Rc<World>, members: [ReplicaId; 3], witness: ReplicaId) {
    let [leader, copied, absent] = members;
    [absent, witness].into_iter().for_each(|id| crash(world, id));
    let files = copy(world, copied);
    for _ in 0..3 {
        assert!(ask(world, leader, Command::Add(1), LONG).await);
        sleep(LONG).await;
    }
    [leader, copied].into_iter().for_each(|id| crash(world, id));
    world.network.cuts.borrow_mut().insert(Cut::calls(copied, witness));
    [copied, witness].into_iter().for_each(|id| start(world, id));
    sleep(LONG).await;
    assert_eq!(takes_part(world, witness), witness != LEARNER);

    start_from_copy(world, copied, files);
    world.network.cuts.borrow_mut().clear();
    start(world, absent);
    until("the copy is judged", || takes_part(world, copied) || world.counts().refused > 0).await;
    if takes_part(world, copied) {
        world.fail(COPY_TAKES_PART.into());
    }
    take_newest(world, copied);
}

/// Adds a learner to the members, without starting it.
async fn add_learner(world: &World, leader: ReplicaId) {
    let (id, peer_url, admission) = (LEARNER, url(LEARNER), Admission::Learner);
    world.learners.borrow_mut().insert(id);
    let add = MemberRequest::Add { id, peer_url, admission };
    replica(world, leader).request_change(add, Instant::now() + LONG).await.expect("it is added");
}

fn start_learner(world: &Rc<World>) {
    world.add_machine(LEARNER, None);
}

/// Restarts a member with other files, and keeps its own for [`take_newest`].
fn start_from_copy(world: &Rc<World>, id: ReplicaId, files: SimulatedDirectory) {
    crash(world, id);
    {
        let mut machines = world.machines.borrow_mut();
        let machine = machines.get_mut(&id).expect("it is a member");
        machine.newest = Some(std::mem::replace(&mut machine.files, files));
    }
    start(world, id);
}

fn takes_part(world: &World, id: ReplicaId) -> bool {
    world.machines.borrow()[&id].replica().is_some_and(|it| it.takes_part())
}
