//! Members that repair themselves. Their stores are corrupted, wiped and rolled back amid all the
//! other faults, one member at a time. Scripts go beyond that, where no majority is intact.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use kv::Command;
use raft::{DistrustReason, ReplicaId};
use rand::RngExt;
use rand::seq::IteratorRandom;
use storage::{Disk, SimulatedDirectory};
use tokio::time::{Instant, sleep};

use super::healing::heal;
use super::machine::{cluster_of, crash, start};
use super::other_disks::is_known_to_be_older;
use super::parameters::Span;
use super::replies::{LONG, ask, check_with, replica, separate, until};
use super::runner::run_script;
use super::tasks::spawn_local;
use super::world::{Run, World};
use crate::bugs::Bug;

const PAUSE: Span = Span(30, 1_300);
/// How a lost write shows: another entry takes its place.
pub const LOSS: &str = "was another one before";
const MOMENT: Duration = Duration::from_millis(5);

/// Gives a member other files, or with `None` corrupts its own, and starts it.
async fn damage(world: &Rc<World>, id: ReplicaId, files: Option<SimulatedDirectory>) {
    crash(world, id);
    world.note(|| format!("{id} is damaged"));
    world.forget_votes(id);
    {
        let mut machines = world.machines.borrow_mut();
        let machine = machines.get_mut(&id).expect("it is a member");
        if files.is_some() {
            machine.volume.record = Default::default();
        }
        machine.volume.is_corrupt = files.is_none();
        machine.files = files.unwrap_or_default();
    }
    sleep(MOMENT).await;
    start(world, id);
}

pub async fn wipe(world: &Rc<World>, id: ReplicaId) {
    damage(world, id, Some(SimulatedDirectory::default())).await;
}

pub fn copy(world: &World, id: ReplicaId) -> SimulatedDirectory {
    SimulatedDirectory::new(world.machines.borrow()[&id].files.files())
}

fn is_whole(world: &World, id: ReplicaId) -> bool {
    let machines = world.machines.borrow();
    let is_whole =
        |it: &raft::Replica| it.takes_part() && it.doubt().is_none() && it.is_published();
    machines[&id].has_left || machines[&id].replica().is_some_and(is_whole)
}

/// Damages the next member once the last has healed, or the same one again.
async fn damage_in_turn(world: Rc<World>) {
    let mut last = None;
    loop {
        let pause = PAUSE.draw(&mut world.random());
        let kind = world.random().random_range(0..7).min(4);
        let any = world.machines.borrow().keys().copied().choose(&mut *world.random());
        let Some(id) = last.filter(|id| !is_whole(&world, *id)).or(any) else { return };
        let (old, count) = (copy(&world, id), world.machines.borrow()[&id].generations.own.count);
        let was_whole = is_whole(&world, id);
        sleep(if kind == 4 { pause / 8 } else { pause }).await;
        // Until a majority has the first entries, there is no cluster to repair from.
        let is_founded = last.is_some() || (1..=3).all(|id| is_whole(&world, id));
        let is_again = last == Some(id) && !is_whole(&world, id);
        if world.is_over()
            || !is_founded
            || !(is_again || is_whole(&world, id))
            || cluster_of(&world, id).is_none()
        {
            continue;
        }
        if kind == 4 && was_whole && !is_again {
            last = Some(id);
            tear(&world, id, &old);
            continue;
        }
        let files = match kind {
            0 => Some(SimulatedDirectory::default()),
            1 => None,
            _ if is_known_to_be_older(&world, id, count + 1) => Some(old),
            _ => continue,
        };
        world.count(|counts| {
            counts.damage_during_repairs += u64::from(is_again);
            *[&mut counts.empty_disks, &mut counts.corrupt_disks, &mut counts.old_copies]
                [kind.min(2)] += 1;
        });
        last = Some(id);
        damage(&world, id, files).await;
    }
}

/// The members with torn tails that wait, if a lost store leaves no intact majority besides them.
fn torn_beside_lost(world: &World) -> Vec<ReplicaId> {
    let machines = world.machines.borrow();
    let doubt = |id: &ReplicaId| Some(machines.get(id)?.replica()?.doubt()?.0);
    let is_lost = |id: &ReplicaId| {
        matches!(doubt(id), Some(DistrustReason::Damaged | DistrustReason::Emptied))
    };
    let lacks_majority = |voters: &BTreeSet<ReplicaId>| {
        voters.iter().any(is_lost)
            && 2 * voters.iter().filter(|id| doubt(id).is_none()).count() <= voters.len()
    };
    let is_stuck = |replica: &raft::Replica| {
        let members = replica.metrics().membership_config;
        matches!(replica.doubt(), Some((DistrustReason::Torn, Some(_))))
            && members.membership().get_joint_config().iter().any(lacks_majority)
    };
    let stuck = machines.iter().filter(|(_, it)| it.replica().is_some_and(is_stuck));
    stuck.map(|(id, _)| *id).collect()
}

/// A power cut may tear one member's tail while another's store is lost. The cluster must then wait
/// for an operator, who restarts the torn member without self-repair, and later with it again.
async fn accept_torn_tails(world: Rc<World>) {
    loop {
        let before = torn_beside_lost(&world);
        sleep(4 * LONG).await;
        for id in torn_beside_lost(&world).into_iter().filter(|id| before.contains(id)) {
            world.note(|| format!("an operator accepts the torn tail of {id}"));
            world.count(|counts| counts.torn_tails_accepted += 1);
            for accepts in [true, false] {
                crash(&world, id);
                world.machines.borrow_mut().get_mut(&id).expect("a member").accepts_torn_tail =
                    accepts;
                world.restart(id);
                sleep(LONG / 4).await;
            }
        }
    }
}

fn run(seed: u64, is_printed: bool) -> Run {
    run_script(seed, None, is_printed, async |world| {
        world.repairs.set(true);
        let damaging = spawn_local(damage_in_turn(world.clone()));
        let operating = spawn_local(accept_torn_tails(world.clone()));
        world.live().await;
        damaging.abort();
        operating.abort();
    })
}

#[test]
fn no_write_is_lost_and_redundancy_returns() {
    let (seeds, seen) = seeds::run_all("raft::repairs", 64, |seed| {
        let run = run(seed, false);
        (run.statistics, run.result)
    });
    for (path, count) in [
        ("corrupt stores", seen.corrupt_disks),
        ("wiped stores", seen.empty_disks),
        ("stores set aside", seen.stores_set_aside),
        ("damage during repairs", seen.damage_during_repairs),
        ("torn tails", seen.torn_tails),
    ] {
        assert!(count >= seeds / 8, "{path}: only {count} in {seeds} seeds");
    }
    assert!(seen.torn_tails_accepted <= 1 + seeds / 100, "an operator is needed too often");
}

#[test]
fn a_copy_from_an_earlier_repair_is_admitted_again() {
    assert_eq!(run(72, false).result.err(), None);
}

#[test]
fn a_repaired_member_gets_the_entries_after_its_snapshot() {
    assert_eq!(run(1322, false).result.err(), None);
}

#[test]
fn a_removal_that_was_overwritten_does_not_block_a_repair() {
    assert_eq!(run(7703, false).result.err(), None);
}

/// Runs the seed in `SIM_SEED` and prints all that happens.
#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    run(seed, true).result.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
}

/// Commits a write on two members only.
async fn write_on(world: &Rc<World>, pair: [ReplicaId; 2], third: ReplicaId) {
    separate(world, &pair, &[third]);
    until("the pair has a leader", || pair.iter().any(|id| world.leads(*id))).await;
    assert!(ask(world, pair[0], Command::Add(1), LONG).await);
}

/// Lets all but one member do what they can, and reads.
async fn read_without(world: &Rc<World>, absent: ReplicaId, others: [ReplicaId; 2]) {
    separate(world, &[absent], &others);
    sleep(2 * LONG).await;
    ask(world, others[0], Command::Get, LONG).await;
}

#[test]
fn a_wiped_member_does_not_elect_one_that_lags() {
    let script = async |world: &Rc<World>, [leader, lagging, wiped]: [ReplicaId; 3]| {
        write_on(world, [leader, wiped], lagging).await;
        separate(world, &[leader], &[lagging, wiped]);
        wipe(world, wiped).await;
        read_without(world, leader, [lagging, wiped]).await;
    };
    check_with(true, Bug::VotesBeforeAdmission, LOSS, script);
}

#[test]
fn a_deposed_leader_cannot_admit_the_member_that_deposed_it() {
    let script = async |world: &Rc<World>, [old, new, wiped]: [ReplicaId; 3]| {
        write_on(world, [new, wiped], old).await;
        separate(world, &[new], &[old, wiped]);
        wipe(world, wiped).await;
        read_without(world, new, [old, wiped]).await;
        ask(world, old, Command::Add(1), LONG).await;
    };
    check_with(true, Bug::CountsOldVote, LOSS, script);
}

#[test]
fn two_damaged_members_do_not_admit_each_other() {
    let script = async |world: &Rc<World>, [old, holder, a, b, c]: [ReplicaId; 5]| {
        separate(world, &[old, c], &[holder, a, b]);
        until("the majority has a leader", || [holder, a, b].iter().any(|id| world.leads(*id)))
            .await;
        assert!(ask(world, holder, Command::Add(1), LONG).await);
        separate(world, &[holder], &[old, a, b, c]);
        for id in [a, b] {
            crash(world, id);
            let mut machines = world.machines.borrow_mut();
            let machine = machines.get_mut(&id).expect("it is a member");
            machine.files = SimulatedDirectory::default();
            world.forget_votes(id);
            world.restart(id);
        }
        sleep(3 * LONG).await;
        ask(world, old, Command::Get, LONG).await;
    };
    check_with(true, Bug::RepairsTwoAtOnce, LOSS, script);
}

#[test]
fn damaged_stores_are_kept_while_no_majority_is_intact() {
    let script = async |world: &Rc<World>, [_, a, b]: [ReplicaId; 3]| {
        let set_corrupt = |is_corrupt| {
            for id in [a, b] {
                crash(world, id);
                world.machines.borrow_mut().get_mut(&id).expect("a member").volume.is_corrupt =
                    is_corrupt;
                world.restart(id);
            }
        };
        set_corrupt(true);
        sleep(3 * LONG).await;
        assert!(replica(world, a).doubt().is_some_and(|(_, why)| why.is_some()));
        // An operator has put the stores right.
        set_corrupt(false);
    };
    check_with(true, Bug::DiscardsLastCopy, "no majority is intact", script);
}

#[test]
fn a_crash_while_a_store_is_set_aside_never_brings_that_store_back() {
    for is_planted in [false, true] {
        let run = run_script(0, None, false, async |world| {
            world.repairs.set(true);
            world.start_without_faults(3).await.expect("it starts");
            sleep(LONG).await;
            world
                .machines
                .borrow_mut()
                .get_mut(&3)
                .expect("a member")
                .volume
                .writes_before_moving = is_planted;
            damage(world, 3, None).await;
            sleep(LONG).await;
            heal(world).await;
        });
        match run.result {
            Ok(()) => assert!(!is_planted && run.statistics.stores_set_aside == 1),
            Err(why) => assert!(is_planted && why.contains("does not finish the plan"), "{why}"),
        }
    }
}

/// Leaves a member an earlier copy, and one sector of the frame that followed it.
fn tear(world: &World, id: ReplicaId, earlier: &SimulatedDirectory) {
    let Some(files) = seeds::volume::torn(earlier) else { return };
    crash(world, id);
    // A start that ends after it has removed the tail.
    assert!(Disk::simulated(&files, 64 << 10).log().was_torn());
    let files = files.kill();
    world.machines.borrow_mut().get_mut(&id).expect("it is a member").files = files;
    world.forget_votes(id);
    world.restart(id);
}

#[test]
fn a_member_with_a_torn_tail_does_not_elect_one_that_lags() {
    let script = async |world: &Rc<World>, [leader, lagging, torn]: [ReplicaId; 3]| {
        let earlier = copy(world, torn);
        write_on(world, [leader, torn], lagging).await;
        separate(world, &[leader], &[lagging, torn]);
        tear(world, torn, &earlier);
        read_without(world, leader, [lagging, torn]).await;
    };
    check_with(true, Bug::TrustsTornTail, LOSS, script);
}

/// Runs a script on three members that must come together again afterwards.
fn passes(script: impl AsyncFn(&Rc<World>) + Sync) {
    let run = |seed| {
        let run = run_script(seed, None, false, async |world| {
            world.repairs.set(true);
            world.start_without_faults(3).await.expect("it starts");
            script(world).await;
            heal(world).await;
        });
        (run.statistics, run.result)
    };
    assert_eq!(seeds::run_many(0..3, run).1, None);
}

#[test]
fn a_cluster_whose_tails_are_all_torn_comes_back() {
    passes(async |world| {
        assert!(ask(world, 1, Command::Add(1), LONG).await);
        sleep(LONG).await;
        let earlier = [1, 2, 3].map(|id| (id, copy(world, id)));
        earlier.iter().for_each(|(id, files)| tear(world, *id, files));
    });
}

#[test]
fn a_torn_tail_beside_a_corrupt_store_waits_for_an_operator() {
    passes(async |world| {
        assert!(ask(world, 1, Command::Add(1), LONG).await);
        sleep(LONG).await;
        tear(world, 2, &copy(world, 2));
        damage(world, 3, None).await;
        sleep(2 * LONG).await;
        assert_eq!(torn_beside_lost(world), [2]);
        let operating = spawn_local(accept_torn_tails(world.clone()));
        heal(world).await;
        operating.abort();
        assert_eq!(world.counts().torn_tails_accepted, 1);
    });
}

#[test]
fn an_old_copy_is_set_aside_and_states_agree_afterwards() {
    passes(async |world| {
        let old = copy(world, 3);
        for _ in 0..3 {
            assert!(ask(world, 1, Command::Add(1), LONG).await);
            sleep(LONG).await;
        }
        damage(world, 3, Some(old)).await;
        sleep(LONG).await;
        heal(world).await;
        assert_eq!(world.counts().stores_set_aside, 1);
        let index = replica(world, 1)
            .start_comparison(Instant::now() + LONG)
            .await
            .expect("it is committed");
        let agrees =
            |id| replica(world, id).comparison() == Some((index, raft::Comparison::Agrees));
        until("all agree", || (1..=3).all(agrees)).await;
    });
}
