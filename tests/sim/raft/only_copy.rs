//! Nothing automatic destroys the only copy of an acknowledged write or delete.
//!
//! Some members start on old disks, while the others keep running, restart or are away. The
//! cluster resumes, serves and repairs as it sees fit. An operator then puts the right disks back,
//! together or in turn, and the cluster repairs again. In the end, the operator must be able to
//! recover every acknowledged change from a store that is in use or was set aside.

use std::collections::BTreeMap;
use std::rc::Rc;

use identity::{ClusterId, Nonce};
use kv::{Command, Key};
use raft::{ReplicaId, Store};
use rand::RngExt;
use rand::seq::SliceRandom;
use seeds::pick;
use seeds::volume::Volume;
use storage::{Disk, SimulatedDirectory};
use tokio::time::sleep;

use super::clients::submit;
use super::limits::Limit;
use super::machine::{crash, start};
use super::repairs::copy;
use super::replies::{LONG, separate, until};
use super::runner::run_script;
use super::world::{Run, World};
use crate::bugs::Bug;

const DESTROYED: &str = "no store has the acknowledged changes";

/// The content of a data directory.
struct Directory {
    files: SimulatedDirectory,
    volume: Volume,
    set_aside: BTreeMap<String, SimulatedDirectory>,
}

impl Directory {
    fn copy_of(world: &World, id: ReplicaId) -> Directory {
        let volume = world.machines.borrow()[&id].volume.clone();
        Directory { files: copy(world, id), volume, set_aside: BTreeMap::new() }
    }

    /// Stops a member, and exchanges its directory for this one.
    fn swap(&mut self, world: &World, id: ReplicaId) {
        crash(world, id);
        world.note(|| format!("{id} gets its other directory"));
        let mut machines = world.machines.borrow_mut();
        let machine = machines.get_mut(&id).expect("it is a member");
        std::mem::swap(&mut self.files, &mut machine.files);
        std::mem::swap(&mut self.volume, &mut machine.volume);
        std::mem::swap(&mut self.set_aside, &mut machine.set_aside);
    }
}

/// Runs a command, and returns whether its key exists afterwards.
async fn send(world: &Rc<World>, id: ReplicaId, key: &str, command: Command) -> Option<bool> {
    let key = Key::try_from(key).expect("a valid key");
    let record = submit(world, id, id, key, command.into(), LONG).await;
    // Members on old disks are not linearizable.
    world.restore();
    record.map(|it| it.is_live())
}

/// Gives the cluster time, and writes to it if it serves.
async fn carry_on(world: &Rc<World>) {
    sleep(LONG).await;
    let writes = *pick(&mut world.random(), &[1, world.parameters.snapshot_entries + 20]);
    for _ in 0..writes {
        let Some(leader) = world.leader() else { return };
        if send(world, leader, "other", Command::Add(1)).await.is_none() {
            return;
        }
    }
}

/// Has a majority acknowledge a write and a delete. The last members are the most likely to lag.
async fn change_keys(world: &Rc<World>, mut ids: Vec<ReplicaId>) {
    if world.random().random_bool(0.3) {
        ids.shuffle(&mut *world.random());
    }
    let count = *pick(&mut world.random(), &[ids.len() / 2 + 1, ids.len() - 1, ids.len()]);
    let (current, lagging) = ids.split_at(count);
    separate(world, lagging, current);
    until("the majority has a leader", || current.iter().any(|id| world.leads(*id))).await;
    assert_eq!(send(world, current[0], "written", Command::Add(1)).await, Some(true));
    assert_eq!(send(world, current[0], "deleted", Command::Delete).await, Some(false));
}

async fn mix_up_disks(world: &Rc<World>) {
    world.repairs.set(true);
    let count = *pick(&mut world.random(), &[3, 3, 5]);
    let mut ids = world.start_without_faults(count).await.expect("it starts");
    assert_eq!(send(world, 1, "deleted", Command::Add(1)).await, Some(true));
    sleep(LONG).await;
    ids.shuffle(&mut *world.random());
    let (mistaken, others) = ids.split_at(world.random().random_range(1..ids.len()));
    let mut spare = Vec::from_iter(mistaken.iter().map(|id| (*id, Directory::copy_of(world, *id))));
    carry_on(world).await;
    carry_on(world).await;
    change_keys(world, ids.clone()).await;

    spare.iter_mut().for_each(|(id, directory)| directory.swap(world, *id));
    let (do_others_stop, are_others_late) =
        *pick(&mut world.random(), &[(false, false), (true, false), (true, false), (true, true)]);
    others.iter().filter(|_| do_others_stop).for_each(|id| crash(world, *id));
    world.network.cuts.take();
    if are_others_late {
        mistaken.iter().for_each(|id| start(world, *id));
        carry_on(world).await;
    }
    let is_undetected = are_others_late && world.leader().is_some();
    ids.iter().for_each(|id| start(world, *id));
    carry_on(world).await;

    let at_once = *pick(&mut world.random(), &[1, spare.len()]);
    for group in spare.chunks_mut(at_once) {
        group.iter_mut().for_each(|(id, directory)| directory.swap(world, *id));
        let restarts_all = world.random().random_bool(0.5);
        ids.iter().filter(|_| restarts_all).for_each(|id| crash(world, *id));
        ids.iter().for_each(|id| start(world, *id));
        carry_on(world).await;
    }
    check_stores(world, &ids, is_undetected).await;
}

async fn check_stores(world: &Rc<World>, ids: &[ReplicaId], is_undetected: bool) {
    // No restart may be pending, and no store may hear of another.
    separate(world, ids, ids);
    sleep(LONG / 4).await;
    ids.iter().for_each(|id| crash(world, *id));
    let mut stores = Vec::new();
    for (id, machine) in world.machines.borrow_mut().iter_mut() {
        stores.extend(std::mem::take(&mut machine.set_aside).into_values().map(|it| (*id, it)));
        stores.push((*id, std::mem::take(&mut machine.files)));
    }
    let set_aside: u64 = world.machines.borrow().values().map(|it| it.volume.store_id).sum();
    let are_all_kept = stores.len() == ids.len() + set_aside as usize;
    for (id, files) in stores {
        if recovers_changes(world, id, files).await {
            return;
        }
    }
    match is_undetected && are_all_kept {
        true => Limit::UndetectedCopy.note(world),
        false => world.fail(DESTROYED.into()),
    }
}

/// Starts a new cluster from one store, as after a lost quorum, and reads the keys.
async fn recovers_changes(world: &Rc<World>, id: ReplicaId, files: SimulatedDirectory) -> bool {
    let disk = Disk::simulated(&files, world.segment_bytes.get());
    let mut store = Store::open(disk, Nonce(world.tick())).expect("it can be read");
    let cluster = ClusterId::new(world.tick()).expect("it is not 0");
    let index_floor = store.highest_index().expect("it can be read") + kv::DEFAULT_INDEX_BUMP;
    let revision_floor = store.state().v3_status().revision + kv::DEFAULT_INDEX_BUMP as i64;
    if store
        .recover(id, None, cluster, index_floor, Some(revision_floor), 1)
        .expect("there is space")
        .is_none()
    {
        return false;
    }
    world.repairs.set(false);
    world.machines.borrow_mut().entry(id).and_modify(|machine| {
        machine.files = files.kill();
        machine.volume = Volume::default();
    });
    start(world, id);
    until("the recovered member leads", || world.leads(id)).await;
    let has_changes = send(world, id, "written", Command::Get).await == Some(true)
        && send(world, id, "deleted", Command::Get).await == Some(false);
    crash(world, id);
    has_changes
}

fn run(seed: u64, is_printed: bool) -> Run {
    run_script(seed, None, is_printed, mix_up_disks)
}

#[test]
fn the_right_directories_have_every_acknowledged_change() {
    let count = seeds::number_from_environment("SIM_SEEDS").map_or(16, |it| it / 4);
    let (seen, failure) = seeds::run_many(0..count, |seed| {
        let run = run(seed, false);
        (run.statistics, run.result)
    });
    println!("{count} seeds:\n{seen}");
    assert_eq!(failure, None, "to see it, run raft::only_copy::replay with SIM_SEED");
}

#[test]
fn a_candidate_does_not_adopt_the_vote_for_its_other_directory() {
    assert_eq!(run(4477, false).result.err(), None);
}

#[test]
fn finds_repairs_and_resumptions_that_destroy_the_only_copy() {
    for bug in [Bug::DeletesStaleStores, Bug::ResumesOverOwnEntries] {
        let run_with = |seed, is_planted: bool| {
            let _planted = is_planted.then(|| bug.plant());
            let run = run(seed, false);
            (run.statistics, run.result)
        };
        let seed = seeds::assert_shows(bug, 1_000, &[DESTROYED], |seed| run_with(seed, true));
        assert_eq!(run_with(seed, false).1, Ok(()), "seed {seed} fails without the bug");
    }
}

/// Runs the seed in `SIM_SEED` and prints all that happens.
#[test]
#[ignore = "it replays the seed in SIM_SEED"]
fn replay() {
    let seed = seeds::number_from_environment("SIM_SEED").expect("SIM_SEED is the seed to replay");
    run(seed, true).result.unwrap_or_else(|why| panic!("seed {seed}: {why}"));
}
