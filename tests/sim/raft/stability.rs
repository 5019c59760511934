//! A cluster keeps its leader under load, and when a partitioned member returns.

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use kv::{Command, Key};
use raft::ReplicaId;
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::healing::heal;
use super::machine::LONGEST_ELECTION;
use super::network::Cut;
use super::runner::run_script;
use super::world::World;

const SEEDS: u64 = 4;
const MEMBERS: u64 = 3;
const WRITERS: u64 = 24;
const TIMEOUT: Duration = Duration::from_secs(5);

/// The term of each member.
fn terms(world: &World) -> Vec<u64> {
    let machines = world.machines.borrow();
    machines.values().map(|machine| machine.replica().expect("none crashes").term()).collect()
}

fn require_terms(world: &World, expected: &[u64]) {
    let found = terms(world);
    if found != expected {
        world.fail(format!("there was an election: the terms were {expected:?}, now {found:?}"));
    }
}

fn for_each_seed(script: impl AsyncFn(&Rc<World>) + Sync) {
    let (_, failure) = seeds::run_many(0..SEEDS, |seed| {
        let run = run_script(seed, None, false, async |world| {
            if world.start_without_faults(MEMBERS).await.is_some() {
                script(world).await;
            }
        });
        (run.statistics, run.result)
    });
    assert_eq!(failure, None);
}

#[test]
fn a_busy_cluster_keeps_its_leader() {
    for_each_seed(async |world| {
        let (before, end) = (terms(world), Instant::now() + 4 * LONGEST_ELECTION);
        let writers = (0..WRITERS).map(async |client| {
            let key = Key::try_from(format!("busy-{client}").as_str()).expect("a valid key");
            while Instant::now() < end {
                let write = Command::Set(world.tick().to_string().into()).into();
                let member = 1 + client % MEMBERS;
                if submit(world, client, member, key.clone(), write, TIMEOUT).await.is_none() {
                    return world.fail(format!("a write through member {member} failed"));
                }
            }
        });
        join_all(writers).await;
        require_terms(world, &before);
    });
}

/// Partitions a member for many election timeouts, then lets it return.
async fn partition_and_heal(world: &Rc<World>, gone: ReplicaId) {
    let others = (1..=MEMBERS).filter(|id| *id != gone);
    let cuts = others.flat_map(|id| [Cut::all(id, gone), Cut::all(gone, id)]);
    world.network.cuts.borrow_mut().extend(cuts);
    sleep(10 * LONGEST_ELECTION).await;
    let leader = (1..=MEMBERS).find(|id| *id != gone && world.leads(*id));
    let Some(leader) = leader else { return world.fail("the majority has no leader".into()) };
    let term = terms(world)[leader as usize - 1];
    heal(world).await;
    sleep(4 * LONGEST_ELECTION).await;
    require_terms(world, &[term; MEMBERS as usize]);
}

#[test]
fn a_member_returns_from_a_partition_without_an_election() {
    for_each_seed(async |world| {
        for is_leader in [false, true] {
            let gone = (1..=MEMBERS).find(|id| world.leads(*id) == is_leader);
            partition_and_heal(world, gone.expect("a healed cluster has both roles")).await;
        }
    });
}
