//! The decisions that we make in openraft's stead. Random faults hardly ever produce the schedules
//! that test them, so each is a script that must pass, and must fail with its planted bug.

use std::rc::Rc;
use std::time::Duration;

use futures::future::{join, join_all};
use kv::{Command, Key};
use raft::{Call, Job, Message, ReplicaId, Reply, TransferRequest};
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::healing::heal;
use super::machine::{LONGEST_ELECTION, Replica, crash, start};
use super::network::Cut;
use super::parameters::Span;
use super::runner::run_script;
use super::statistics::Statistics;
use super::world::World;
use crate::bugs::Bug;

const SEEDS: u64 = 3;
const SHORT: Duration = Duration::from_millis(150);
pub const LONG: Duration = Duration::from_secs(2);

/// Runs a script on an idle cluster. It gets the leader, and then the followers in the order in
/// which they campaign.
fn check<const MEMBERS: usize>(
    bug: Bug,
    sign: &str,
    script: impl AsyncFn(&Rc<World>, [ReplicaId; MEMBERS]) + Sync,
) {
    check_with(false, bug, sign, script);
}

/// The same, with self-repair or without.
pub fn check_with<const MEMBERS: usize>(
    repairs: bool,
    bug: Bug,
    sign: &str,
    script: impl AsyncFn(&Rc<World>, [ReplicaId; MEMBERS]) + Sync,
) {
    check_after(|world| world.repairs.set(repairs), bug, sign, script);
}

/// The same, in a world that `prepare` has changed before the members start.
pub fn check_after<const MEMBERS: usize>(
    prepare: impl Fn(&World) + Sync,
    bug: Bug,
    sign: &str,
    script: impl AsyncFn(&Rc<World>, [ReplicaId; MEMBERS]) + Sync,
) {
    let run = |seed, is_planted: bool| run(seed, &prepare, is_planted.then_some(bug), &script);
    assert_eq!(seeds::run_many(0..SEEDS, |seed| run(seed, false)).1, None);
    seeds::assert_shows(bug, SEEDS, &[sign], |seed| run(seed, true));
}

/// Runs a script for a rule that openraft itself keeps, so that no bug can be planted.
pub fn check_clean<const MEMBERS: usize>(
    script: impl AsyncFn(&Rc<World>, [ReplicaId; MEMBERS]) + Sync,
) {
    assert_eq!(seeds::run_many(0..SEEDS, |seed| run(seed, |_| (), None, &script)).1, None);
}

fn run<const MEMBERS: usize>(
    seed: u64,
    prepare: impl Fn(&World),
    bug: Option<Bug>,
    script: &impl AsyncFn(&Rc<World>, [ReplicaId; MEMBERS]),
) -> seeds::Run<Statistics> {
    let run = run_script(seed, bug, false, async |world| {
        prepare(world);
        let members = start_with_leader_first(world, MEMBERS).await;
        script(world, members.try_into().expect("all are members")).await;
        heal(world).await;
    });
    (run.statistics, run.result)
}

/// Not generic, so that it is compiled once rather than for each script.
async fn start_with_leader_first(world: &Rc<World>, count: usize) -> Vec<ReplicaId> {
    let mut members = world.start_without_faults(count as u64).await.expect("it starts");
    sleep(LONG).await;
    members.sort_by_key(|id| !world.leads(*id));
    members
}

pub fn replica(world: &World, id: ReplicaId) -> Replica {
    world.machines.borrow()[&id].replica().expect("it runs").clone()
}

pub fn hang_at(world: &World, id: ReplicaId, job: Option<fn(&Job) -> bool>) {
    world.machines.borrow_mut().get_mut(&id).expect("it is a member").hangs_at = job;
}

/// Replaces all cuts by a partition.
pub fn separate(world: &World, some: &[ReplicaId], others: &[ReplicaId]) {
    let pairs = some.iter().flat_map(|one| others.iter().map(move |other| (*one, *other)));
    let cuts = pairs.flat_map(|(one, other)| [Cut::all(one, other), Cut::all(other, one)]);
    *world.network.cuts.borrow_mut() = cuts.collect();
}

/// Replaces all cuts: these callers cannot call that member, but do reply to it.
fn deafen(world: &World, id: ReplicaId, callers: &[ReplicaId]) {
    *world.network.cuts.borrow_mut() = callers.iter().map(|from| Cut::calls(*from, id)).collect();
}

pub async fn until(what: &str, holds: impl Fn() -> bool) {
    let deadline = Instant::now() + 20 * LONGEST_ELECTION;
    while !holds() {
        assert!(Instant::now() < deadline, "the script expects that {what}");
        sleep(Duration::from_millis(1)).await;
    }
}

/// Whether a command is done in time.
pub async fn ask(world: &Rc<World>, id: ReplicaId, command: Command, timeout: Duration) -> bool {
    submit(world, id, id, world.keys[0].clone(), command.into(), timeout).await.is_some()
}

/// A transfer that the leader knows nothing of stands for clocks that end its lease early.
#[test]
fn a_minority_serves_no_reads_while_its_leader_still_has_a_lease() {
    let script = async |world: &Rc<World>, [old, follower, new, a, b]: [ReplicaId; 5]| {
        separate(world, &[old, follower], &[new, a, b]);
        let call = async |cluster, call| {
            let serving = world.serve(new, old, vec![Message { cluster, call }]).expect("it runs");
            serving.await.expect("it replies").remove(0)
        };
        let Reply::Identity(identity) = call(None, Call::Identify).await else { panic!() };
        let transfer = TransferRequest::new(replica(world, old).metrics().vote, new, None);
        call(identity.cluster, Call::TransferLeader(transfer)).await;
        until("the majority has a leader", || world.leads(new)).await;
        assert!(ask(world, new, Command::Add(1), SHORT).await);
        ask(world, follower, Command::Get, SHORT).await;
    };
    check(Bug::AnyFollowerIsQuorum, "not linearizable", script);
}

#[test]
fn a_read_does_not_commit_the_first_entry_of_a_term() {
    let script = async |world: &Rc<World>, [old, new, follower]: [ReplicaId; 3]| {
        hang_at(world, new, Some(|job| matches!(job, Job::Append(..))));
        separate(world, &[old], &[new, follower]);
        until("the first follower is elected", || world.leads(new)).await;
        // Only the follower's disk gets the entry, and the next leader replaces it.
        sleep(SHORT).await;
        ask(world, follower, Command::Get, SHORT).await;
        crash(world, new);
        hang_at(world, new, None);
        separate(world, &[follower], &[old, new]);
        start(world, new);
        assert!(ask(world, old, Command::Get, 3 * LONG).await);
    };
    check(Bug::CommitsReadIndex, "applies", script);
}

#[test]
fn a_reply_commits_nothing_that_an_earlier_leader_has_left() {
    let script = async |world: &Rc<World>, [old, follower, a, b, c]: [ReplicaId; 5]| {
        separate(world, &[old, follower], &[a, b, c]);
        assert!(!ask(world, old, Command::Add(1), SHORT).await);
        until("the majority has a leader", || [a, b, c].iter().any(|id| world.leads(*id))).await;
        separate(world, &[follower], &[old, a, b, c]);
        let is_deposed = || replica(world, old).leader().is_some_and(|leader| leader != old);
        until("the old leader follows", is_deposed).await;
        // The old leader refers the follower to the new one, whose entries do not reach it.
        deafen(world, follower, &[old, a, b, c]);
        assert!(ask(world, follower, Command::Add(2), LONG).await);
    };
    // openraft checks this too, so the script must pass with our own check and without it.
    for bug in [None, Some(Bug::CommitsEarlierLog)] {
        assert_eq!(seeds::run_many(0..SEEDS, |seed| run(seed, |_| (), bug, &script)).1, None);
    }
}

/// Figure 8 of the paper, in which the follower that has forwarded the write leads the second term.
#[test]
fn a_reply_commits_nothing_that_its_receiver_has_appended_as_a_later_leader() {
    let script = async |world: &Rc<World>, [old, follower, voter]: [ReplicaId; 3]| {
        // It wins, appends the first entry of its term, and then waits for its disk.
        hang_at(world, follower, Some(|job| matches!(job, Job::SaveVote(it, _) if it.committed)));
        *world.network.cuts.borrow_mut() = [follower, voter].map(|id| Cut::calls(old, id)).into();
        let (term, applied) =
            (replica(world, old).term(), || replica(world, old).state().summary().applied.index());
        let before = applied();
        let elections = async {
            until("the voter has voted", || replica(world, voter).term() > term).await;
            deafen(world, follower, &[old, voter]);
            until("the old leader commits the write", || applied() > before).await;
            sleep(SHORT).await;
            hang_at(world, follower, None);
        };
        assert!(join(ask(world, follower, Command::Add(1), LONG), elections).await.0);
    };
    check(Bug::CommitsLaterLog, "applies", script);
}

#[test]
fn a_follower_with_a_busy_disk_acknowledges_no_entries() {
    let script = async |world: &Rc<World>, [old, busy, other]: [ReplicaId; 3]| {
        hang_at(world, busy, Some(|job| matches!(job, Job::Append(..))));
        separate(world, &[other], &[old, busy]);
        ask(world, old, Command::Add(1), SHORT).await;
        crash(world, busy);
        hang_at(world, busy, None);
        separate(world, &[old], &[busy, other]);
        start(world, busy);
        assert!(ask(world, other, Command::Get, 3 * LONG).await);
    };
    check_clean(script);
}

#[test]
fn a_follower_counts_towards_the_quorum_while_its_disk_is_busy_but_not_once_it_hangs() {
    check_clean(async |world: &Rc<World>, [leader, busy, other]: [ReplicaId; 3]| {
        hang_at(world, busy, Some(|job| matches!(job, Job::Append(..))));
        separate(world, &[other], &[leader, busy]);
        assert!(!ask(world, leader, Command::Add(1), LONGEST_ELECTION * 2).await);
        assert!(ask(world, leader, Command::Get, SHORT).await);
        until("the leader steps down", || replica(world, leader).leader() != Some(leader)).await;
        hang_at(world, busy, None);
    });
}

#[test]
fn a_snapshot_counts_as_installed_only_if_the_log_has_its_last_entry() {
    let script = async |world: &Rc<World>, [leader, behind, other]: [ReplicaId; 3]| {
        separate(world, &[behind], &[leader, other]);
        write_until_snapshot_is_needed(world, leader, behind).await;
    };
    check(Bug::SkipsSnapshot, "is broken", script);
}

#[test]
fn a_forwarded_write_that_a_snapshot_may_contain_is_not_sent_again() {
    let script = async |world: &Rc<World>, [old, follower, new]: [ReplicaId; 3]| {
        // Its write arrives, but neither the reply nor the entry comes back.
        *world.network.cuts.borrow_mut() = [old, new].map(|id| Cut::all(id, follower)).into();
        let overtake = async {
            sleep(SHORT).await;
            assert!(replica(world, old).transfer_leadership(new, Instant::now() + LONG).await);
            write_until_snapshot_is_needed(world, new, follower).await;
            world.network.cuts.borrow_mut().clear();
        };
        join(ask(world, follower, Command::Add(1), 10 * LONG), overtake).await;
        assert!(ask(world, new, Command::Get, LONG).await);
    };
    check(Bug::OverlooksSnapshots, "not linearizable", script);
}

/// Writes until the leader has purged entries that a follower lacks.
async fn write_until_snapshot_is_needed(world: &Rc<World>, leader: ReplicaId, behind: ReplicaId) {
    let last = replica(world, behind).metrics().last_log_index.map(|index| index + 3);
    while replica(world, leader).metrics().purged.map(|id| id.index) <= last {
        assert!(ask(world, leader, Command::Add(1), LONG).await);
    }
}

/// A follower waits for a message that was overtaken, but not for as long as these take.
#[test]
fn an_overtaken_message_does_not_look_like_a_lost_log() {
    let script = async |world: &Rc<World>, [leader, ..]: [ReplicaId; 3]| {
        world.network.parameters.borrow_mut().delay = Span(10, 10);
        // Until the probes have shown the distance.
        sleep(LONG).await;
        {
            let mut network = world.network.parameters.borrow_mut();
            (network.slow, network.slow_delay) = (0.05, Span(250, 250));
        }
        let write = async |number: u32| {
            sleep(number * Duration::from_millis(10)).await;
            let key = Key::try_from(format!("overtaken-{number}").as_str()).expect("a valid key");
            submit(world, number.into(), leader, key, Command::Add(1).into(), LONG).await
        };
        join_all((0..40).map(write)).await;
    };
    check(Bug::ReportsEarlyConflicts, "is broken", script);
}
