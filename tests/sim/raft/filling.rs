//! Disks that fill up while clients write: reads must go on.
//!
//! Who fills up first refuses what the others have committed, and who leads then may have
//! commands in its log that nobody else has. A leader answers no read before it has
//! committed an entry of its own behind those.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use etcd_proto::PutRequest;
use kv::{Command, Key, Submission};
use raft::ReplicaId;
use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use storage::{RESERVE_BYTES, SimulatedDirectory};
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::machine::{LONGEST_ELECTION, crash, start};
use super::parameters::Span;
use super::replies::{LONG, ask, check_clean, replica, separate, until};
use super::world::World;

/// After so many election times a majority must serve reads.
const ELECTIONS: u32 = 12;
/// The time from one disk to the next.
const PAUSE: Span = Span(0, 200);
/// What is left on a full disk.
const LEFT_BYTES: usize = RESERVE_BYTES as usize * 3 / 4;
const TIMEOUT: Duration = Duration::from_millis(500);
/// Its clients are those that ask here, one for each replica.
const CLIENTS: u64 = 800;

/// Fills the disks of all voters, if the seed is about that, and may crash one of them;
/// checks that a majority serves reads, and gives the disks space again. False when
/// nothing was done.
pub async fn fill_disks(world: &Rc<World>, voters: &[ReplicaId]) -> bool {
    if !world.parameters.fills_disks {
        return false;
    }
    world.count(|counts| counts.filled_disks += 1);
    let is_over = Cell::new(false);
    let writers = voters.iter().map(|id| write_until(world, *id, &is_over));
    let filling = async {
        let mut order = voters.to_vec();
        order.shuffle(&mut *world.random());
        for id in order {
            let pause = PAUSE.draw(&mut world.random());
            sleep(pause).await;
            world.note(|| format!("the disk of {id} is full"));
            limit(world, id, Some(LEFT_BYTES));
        }
        let crashed = voters.choose(&mut *world.random()).copied();
        if let Some(id) = crashed.filter(|_| world.random().random_bool(0.5)) {
            crash(world, id);
            sleep(Duration::from_millis(5)).await;
            start(world, id);
            limit(world, id, Some(LEFT_BYTES));
        }
        serve_reads(world, voters).await;
        super::health::check(world, voters).await.unwrap_or_else(|why| world.fail(why));
        is_over.set(true);
    };
    tokio::join!(filling, futures::future::join_all(writers));
    voters.iter().for_each(|id| limit(world, *id, None));
    true
}

/// Gives a disk so much space besides what it holds.
fn limit(world: &World, id: ReplicaId, bytes: Option<usize>) {
    let machines = world.machines.borrow();
    let Some(life) = &machines[&id].life else { return };
    let files: &SimulatedDirectory = &machines[&id].files;
    files.set_capacity(bytes.map(|bytes| files.size_bytes() + bytes));
    life.disk.tidy().expect("there is space for that");
}

/// Writes through a replica, one key after the other.
async fn write_until(world: &Rc<World>, id: ReplicaId, is_over: &Cell<bool>) {
    let mut count = 0;
    while !is_over.get() {
        count += 1;
        let key = Key::try_from(format!("full-{id}-{count}").as_str()).expect("a good key");
        let submission: Submission = Command::Set("v".into()).into();
        let written = submit(world, CLIENTS + id, id, key, submission, TIMEOUT).await;
        sleep(Duration::from_millis(if written.is_some() { 1 } else { 50 })).await;
    }
}

async fn serve_reads(world: &Rc<World>, voters: &[ReplicaId]) {
    let began = Instant::now();
    loop {
        // One that was being removed may have left meanwhile.
        let mut voters = voters.to_vec();
        voters.retain(|id| !world.machines.borrow()[id].has_left);
        let reads = voters.iter().map(async |id| {
            let key = world.keys[0].clone();
            submit(world, CLIENTS + 50 + id, *id, key, Command::Get.into(), TIMEOUT).await
        });
        let served = futures::future::join_all(reads).await.into_iter().flatten().count();
        world.note(|| format!("{served} of {} serve reads", voters.len()));
        if served > voters.len() / 2 {
            return;
        }
        if began.elapsed() > ELECTIONS * LONGEST_ELECTION {
            return world.fail("disks are full, and no majority serves reads".into());
        }
        sleep(Duration::from_millis(10)).await;
    }
}

#[test]
fn a_full_follower_does_not_wait_for_a_put_that_it_rejects() {
    check_clean(async |world: &Rc<World>, [_, full, _]: [ReplicaId; 3]| {
        limit(world, full, Some(LEFT_BYTES));
        until("it is full", || replica(world, full).rejects_entries()).await;
        let began = Instant::now();
        let put = async move |replica: raft::Replica, _| {
            let put = PutRequest { key: "k".into(), ..PutRequest::default() };
            replica.execute_v3(&mvcc::Command::Put(put), began + LONG).await
        };
        assert!(matches!(world.within(full, put).await, Some(Ok(Ok(_)))));
        assert!(began.elapsed() < LONGEST_ELECTION, "{:?}", began.elapsed());
        limit(world, full, None);
    });
}

#[test]
fn a_full_member_campaigns_soon_if_only_it_can_win() {
    check_clean(async |world: &Rc<World>, [leader, full, behind]: [ReplicaId; 3]| {
        separate(world, &[leader], &[behind]);
        assert!(ask(world, full, Command::Add(1), LONG).await);
        limit(world, full, Some(LEFT_BYTES));
        sleep(LONGEST_ELECTION / 2).await;
        crash(world, leader);
        sleep(4 * LONGEST_ELECTION).await;
        assert!(ask(world, behind, Command::Get, LONGEST_ELECTION).await);
        limit(world, full, None);
    });
}
