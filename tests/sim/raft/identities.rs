//! Members start with outdated flags, on a neighbour's directory, and all at once from copies.
//! Each script must pass, and must fail with its planted bug.

use std::rc::Rc;
use std::time::Duration;

use kv::{Command, Key};
use raft::{Admission, MemberChange, MemberRequest, ReplicaId};
use rand::RngExt;
use rand::seq::SliceRandom;
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::healing::heal;
use super::machine::{cluster_of, crash, start, take_newest, url};
use super::repairs::{LOSS, copy, wipe};
use super::replies::{LONG, ask, check_with, replica, until};
use super::runner::run_script;
use super::world::World;
use crate::bugs::Bug;

#[test]
fn a_wiped_first_member_returns_to_the_cluster_that_has_grown() {
    let script = async |world: &Rc<World>, [first]: [ReplicaId; 1]| {
        for id in [2, 3] {
            add(world, first, id).await;
            heal(world).await;
        }
        assert!(ask(world, first, Command::Add(1), LONG).await);
        sleep(LONG).await;
        wipe(world, first).await;
    };
    check_with(true, Bug::IgnoresCallers, LOSS, script);
}

#[test]
fn a_member_of_a_new_cluster_does_not_join_the_cluster_that_had_its_url() {
    let script = async |world: &Rc<World>, _: [ReplicaId; 3]| {
        let set_founders = |ids: [ReplicaId; 3]| {
            let founders = ids.map(|id| (id, url(id))).into();
            world.machines.borrow_mut().get_mut(&3).expect("a member").founders = Some(founders);
        };
        set_founders([3, 4, 5]);
        wipe(world, 3).await;
        sleep(3 * LONG).await;
        if cluster_of(world, 3).is_some() {
            world.fail("it has joined another cluster".into());
        }
        set_founders([1, 2, 3]);
        wipe(world, 3).await;
    };
    check_with(true, Bug::TrustsAnyCaller, "another cluster", script);
}

#[test]
fn a_wiped_member_returns_after_all_its_peers_were_replaced() {
    let script = async |world: &Rc<World>, _: [ReplicaId; 3]| {
        for (old, new) in [(2, 4), (3, 5)] {
            add(world, 1, new).await;
            heal(world).await;
            let remove = MemberChange::Remove { id: old };
            replica(world, 1).change(remove, Instant::now() + LONG).await.expect("it is removed");
            sleep(LONG).await;
            crash(world, old);
            world.machines.borrow_mut().get_mut(&old).expect("a member").has_left = true;
        }
        wipe(world, 1).await;
        sleep(2 * LONG).await;
        if !replica(world, 1).takes_part() {
            world.fail("it has not returned".into());
        }
    };
    check_with(true, Bug::IgnoresCallers, "has not returned", script);
}

/// Starts a new machine, and has a member add it.
async fn add(world: &Rc<World>, through: ReplicaId, id: ReplicaId) {
    world.add_machine(id, None);
    let add = MemberChange::Add { id, peer_url: url(id) };
    replica(world, through).change(add, Instant::now() + LONG).await.expect("it is added");
}

#[test]
fn a_new_member_that_is_ready_makes_up_for_the_loss_of_another() {
    let script = async |world: &Rc<World>, [leader, other]: [ReplicaId; 2]| {
        let add = MemberRequest::Add { id: 3, peer_url: url(3), admission: Admission::Voter };
        replica(world, leader)
            .request_change(add, Instant::now() + LONG)
            .await
            .expect("it is added");
        world.add_machine(3, None);
        start(world, 3);
        let is_ready = |it: &raft::Replica| {
            it.state().members().url(3).is_some() && it.why_not_ready().is_none()
        };
        until("it is ready", || world.machines.borrow()[&3].replica().is_some_and(is_ready)).await;
        // Only the leader could still promote it.
        crash(world, leader);
        sleep(LONG).await;
        if !ask(world, other, Command::Add(1), LONG).await {
            world.fail("the cluster has stopped".into());
        }
    };
    check_with(false, Bug::IsReadyBeforeVoting, "has stopped", script);
}

#[test]
fn a_copy_of_a_neighbours_directory_does_not_displace_the_neighbour() {
    let script = async |world: &Rc<World>, [leader, donor, lost]: [ReplicaId; 3]| {
        crash(world, lost);
        let run_as = |other: Option<ReplicaId>| {
            let files = other.map(|other| copy(world, other));
            let mut machines = world.machines.borrow_mut();
            let machine = machines.get_mut(&lost).expect("it is a member");
            machine.runs_as = other;
            machine.newest = files.map(|files| std::mem::replace(&mut machine.files, files));
        };
        run_as(Some(donor));
        start(world, lost);
        sleep(LONG).await;
        assert!(ask(world, leader, Command::Add(1), LONG).await);
        sleep(LONG).await;
        assert_eq!(world.counts().refused, 1, "the copy stops");
        take_newest(world, lost);
        run_as(None);
    };
    check_with(false, Bug::TrustsDirectory, "is refused", script);
}

#[test]
fn a_leader_with_latent_damage_is_not_the_source_of_a_repair() {
    let script = async |world: &Rc<World>, [leader, _, wiped]: [ReplicaId; 3]| {
        world.machines.borrow_mut().get_mut(&leader).expect("a member").has_latent_damage = true;
        wipe(world, wiped).await;
        let takes_part =
            || world.machines.borrow()[&wiped].replica().is_some_and(|it| it.takes_part());
        until("it is admitted", takes_part).await;
        if world.leads(leader) {
            world.fail("a damaged store is copied".into());
        }
    };
    check_with(true, Bug::CopiesUnverifiedStore, "is copied", script);
}

/// Copies the members in turn, each after so many writes, and puts all copies back. The members
/// before `late` start and take a write. Every read must then show that write, or fail.
async fn restore_copies(world: &Rc<World>, members: &[(ReplicaId, u32)], late: usize) {
    let mut copies = Vec::new();
    for &(id, writes) in members {
        for _ in 0..writes {
            let key = Key::try_from("before").expect("a valid key");
            assert!(submit(world, id, id, key, Command::Add(1).into(), LONG).await.is_some());
        }
        copies.push((id, copy(world, id)));
    }
    for (id, files) in copies {
        crash(world, id);
        world.machines.borrow_mut().get_mut(&id).expect("a member").files = files;
    }
    sleep(LONG).await;
    world.restore();
    members[..late].iter().for_each(|(id, _)| start(world, *id));
    sleep(LONG).await;
    let write =
        async || ask(world, members[late - 1].0, Command::Set("after".into()), 3 * LONG).await;
    // A member that is known to be stale waits for all others.
    let is_written = write().await;
    members.iter().for_each(|(id, _)| start(world, *id));
    assert!(is_written || write().await, "the restored cluster takes no write");
    for (id, _) in members.iter().cycle().take(30) {
        ask(world, *id, Command::Get, LONG / 4).await;
        sleep(Duration::from_millis(20)).await;
    }
    world.check_history().unwrap_or_else(|why| world.fail(why));
}

#[test]
fn the_most_complete_copy_serves_nothing_once_the_others_have_gone_on() {
    let script = async |world: &Rc<World>, [leader, a, b]: [ReplicaId; 3]| {
        restore_copies(world, &[(a, 0), (b, 0), (leader, 10)], 2).await;
    };
    check_with(true, Bug::IgnoresForks, "not linearizable", script);
}

#[test]
fn members_agree_after_a_restore_from_copies_of_different_moments() {
    seeds::run_all("raft::identities", 24, |seed| {
        let run = run_restore(seed, false);
        (run.statistics, run.result)
    });
}

/// Runs the seed in `SIM_SEED` and prints all that happens.
#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    run_restore(seed, true).result.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
}

fn run_restore(seed: u64, is_printed: bool) -> super::world::Run {
    run_script(seed, None, is_printed, async |world| {
        world.repairs.set(true);
        let count = if seed.is_multiple_of(3) { 5 } else { 3 };
        let mut ids = world.start_without_faults(count).await.expect("it starts");
        sleep(LONG).await;
        ids.shuffle(&mut *world.random());
        let members =
            Vec::from_iter(ids.iter().map(|id| (*id, world.random().random_range(0..12))));
        let late = world.random().random_range(ids.len() / 2 + 1..=ids.len());
        restore_copies(world, &members, late).await;
        heal(world).await;
    })
}
