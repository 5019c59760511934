//! What a machine's process does with its data directory while the replica runs.

use std::collections::BTreeMap;
use std::rc::Rc;

use identity::start::{Flags, Response, Stage};
use raft::{Remedy, ReplicaId};

use super::machine::{Machine, cluster_of, crash};
use super::world::World;

pub fn flags(world: &World, machine: &Machine) -> Flags {
    let is_alone = machine.founders.as_ref().is_some_and(|founders| founders.len() == 1);
    Flags { self_repair: world.repairs.get(), is_alone, ..Flags::default() }
}

fn handle(world: &World, id: ReplicaId, response: Response) {
    let mut machines = world.machines.borrow_mut();
    let machine = machines.get_mut(&id).expect("the machine is there");
    let (flags, before) = (flags(world, machine), machine.volume.store_id);
    if let Err(why) = machine.volume.handle(flags, response) {
        world.fail(format!("replica {id}: {why}"));
    }
    if machine.volume.store_id != before {
        let name = machine.volume.set_aside().find(|it| !machine.set_aside.contains_key(*it));
        machine
            .set_aside
            .insert(name.expect("it has moved").clone(), std::mem::take(&mut machine.files));
        world.count(|counts| counts.stores_set_aside += 1);
    }
    machine.set_aside.retain(|name, _| machine.volume.set_aside().any(|it| it == name));
}

/// Does what a process does for a replica that has ended in order to be repaired.
pub fn apply(world: &Rc<World>, id: ReplicaId, remedy: Remedy) {
    let is_stand_in = world.machines.borrow()[&id].volume.is_damaged();
    let cluster = cluster_of(world, id).filter(|_| !is_stand_in);
    crash(world, id);
    world.note(|| format!("{id} ends for {remedy:?}"));
    let count = world.machines.borrow().len();
    let intact = world.machines.borrow().values().filter(|it| !it.volume.is_damaged()).count();
    if remedy == Remedy::SetAside && 2 * intact <= count {
        world.fail(format!("replica {id} discards its store although no majority is intact"));
    }
    handle(world, id, remedy.response(cluster));
    world.forget_votes(id);
    // This task ends with its life, so another one starts the next.
    world.restart(id);
}

/// Keeps the record current, and deletes what was set aside once the replica is whole.
pub fn note_whole(world: &World, id: ReplicaId) {
    let response = || {
        let machines = world.machines.borrow();
        let (replica, record) = (machines[&id].replica()?, &machines[&id].volume.record);
        let (listed, cluster) = (replica.state().members(), cluster_of(world, id)?);
        let urls = || listed.membership.nodes().map(|(id, it)| (*id, it.peer_url.clone()));
        let is_recorded = record.stage == Stage::Intact
            && record.cluster == Some(cluster)
            && listed.membership.nodes().map(|(id, _)| id).eq(record.members.keys());
        let is_whole =
            replica.doubt().is_none() && replica.takes_part() && listed.url(id).is_some();
        (is_whole && !is_recorded).then(|| Response::Whole {
            cluster,
            members: BTreeMap::from_iter(urls()),
            was_admitted: replica.take_admission(),
        })
    };
    if let Some(response) = world.repairs.get().then(response).flatten() {
        handle(world, id, response);
    }
}
