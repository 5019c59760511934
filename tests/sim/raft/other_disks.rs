//! Replicas come back with other disks than they had: an older copy of their own, an
//! empty one, that of an earlier cluster. None may take part with it.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use identity::generation::Generation;
use identity::{ClusterId, Nonce, is_planted};
use kv::Command;
use raft::{
    ClusterRecord, Entry, Job, LogId, Member, Membership, Payload, ReplicaId, Request, Store, Vote,
};
use rand::RngExt;
use rand::seq::IteratorRandom;
use storage::{Disk, Durability, SimulatedDirectory, Space, Writes, encode};
use tokio::sync::oneshot;
use tokio::time::{Duration, sleep};

use super::focus::{Focus, OtherDisk};
use super::machine::{Replica, crash, start, take_newest};
use super::world::World;

/// How long an operator waits for the replica to say what is wrong.
const TIMEOUT: Duration = Duration::from_millis(400);
/// How often a replica is started with another disk.
const MAX_STARTS: u32 = 4;
/// How long a machine is down before it starts again.
const MOMENT: Duration = Duration::from_millis(5);
/// The term in which an earlier cluster ended: later than any of the true one.
const EARLIER_TERM: u64 = 1000;
/// How often its replicas were started.
const EARLIER_STARTS: u64 = 100;

fn draw_disk(world: &World) -> OtherDisk {
    if let Focus::OtherDisks(disk) = world.parameters.focus {
        return disk;
    }
    let disks = [OtherDisk::OldCopy, OtherDisk::OldCopy, OtherDisk::Nothing, OtherDisk::Earlier];
    *disks.iter().choose(&mut *world.random()).expect("there is one")
}

/// Gives replicas other disks and then their own again, until the time is over.
pub async fn give_other_disks(world: Rc<World>) {
    let Some(span) = world.parameters.other_disk.filter(|_| !world.repairs.get()) else { return };
    while !world.is_over() {
        let kind = draw_disk(&world);
        let pause = span.draw(&mut world.random());
        let chosen = choose(&world);
        sleep(pause).await;
        let Some((id, copied, copy)) = chosen else { continue };
        let files = match kind {
            OtherDisk::OldCopy if is_known_to_be_older(&world, id, copied.count) => {
                world.count(|counts| counts.old_copies += 1);
                copy
            }
            OtherDisk::Nothing if is_founder_of_several(&world, id) => {
                world.count(|counts| counts.empty_disks += 1);
                SimulatedDirectory::default()
            }
            OtherDisk::Earlier if is_founder_of_several(&world, id) => {
                world.count(|counts| counts.foreign_disks += 1);
                earlier_files(&world)
            }
            OtherDisk::OldCopy | OtherDisk::Nothing | OtherDisk::Earlier => continue,
        };
        if can_be_replaced(&world, id) {
            give(&world, id, kind, files).await;
        }
    }
}

/// A replica that takes part and is not the only voter, its generation and a copy of its files.
fn choose(world: &World) -> Option<(ReplicaId, Generation, SimulatedDirectory)> {
    let machines = world.machines.borrow();
    let voters = |replica: &Replica| replica.metrics().membership_config.voter_ids().count();
    let running = machines.iter().filter(|(_, machine)| {
        machine.newest.is_none()
            && machine.replica().is_some_and(|replica| replica.takes_part() && voters(replica) > 1)
    });
    let (id, machine) = running.choose(&mut *world.random())?;
    Some((*id, machine.generations.own, SimulatedDirectory::new(machine.files.files())))
}

/// Whether the machine is in use, all others have their own disks, and one of them
/// at least votes.
fn can_be_replaced(world: &World, id: ReplicaId) -> bool {
    let machines = world.machines.borrow();
    let replicas = machines.values().filter_map(|machine| machine.replica());
    let members = replicas.map(|replica| replica.state().members());
    let newest = members.max_by_key(|members| *members.membership.log_id());
    !machines[&id].has_left
        && machines.values().all(|machine| machine.newest.is_none())
        && newest.is_some_and(|members| members.membership.voter_ids().any(|voter| voter != id))
}

/// Whether each other member has noted a later generation of this one: else nobody
/// could know.
pub fn is_known_to_be_older(world: &World, id: ReplicaId, count: u64) -> bool {
    let machines = world.machines.borrow();
    let others = machines.iter().filter(|(other, machine)| **other != id && !machine.has_left);
    others.into_iter().all(|(_, machine)| machine.generations.of(id).count > count)
}

/// Whether it asks others before it founds a cluster.
fn is_founder_of_several(world: &World, id: ReplicaId) -> bool {
    let machines = world.machines.borrow();
    machines[&id].founders.as_ref().is_some_and(|founders| founders.len() > 1)
}

/// The disk of a replica of an earlier cluster of the same founders, which came to a
/// later term and was started more often.
fn earlier_files(world: &World) -> SimulatedDirectory {
    let files = SimulatedDirectory::default();
    let disk = Disk::simulated(&files, 64 << 10);
    let founders: BTreeMap<ReplicaId, Nonce> =
        (1..=world.parameters.founders).map(|id| (id, Nonce(world.random().random()))).collect();
    let members = founders.iter().map(|(id, nonce)| {
        (*id, Member { peer_url: super::machine::url(*id), nonce: Some(*nonce) })
    });
    let members: BTreeMap<ReplicaId, Member> = members.collect();
    let voters: BTreeSet<ReplicaId> = members.keys().copied().collect();
    let first = Membership::new(vec![voters], members).expect("all voters are members");
    let set = |index: u64| {
        let key = world.keys[index as usize % world.keys.len()].clone();
        Request::Submit(vec![(key, Command::Set(format!("earlier-{index}").into()).into())])
    };
    let mut writes = Writes::default();
    for index in 0..200 {
        let (term, payload) = match index {
            0 => (0, Payload::Membership(first.clone())),
            _ => (EARLIER_TERM, Payload::Normal(set(index))),
        };
        let entry = Entry { log_id: LogId::new_term_index(term, index), payload };
        writes.put(Space::Log, index.to_be_bytes(), encode(&raft::Formatted(&entry)));
    }
    disk.commit(writes, Durability::Now).expect("there is room");
    let cluster = ClusterId::new(world.random().random_range(1..=u64::MAX));
    let cluster_record = ClusterRecord { cluster: cluster.expect("not 0"), founders };
    for _ in 0..EARLIER_STARTS {
        let drawn = Nonce(world.random().random());
        let mut store = Store::open(disk.clone(), drawn).expect("a disk without faults");
        store.log().lock().expect("no panic").generations.is_mark_due = true;
        let jobs = vec![
            Job::Belong(cluster_record.clone(), oneshot::channel().0),
            Job::SaveVote(Vote::new(EARLIER_TERM, 1), oneshot::channel().0),
        ];
        store.run(jobs).expect("a disk without faults");
    }
    files.kill()
}

/// Gives a machine another disk, and its own when the replica was started with that
/// some times in vain.
async fn give(world: &Rc<World>, id: ReplicaId, kind: OtherDisk, files: SimulatedDirectory) {
    crash(world, id);
    world.note(|| format!("{id} is given another disk: {kind:?}"));
    {
        let mut machines = world.machines.borrow_mut();
        let machine = machines.get_mut(&id).expect("the machine is there");
        machine.newest = Some(std::mem::replace(&mut machine.files, files));
    }
    let starts = world.random().random_range(1..=MAX_STARTS);
    for _ in 0..starts {
        sleep(MOMENT).await;
        start(world, id);
        sleep(TIMEOUT).await;
        let takes_part = {
            let machines = world.machines.borrow();
            machines[&id].replica().is_some_and(|replica| replica.takes_part())
        };
        if takes_part {
            // A planted bug that lets the replica in must go on to do harm.
            if !(is_planted!(OldCopyIsLetIn)
                || is_planted!(EmptiedMemberIsLetIn)
                || is_planted!(OtherClusterIsServed))
            {
                world.fail(format!("replica {id} takes part with another disk: {kind:?}"));
            }
            return;
        }
        crash(world, id);
    }
    take_newest(world, id);
    sleep(MOMENT).await;
    start(world, id);
}
