//! Clusters on slow and on distant links.

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use kv::{Command, Key};
use raft::{Call, Message, ReplicaId, Reply, TransferRequest};
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::faults::kill;
use super::machine::{LONGEST_ELECTION, start};
use super::network::Cut;
use super::parameters::Span;
use super::replies::{
    LONG, ask, check_after, check_clean, check_with, hang_at, replica, separate, until,
};
use super::world::World;
use crate::bugs::Bug;

/// 1 Mbit/s.
const SLOW: u32 = 125_000;
const PATIENT: Duration = Duration::from_secs(10);

async fn put(world: &Rc<World>, id: ReplicaId, key: &str, bytes: usize) -> bool {
    let (key, value) = (Key::try_from(key).expect("a valid key"), vec![b'v'; bytes]);
    submit(world, id, id, key, Command::Set(value.into()).into(), PATIENT).await.is_some()
}

#[test]
fn a_large_entry_does_not_stop_the_writes_on_a_slow_link() {
    let script = async |world: &Rc<World>, [leader, ..]: [ReplicaId; 3]| {
        world.network.bytes_per_second.set(Some(SLOW));
        if !(put(world, leader, "large", 300_000).await && put(world, leader, "small", 1).await) {
            world.fail("writes have stopped".into());
        }
        world.network.bytes_per_second.set(None);
    };
    let prepare = |world: &World| world.segment_bytes.set(2 << 20);
    check_after(prepare, Bug::IgnoresBandwidth, "writes have stopped", script);
}

#[test]
fn a_leader_that_keeps_losing_its_quorum_makes_way() {
    let script = async |world: &Rc<World>, [leader, a, b]: [ReplicaId; 3]| {
        // Its heartbeats arrive, and its silences are too short for an election.
        for _ in 0..4 {
            world.network.cuts.replace([a, b].map(|from| Cut::all(from, leader)).into());
            until("it has lost its quorum", || !world.leads(leader)).await;
            world.network.cuts.take();
            sleep(LONG / 2).await;
        }
        if world.leads(leader) {
            world.fail("it still leads".into());
        }
    };
    check_with(false, Bug::AlwaysResumes, "it still leads", script);
}

#[test]
fn a_leader_whose_only_majority_has_a_hung_disk_makes_way() {
    check_clean(async |world: &Rc<World>, [leader, hung, bridge, a, b]: [ReplicaId; 5]| {
        hang_at(world, hung, Some(|_| true));
        separate(world, &[leader, hung], &[a, b]);
        // Its priority keeps the leader from handing over to it for its better reach.
        world.priorities.borrow_mut().insert(bridge, 0);
        kill(world, bridge);
        start(world, bridge);
        ask(world, leader, Command::Add(1), LONG).await;
        until("the healthy majority leads", || [bridge, a, b].iter().any(|id| world.leads(*id)))
            .await;
        hang_at(world, hung, None);
    });
}

#[test]
fn a_leader_stays_while_its_only_follower_keeps_stalling() {
    let script = async |world: &Rc<World>, [leader, follower, dead]: [ReplicaId; 3]| {
        kill(world, dead);
        sleep(LONG).await;
        let (term, stall) = (replica(world, leader).term(), LONGEST_ELECTION * 3 / 2);
        for _ in 0..10 {
            world.machines.borrow()[&follower].life.iter().for_each(|it| it.pause(stall));
            ask(world, leader, Command::Add(1), stall).await;
            sleep(LONGEST_ELECTION).await;
            let serves = ask(world, leader, Command::Add(1), LONGEST_ELECTION).await;
            if !serves || replica(world, leader).term() != term {
                return world.fail("it has made way".into());
            }
        }
    };
    check_with(false, Bug::FallsSilentForNobody, "it has made way", script);
}

/// Makes each message take this many milliseconds, and waits until the members have measured that.
pub async fn move_apart(world: &World, one_way: u64) {
    world.network.parameters.borrow_mut().delay = Span(one_way, one_way);
    sleep(2 * LONG).await;
}

#[test]
fn a_leader_behind_congested_links_makes_way() {
    check_clean(async |world: &Rc<World>, [leader, a, b]: [ReplicaId; 3]| {
        world.network.slow_links.replace([a, b].map(|to| ((leader, to), 8_000)).into());
        // Each of these entries holds the heartbeats up for more than an election timeout.
        for _ in 0..8 {
            put(world, a, "large", 2_600).await;
            sleep(LONGEST_ELECTION).await;
        }
        assert!(world.leads(a) || world.leads(b));
        world.network.slow_links.take();
    });
}

#[test]
fn a_leader_that_is_far_from_a_close_majority_makes_way() {
    check_clean(async |world: &Rc<World>, [leader, a, b]: [ReplicaId; 3]| {
        for one_way in [50, 100, 135] {
            world.network.remote.set(Some((leader, Duration::from_millis(one_way))));
            sleep(LONG).await;
        }
        until("another member leads", || world.leads(a) || world.leads(b)).await;
        world.network.remote.take();
    });
}

#[test]
fn a_uniformly_slow_or_distant_cluster_keeps_its_leader() {
    check_clean(async |world: &Rc<World>, [leader, follower, _]: [ReplicaId; 3]| {
        let term = replica(world, leader).term();
        world.network.bytes_per_second.set(Some(SLOW));
        for one_way in [1, 40, 70, 75, 126] {
            move_apart(world, one_way).await;
            for _ in 0..4 {
                assert!(put(world, follower, "large", 3_000).await, "at {one_way} ms");
            }
            assert!(world.leads(leader) && replica(world, leader).term() == term, "{one_way} ms");
        }
        world.network.bytes_per_second.set(None);
    });
}

#[test]
fn reads_of_a_distant_cluster_take_one_round_trip() {
    check_clean(async |world: &Rc<World>, [leader, follower, _]: [ReplicaId; 3]| {
        move_apart(world, 20).await;
        for id in [leader, follower] {
            for _ in 0..5 {
                assert!(ask(world, id, Command::Get, LONG).await);
            }
            // They begin in the middle of each other's rounds, and of heartbeats.
            let reads = (0..20).map(async |client| {
                sleep(Duration::from_millis(7 * client)).await;
                let (began, key) = (Instant::now(), world.keys[0].clone());
                submit(world, 10 + client, id, key, Command::Get.into(), LONG)
                    .await
                    .expect("a read");
                began.elapsed()
            });
            let longest = join_all(reads).await.into_iter().max();
            assert!(longest <= Some(Duration::from_millis(50)), "{longest:?} at member {id}");
        }
    });
}

/// A transfer that the leader knows nothing of stands for clocks that end its lease early.
#[test]
fn a_distant_leader_that_was_replaced_serves_no_read() {
    let script = async |world: &Rc<World>, [old, new, other]: [ReplicaId; 3]| {
        move_apart(world, 6).await;
        separate(world, &[old], &[new, other]);
        let call = async |cluster, call| {
            let serving = world.serve(new, old, vec![Message { cluster, call }]).expect("it runs");
            serving.await.expect("it replies").remove(0)
        };
        let Reply::Identity(identity) = call(None, Call::Identify).await else { panic!() };
        let transfer = TransferRequest::new(replica(world, old).metrics().vote, new, None);
        call(identity.cluster, Call::TransferLeader(transfer)).await;
        until("the majority has a leader", || world.leads(new)).await;
        assert!(ask(world, new, Command::Add(1), LONG).await);
        world.network.cuts.take();
        ask(world, old, Command::Get, LONG).await;
    };
    check_with(false, Bug::CountsAnyReply, "not linearizable", script);
}
