//! Clients of the Lock service that give up early, call again with the same lease, and renew it.
//!
//! - A call that succeeds had the oldest key, and that key stays until its client unlocks.
//! - The key of a failed call goes away, although its lease lives on.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::{LeaseGrantRequest, TxnRequest};
use futures::future::{join, join_all};
use mvcc::Command;
use raft::ReplicaId;
use rand::RngExt;
use seeds::pick;
use service::v3::locks::queue;
use service::v3::locks::queue::Entry;
use tokio::time::{Instant, sleep, timeout};

use super::clients::{execute, renew};
use crate::bugs::Bug;
use crate::raft::coordination::{knowing_a_leader, pause};
use crate::raft::focus::{Focus, Scenario, Workload};
use crate::raft::is_found;
use crate::raft::network::Caller;
use crate::raft::parameters::Span;
use crate::raft::world::World;

const NAME: &str = "lock";
const CLIENTS: usize = 2;
/// The leases from this ID on outlast the run.
const FIRST_LEASE: i64 = 1000;
const TTL_SECONDS: i64 = 36_000;
const THINK: Span = Span(10, 80);
/// How long a client waits for the lock.
const PATIENCE: [Span; 3] = [Span(0, 5), Span(20, 150), Span(200, 400)];
/// How long a withdrawal may take in a healed cluster.
const DEADLINE: Duration = Duration::from_secs(10);

/// The key of a lease whose calls have all failed at one member.
pub struct Abandoned {
    key: Bytes,
    member: Caller,
}

/// Runs the clients during the period of faults.
pub async fn contend(world: Rc<World>) -> Vec<Abandoned> {
    let client = async |_| {
        let mut abandoned = Vec::new();
        while !world.is_over() {
            pause(&world, THINK).await;
            let id = FIRST_LEASE + world.tick() as i64;
            if execute(&world, Command::Grant(LeaseGrantRequest { id, ttl: TTL_SECONDS })).await {
                abandoned.extend(join(use_lease(&world, id), renew(&world, id)).await.0);
            }
        }
        abandoned
    };
    join_all((0..CLIENTS).map(client)).await.into_iter().flatten().collect()
}

async fn use_lease(world: &World, lease: i64) -> Option<Abandoned> {
    let first = any_member(world)?;
    let mut member = first;
    let mut has_moved = false;
    loop {
        if let Some(entry) = lock(world, member.id, lease).await {
            hold(world, entry).await;
            return None;
        }
        if world.random().random_bool(0.5) {
            let key = format!("{NAME}/{lease:x}").into();
            return (!has_moved).then_some(Abandoned { key, member: first });
        }
        if world.random().random_bool(0.5) {
            member = any_member(world)?;
            has_moved |= member.id != first.id;
        }
    }
}

fn any_member(world: &World) -> Option<Caller> {
    let id = knowing_a_leader(world)?;
    Some(Caller { id, life: world.machines.borrow()[&id].life.as_ref()?.number })
}

async fn lock(world: &World, id: ReplicaId, lease: i64) -> Option<Entry> {
    let span = *pick(&mut world.random(), &PATIENCE);
    let patience = span.draw(&mut world.random());
    let call = world.within(id, async move |_, api| {
        let permit_all = async |_: &TxnRequest| Ok(());
        let acquire = queue::acquire(api.v3(), NAME.as_bytes(), lease, Bytes::new(), permit_all);
        timeout(patience, acquire).await.ok()?.ok()
    });
    let acquired = call.await.flatten();
    world.note(|| format!("lease {lease:x} has the lock through {id}: {}", acquired.is_some()));
    world.count(|counts| counts.v3_failed_locks += u64::from(acquired.is_none()));
    let (entry, header) = acquired?;
    world.count(|counts| counts.v3_locks += 1);
    if world.model.borrow().oldest_at(header.revision, NAME) != Some(&entry.key) {
        world.fail(format!("{:?} has the lock, and is not first in its queue", entry.key));
    }
    Some(entry)
}

async fn hold(world: &World, Entry { key, create_revision, lease }: Entry) {
    // Clients repeat a call whose response is slow, even if it succeeds after all.
    if let Some(member) = any_member(world) {
        lock(world, member.id, lease).await;
    }
    pause(world, THINK).await;
    if world.model.borrow().created_at(&key) != Some(create_revision) {
        world.fail(format!("{key:?} is deleted while its client holds the lock"));
    }
    let unlock = queue::if_created_at(key.clone(), create_revision, queue::delete(key));
    while !execute(world, Command::Txn(unlock.clone())).await && !world.is_over() {
        pause(world, THINK).await;
    }
}

/// Checks the withdrawals in a healed cluster. As the manual says, a member that restarts or catches
/// up by a snapshot may leave a key until its lease ends.
pub async fn await_withdrawals(world: &World, members: &[ReplicaId], abandoned: &[Abandoned]) {
    let can_withdraw = |member: Caller| {
        let life = world.machines.borrow()[&member.id].life.clone();
        members.contains(&member.id)
            && life.is_some_and(|it| it.number == member.life && !it.has_installed_snapshot.get())
    };
    let is_left = |it: &&Abandoned| {
        can_withdraw(it.member) && world.model.borrow().created_at(&it.key).is_some()
    };
    let deadline = Instant::now() + DEADLINE;
    while let Some(Abandoned { key, .. }) = abandoned.iter().find(is_left) {
        if Instant::now() > deadline {
            return world.fail(format!("{key:?} stays after its Lock call has failed"));
        }
        sleep(Duration::from_millis(50)).await;
    }
}

pub async fn revoke_leases(world: &World) {
    let leases = Vec::from_iter(world.model.borrow().leases().filter(|id| *id >= FIRST_LEASE));
    join_all(leases.into_iter().map(|id| execute(world, Command::Revoke(id)))).await;
}

const FOCUS: Focus = Focus::Only(Workload::V3, Scenario::Parted);

#[test]
fn finds_a_failed_lock_call_that_leaves_its_key() {
    is_found(Bug::ForgetsUnknownLockPut, FOCUS, &["stays after its Lock call"]);
}

#[test]
fn finds_a_failed_lock_call_that_ends_a_held_lock() {
    is_found(Bug::WithdrawsHeldLock, FOCUS, &["while its client holds"]);
}

#[test]
fn finds_a_retry_that_confirms_a_renewal_without_a_quorum() {
    is_found(Bug::RetriesRenewalLocally, FOCUS, &["was not renewed"]);
}
