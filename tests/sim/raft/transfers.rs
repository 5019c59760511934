//! An operator moves the leadership, or a member.

use std::rc::Rc;

use futures::future::join;
use identity::Raise;
use kv::Command;
use raft::{MemberChange, ReplicaId};
use tokio::time::{Instant, sleep};

use super::faults::{hand_over, move_leader};
use super::links::move_apart;
use super::machine::{LONGEST_ELECTION, url};
use super::network::Cut;
use super::replies::{LONG, ask, check_clean, check_with, hang_at, replica, until};
use super::world::World;
use crate::bugs::Bug;

#[test]
fn a_transfer_waits_for_its_target_while_the_leader_serves() {
    let script = async |world: &Rc<World>, [leader, target, other]: [ReplicaId; 3]| {
        hang_at(world, target, Some(|_| true));
        assert!(ask(world, leader, Command::Add(1), LONG).await);
        let write = async {
            for _ in 0..5 {
                sleep(LONGEST_ELECTION / 2).await;
                if !ask(world, other, Command::Add(1), LONGEST_ELECTION / 3).await {
                    world.fail("writes have stopped".into());
                }
            }
            hang_at(world, target, None);
        };
        assert!(join(move_leader(world, target), write).await.0);
    };
    check_with(false, Bug::TransfersBlindly, "writes have stopped", script);
}

#[test]
fn a_transfer_whose_request_is_lost_ends_within_an_election_timeout() {
    check_clean(async |world: &Rc<World>, [leader, target, other]: [ReplicaId; 3]| {
        let term = replica(world, leader).term();
        world.network.cuts.replace([target, other].map(|to| Cut::calls(leader, to)).into());
        hand_over(world);
        sleep(LONGEST_ELECTION / 30).await;
        world.network.cuts.take();
        assert!(ask(world, other, Command::Get, LONGEST_ELECTION / 3).await);
        assert!(ask(world, other, Command::Add(1), LONGEST_ELECTION * 4 / 3).await);
        assert!(world.leads(leader) && replica(world, leader).term() == term);
    });
}

/// In proportion, these are a round trip of 840 ms, an election timeout of 1 s, and the 3 s and 5 s
/// for which the server and `etcdctl` wait.
#[test]
fn a_transfer_succeeds_if_a_round_trip_takes_most_of_an_election_timeout() {
    check_clean(async |world: &Rc<World>, [first, second, third]: [ReplicaId; 3]| {
        move_apart(world, 60).await;
        for (from, to, writes, elections) in [(first, second, 0, 3), (second, third, 4, 5)] {
            move_apart(world, 126).await;
            let leader = replica(world, from);
            let term = leader.term();
            let write = async {
                for _ in 0..writes {
                    assert!(ask(world, from, Command::Add(1), 2 * LONG).await);
                }
            };
            let deadline = Instant::now() + elections * LONGEST_ELECTION;
            assert!(
                join(leader.transfer_leadership(to, deadline), write).await.0,
                "{writes} writes"
            );
            assert_eq!(leader.term(), term + 1);
        }
    });
}

#[test]
fn an_entry_that_a_transfer_delays_beyond_its_deadline_is_not_appended() {
    check_clean(async |world: &Rc<World>, [id, target, other]: [ReplicaId; 3]| {
        let leader = replica(world, id);
        let last = leader.metrics().last_log_index;
        world.network.cuts.replace([target, other].map(|to| Cut::calls(id, to)).into());
        hand_over(world);
        sleep(LONGEST_ELECTION / 30).await;
        world.network.cuts.take();
        let began = Instant::now();
        assert!(
            leader.raise(Raise::IndexFloor(1_000), began + LONGEST_ELECTION / 3).await.is_err()
        );
        assert!(began.elapsed() < LONGEST_ELECTION / 2);
        sleep(LONG).await;
        assert_eq!(leader.metrics().last_log_index, last);
    });
}

#[test]
fn entries_other_than_writes_do_not_overtake_a_transfer() {
    check_clean(async |world: &Rc<World>, [leader, target, _]: [ReplicaId; 3]| {
        let former = replica(world, leader);
        let term = former.term();
        let raise = async {
            for floor in 1..=100 {
                let _ = former.raise(Raise::IndexFloor(floor * 1_000), Instant::now() + LONG).await;
            }
        };
        assert!(join(move_leader(world, target), raise).await.0);
        assert_eq!(former.term(), term + 1);
    });
}

#[test]
fn a_leader_leaves_the_previous_url_of_a_member_although_that_responds() {
    check_clean(async |world: &Rc<World>, [leader, id, _]: [ReplicaId; 3]| {
        for peer_url in ["http://elsewhere".to_owned(), url(id)] {
            let update = MemberChange::Update { id, peer_url: peer_url.clone() };
            replica(world, leader).change(update, Instant::now() + LONG).await.expect("it moves");
            sleep(2 * LONG).await;
            assert!(ask(world, leader, Command::Add(1), LONG).await);
            until("entries go there", || world.network.log_urls.borrow()[&id] == peer_url).await;
        }
    });
}
