//! Clients that contend for a lock, and one that fills and removes directories.

use std::rc::Rc;
use std::time::Duration;

use kv::v2::{Event, Failure, Operation, Write};
use kv::{Compare, RequestId};
use raft::{LogCommand, ReplicaId};
use rand::RngExt;
use rand::seq::IteratorRandom;
use seeds::pick;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::leases::{Hold, TTL};
use super::network::Cut;
use super::parameters::Span;
use super::replies::check_with;
use super::world::World;
use crate::bugs::Bug;

const LOCK: &str = "locks/main";
const PAUSE: Span = Span(10, 150);
/// The longest of these pauses make a refresh race with the expiry.
const WORK: Span = Span(50, 1_050);
const TIMEOUT: Duration = Duration::from_millis(300);
const ATTEMPTS: usize = 3;
/// In a healed cluster all TTLs must have ended by then, on the slowest clock too.
const EXPIRY_DEADLINE: Duration = Duration::from_secs(4);

/// Takes the lock again and again, and then refreshes, releases or abandons it.
pub async fn contend(world: Rc<World>) {
    while !world.is_over() {
        pause(&world, PAUSE).await;
        let (owner, requested) = (world.tick().to_string(), Instant::now());
        let acquire = with_ttl(Write::new(LOCK, Operation::Create, owner.into()));
        let Some(Event { node, .. }) = send(&world, acquire).await else { continue };
        world.count(|counts| counts.locks += 1);
        let (token, granted, at) = (node.created_index, Instant::now(), world.leases().holds.len());
        world.leases().holds.push(Hold { token, requested, granted, until: requested + TTL });
        let own = Compare { value: node.value, index: None };
        while !world.is_over() && world.random().random_bool(0.6) {
            let work = *pick(&mut world.random(), &[PAUSE, PAUSE, WORK]);
            pause(&world, work).await;
            let mut refresh = Write::new(LOCK, Operation::CompareAndSwap(own.clone()), "".into());
            refresh.refresh = true;
            let sent = Instant::now();
            if send(&world, with_ttl(refresh)).await.is_none() {
                break;
            }
            world.count(|counts| counts.refreshes += 1);
            world.leases().holds[at].until = sent + TTL;
        }
        if world.random().random_bool(0.7) {
            let until = world.leases().holds[at].until.min(Instant::now());
            world.leases().holds[at].until = until;
            send(&world, Write::new(LOCK, Operation::CompareAndDelete(own), "".into())).await;
        }
    }
}

/// Writes keys and directories with and without TTLs, and deletes them recursively.
pub async fn change_directories(world: Rc<World>) {
    use Operation::{Create, CreateInOrder, Delete, Set};
    while !world.is_over() {
        pause(&world, PAUSE).await;
        let name = *pick(&mut world.random(), &["d", "d", "d/a", "d/a/b"]);
        let operation = pick(&mut world.random(), &[Set, CreateInOrder, Create, Delete]).clone();
        let mut write = Write::new(name, operation.clone(), "".into());
        (write.dir, write.recursive) = (operation == Create, operation == Delete);
        if !write.recursive && world.random().random_bool(0.5) {
            write = with_ttl(write);
        }
        if send(&world, write).await.is_some_and(|event| event.removes_directory()) {
            world.count(|counts| counts.recursive_deletes += 1);
        }
    }
}

/// Waits until all TTLs have ended, then checks the watchers of the members.
pub async fn settle(world: &World, members: &[ReplicaId]) {
    let deadline = Instant::now() + EXPIRY_DEADLINE;
    let has_ttls = |id: &ReplicaId| {
        world.machines.borrow()[id].replica().is_some_and(|it| it.state().ttl_count() > 0)
    };
    while members.iter().any(has_ttls) {
        if Instant::now() > deadline {
            return world.fail("a TTL does not expire".into());
        }
        sleep(Duration::from_millis(50)).await;
    }
    for life in members.iter().filter_map(|id| world.machines.borrow()[id].life.clone()) {
        world.check(|_| life.watcher.check());
    }
    world.count(|counts| counts.expiries += world.leases().expired.len() as u64);
}

fn with_ttl(mut write: Write) -> Write {
    write.ttl_seconds = Some(TTL.as_secs() as u32);
    write
}

pub async fn pause(world: &World, span: Span) {
    let pause = span.draw(&mut world.random());
    sleep(pause).await;
}

#[test]
fn a_leader_that_nobody_can_call_lets_no_lock_expire() {
    let script = async |world: &Rc<World>, [leader, a, b]: [ReplicaId; 3]| {
        let lock = with_ttl(Write::new(LOCK, Operation::Create, "holder".into()));
        assert!(send(world, lock).await.is_some());
        sleep(TTL / 4).await;
        world.network.cuts.replace([a, b].map(|from| Cut::calls(from, leader)).into());
        while world.leads(leader) {
            if !world.leases().expired.is_empty() {
                return world.fail("a lock expires that nobody can renew".into());
            }
            sleep(Duration::from_millis(10)).await;
        }
        world.network.cuts.take();
        settle(world, &[leader, a, b]).await;
    };
    check_with(false, Bug::ExpiresUncalled, "nobody can renew", script);
}

/// Any replica that believes in a leader, which may be a deposed one.
pub fn knowing_a_leader(world: &World) -> Option<ReplicaId> {
    let machines = world.machines.borrow();
    let ids = machines.iter().filter_map(|(id, it)| it.replica()?.leader().map(|_| *id));
    ids.choose(&mut *world.random())
}

/// Sends a write to any replica, and retries it under one idempotency key.
async fn send(world: &World, mut write: Write) -> Option<Event> {
    write.request_id = RequestId::try_from(world.tick().to_string().as_str()).ok();
    let sent = Instant::now();
    for _ in 0..ATTEMPTS {
        let (id, (response, result)) = (knowing_a_leader(world)?, oneshot::channel());
        if let Some(life) = &world.machines.borrow()[&id].life
            && let Some(replica) = life.replica.get().cloned()
        {
            let wants_implicit = world.random().random_bool(world.parameters.implicit);
            let is_implicit = wants_implicit
                && matches!(replica.implicit_write(write.clone()), LogCommand::ImplicitWrite(_));
            world.count(|counts| counts.implicit_writes += u64::from(is_implicit));
            let api = life.api.get()?.clone();
            let service = if wants_implicit { api.implicit_service } else { api.service };
            let write = write.clone();
            life.spawn(async move {
                drop(response.send(service.write(write, Some(TIMEOUT)).await));
            });
        } else {
            continue;
        }
        let result = result.await;
        world.note(|| format!("{id} responds to {write:?}: {result:?}"));
        match result {
            Ok(Ok(done)) => {
                world.leases().sent.insert(done.value.node.modified_index, sent);
                return Some(done.value);
            }
            Ok(Err(Failure::Rejected(_))) => return None,
            Ok(Err(Failure::Refused(_))) | Err(_) => {}
        }
    }
    None
}
