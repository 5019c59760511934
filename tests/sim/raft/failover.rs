//! What clients notice when a leader dies or should be replaced, and what must not replace one.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{join, join_all};
use identity::FeatureLevel;
use kv::{Command, Key};
use raft::ReplicaId;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::faults::kill;
use super::healing::heal;
use super::machine::{LONGEST_ELECTION, crash, start};
use super::network::Cut;
use super::parameters::Span;
use super::replies::{LONG, ask, check_after, check_with, replica, separate, until};
use super::runner::run_script;
use super::world::World;
use crate::bugs::Bug;

const SEEDS: u64 = 4;
const SECOND: Duration = Duration::from_secs(1);

/// Runs a script on an idle cluster whose members have these priorities. It gets the leader.
fn with_priorities(priorities: &[u32], script: impl AsyncFn(&Rc<World>, ReplicaId) + Sync) {
    let (_, failure) = seeds::run_many(0..SEEDS, |seed| {
        let run = run_script(seed, None, false, async |world| {
            world.priorities.replace((1..).zip(priorities.iter().copied()).collect());
            if world.start_without_faults(priorities.len() as u64).await.is_some() {
                let level = |id| replica(world, id).state().feature_level();
                let is_raised =
                    || members(world).into_iter().all(|id| level(id) == FeatureLevel::NEWEST);
                until("all have the newest feature level", is_raised).await;
                script(world, leader(world)).await;
                heal(world).await;
            }
        });
        (run.statistics, run.result)
    });
    assert_eq!(failure, None);
}

fn members(world: &World) -> Vec<ReplicaId> {
    world.machines.borrow().keys().copied().collect()
}

fn others(world: &World, id: ReplicaId) -> Vec<ReplicaId> {
    members(world).into_iter().filter(|other| *other != id).collect()
}

fn leader(world: &World) -> ReplicaId {
    world.leader().expect("one leads")
}

fn term(world: &World) -> u64 {
    replica(world, leader(world)).term()
}

/// Writes through each member during `fault`. No write may fail. Returns the longest one's time.
async fn write_during(world: &Rc<World>, through: &[ReplicaId], fault: impl Future) -> Duration {
    let is_over = Cell::new(false);
    let write = async |id: &ReplicaId| {
        let key = Key::try_from(format!("counter-{id}").as_str()).expect("a valid key");
        let mut longest = Duration::ZERO;
        while !is_over.get() {
            let began = Instant::now();
            let done = submit(world, *id, *id, key.clone(), Command::Add(1).into(), LONG).await;
            assert!(done.is_some(), "a write through member {id} failed");
            longest = longest.max(began.elapsed());
            sleep(Duration::from_millis(10)).await;
        }
        longest
    };
    let fault = async {
        let pause = Span(100, 200).draw(&mut world.random());
        sleep(pause).await;
        fault.await;
        is_over.set(true);
    };
    join(join_all(through.iter().map(write)), fault).await.0.into_iter().max().expect("a writer")
}

#[test]
fn a_killed_leader_is_replaced_in_one_election_before_its_lease_ends() {
    for priorities in [&[1; 3][..], &[1; 5]] {
        with_priorities(priorities, async |world, old| {
            let before = term(world);
            let fault = async {
                kill(world, old);
                sleep(SECOND).await;
            };
            let longest = write_during(world, &others(world, old), fault).await;
            assert!(longest < LONGEST_ELECTION, "a write took {longest:?}");
            assert_eq!(term(world), before + 1);
        });
    }
}

#[test]
fn a_silent_leader_takes_the_timeout_and_fails_no_write() {
    with_priorities(&[1; 3], async |world, old| {
        let fault = async {
            let machines = || world.machines.borrow()[&old].life.clone();
            machines().expect("it runs").pause(SECOND);
            sleep(2 * SECOND).await;
        };
        let longest = write_during(world, &others(world, old), fault).await;
        assert!(longest > LONGEST_ELECTION / 2 && leader(world) != old, "{longest:?}");
    });
}

#[test]
fn two_members_that_ask_for_pre_votes_together_need_one_election() {
    let script = async |world: &Rc<World>, [old, first, second]: [ReplicaId; 3]| {
        let before = term(world);
        world.network.parameters.borrow_mut().delay = Span(2, 2);
        separate(world, &[old], &[first, second]);
        // Both timeouts pass during the pause, so both members act when it ends.
        for id in [first, second] {
            world.machines.borrow()[&id].life.as_ref().expect("it runs").pause(SECOND);
        }
        until("one of them leads", || world.leads(first) || world.leads(second)).await;
        if replica(world, first).term().max(replica(world, second).term()) != before + 1 {
            world.fail("the vote was split".into());
        }
    };
    check_with(false, Bug::CampaignsBesideRival, "the vote was split", script);
}

#[test]
fn a_proxy_that_restarts_in_front_of_the_leader_causes_no_election() {
    with_priorities(&[1; 3], async |world, leader| {
        let before = term(world);
        let calls = others(world, leader).into_iter().map(|from| Cut::calls(from, leader));
        world.network.cuts.replace(calls.collect());
        world.network.disconnect(world, |_, to| to == leader);
        sleep(LONGEST_ELECTION).await;
        world.network.cuts.take();
        sleep(SECOND).await;
        assert_eq!(term(world), before);
    });
}

#[test]
fn proxies_that_restart_in_front_of_all_members_cause_no_election() {
    with_priorities(&[1; 3], async |world, leader| {
        sleep(SECOND).await;
        let before = term(world);
        // The followers reach each other again first.
        world.network.disconnect(world, |_, _| true);
        separate(world, &[leader], &others(world, leader));
        sleep(LONGEST_ELECTION / 2).await;
        world.network.cuts.take();
        sleep(SECOND).await;
        assert_eq!(term(world), before);
    });
}

#[test]
fn a_write_that_is_lost_on_its_way_to_a_working_leader_does_not_wait_for_its_deadline() {
    with_priorities(&[1; 3], async |world, leader| {
        let (follower, began) = (others(world, leader)[0], Instant::now());
        world.network.cuts.replace([Cut::calls(follower, leader)].into());
        assert!(!ask(world, follower, Command::Add(1), 10 * SECOND).await);
        assert!(began.elapsed() < 2 * SECOND);
    });
}

#[test]
fn one_follower_that_takes_the_leader_for_dead_causes_no_election() {
    let script = async |world: &Rc<World>, [leader, first, second]: [ReplicaId; 3]| {
        let before = term(world);
        // The second time, the voter is one that has ended the lease itself.
        for witness in [first, second] {
            world
                .network
                .cuts
                .replace([Cut::all(leader, witness), Cut::all(witness, leader)].into());
            world.network.disconnect(world, |from, to| (from, to) == (leader, witness));
            sleep(SECOND).await;
            world.network.cuts.take();
            sleep(SECOND).await;
        }
        if term(world) != before {
            world.fail("there was an election".into());
        }
    };
    check_with(false, Bug::TrustsOneWitness, "there was an election", script);
}

#[test]
fn a_leader_with_a_slow_disk_hands_over_once_and_fails_no_write() {
    with_priorities(&[1; 3], async |world, slow| {
        let before = term(world);
        world.sync_times.borrow_mut().insert(slow, Span(150, 150));
        write_during(world, &members(world), sleep(6 * SECOND)).await;
        assert!(leader(world) != slow && term(world) == before + 1);
    });
}

#[test]
fn nobody_hands_over_when_all_disks_are_slow() {
    with_priorities(&[1; 3], async |world, _| {
        let before = term(world);
        world
            .sync_times
            .replace(members(world).into_iter().map(|id| (id, Span(60, 140))).collect());
        write_during(world, &members(world), sleep(10 * SECOND)).await;
        assert_eq!(term(world), before);
    });
}

#[test]
fn the_highest_priority_leads_whenever_its_member_is_healthy() {
    with_priorities(&[1, 2, 3], async |world, _| {
        write_during(world, &members(world), until("3 leads", || world.leads(3))).await;
        crash(world, 3);
        write_during(world, &[1, 2], until("2 leads", || world.leads(2))).await;
        let before = term(world);
        world.sync_times.borrow_mut().insert(3, Span(150, 150));
        start(world, 3);
        sleep(5 * SECOND).await;
        assert_eq!(term(world), before, "its disk is slow");
        world.sync_times.take();
        sleep(4 * SECOND).await;
        until("3 leads again, although nobody writes", || world.leads(3)).await;
    });
}

/// Member 3 has the highest priority, and leads.
fn check_with_preferred(bug: Bug, sign: &str, script: impl AsyncFn(&Rc<World>) + Sync) {
    let prefer = |world: &World| drop(world.priorities.replace([(2, 2), (3, 3)].into()));
    check_after(prefer, bug, sign, async |world: &Rc<World>, _: [ReplicaId; 3]| {
        until("3 leads", || world.leads(3)).await;
        script(world).await;
    });
}

#[test]
fn leadership_does_not_go_to_a_member_that_another_cannot_reach() {
    check_with_preferred(Bug::IgnoresReach, "is cut off", async |world| {
        crash(world, 3);
        sleep(5 * SECOND).await;
        separate(world, &[1], &[3]);
        start(world, 3);
        let before = term(world);
        sleep(8 * SECOND).await;
        if term(world) != before || !ask(world, 1, Command::Add(1), LONG).await {
            world.fail("member 1 is cut off".into());
        }
        world.network.cuts.take();
        sleep(4 * SECOND).await;
        until("3 leads again", || world.leads(3)).await;
    });
}

#[test]
fn a_preferred_member_that_keeps_stalling_stops_leading() {
    check_with_preferred(Bug::ForgetsFailures, "too often", async |world| {
        let mut led = 0;
        for _ in 0..5 {
            led += usize::from(world.leads(3));
            world.machines.borrow()[&3].life.as_ref().expect("it runs").pause(SECOND);
            sleep(7 * SECOND).await;
        }
        if led > 2 {
            world.fail("the sick member leads too often".into());
        }
    });
}

#[test]
fn writes_and_renewals_outlast_resets_of_the_leaders_connections() {
    with_priorities(&[1; 3], async |world, leader| {
        world.network.parameters.borrow_mut().told = 1.0;
        let resets = async {
            for _ in 0..10 {
                let calls = others(world, leader).into_iter().map(|from| Cut::calls(from, leader));
                world.network.cuts.replace(calls.collect());
                sleep(Duration::from_millis(20)).await;
                world.network.cuts.take();
                sleep(Duration::from_millis(200)).await;
            }
        };
        let followers = others(world, leader);
        let renewing = replica(world, followers[0]);
        let (done, is_done) = oneshot::channel();
        world.machines.borrow()[&followers[0]].life.as_ref().expect("it runs").spawn(async move {
            let end = Instant::now() + 2 * SECOND;
            while Instant::now() < end {
                let renewed =
                    renewing.execute_v3(&mvcc::Command::Renew(1), Instant::now() + LONG).await;
                assert_eq!(renewed.map(|it| it.err()), Ok(Some(mvcc::Error::LeaseNotFound)));
            }
            _ = done.send(());
        });
        write_during(world, &followers, resets).await;
        assert_eq!(is_done.await, Ok(()));
    });
}

#[test]
fn a_member_with_priority_0_leads_only_if_no_other_can() {
    with_priorities(&[0, 1, 1], async |world, first| {
        assert_ne!(first, 1);
        let second = 5 - first;
        kill(world, first);
        until("the other one leads", || world.leads(second)).await;
        assert!(
            submit(world, 1, 1, world.keys[0].clone(), Command::Add(1).into(), LONG)
                .await
                .is_some()
        );
        // Of the two that run then, only member 1 has all entries.
        kill(world, second);
        start(world, first);
        until("1 leads", || world.leads(1)).await;
        until("it has handed over", || world.leads(first)).await;
    });
}

#[test]
fn a_leader_that_an_operator_has_chosen_stays_for_five_minutes() {
    with_priorities(&[0, 1, 2], async |world, _| {
        until("3 leads", || world.leads(3)).await;
        let (old, (done, is_done)) = (replica(world, 3), oneshot::channel());
        let life = world.machines.borrow()[&3].life.clone().expect("it runs");
        life.spawn(async move {
            _ = done.send(old.transfer_leadership(1, Instant::now() + LONG).await)
        });
        assert_eq!(is_done.await, Ok(true));
        sleep(5 * SECOND).await;
        assert!(world.leads(1));
        tokio::time::advance(Duration::from_secs(300)).await;
        sleep(5 * SECOND).await;
        until("3 leads again", || world.leads(3)).await;
    });
}
