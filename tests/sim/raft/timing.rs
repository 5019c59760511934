//! How many round trips requests take when the members are far apart.

use std::rc::Rc;
use std::time::Duration;

use futures::future::join_all;
use kv::{Command, Key};
use raft::ReplicaId;
use tokio::time::{Instant, sleep};

use super::clients::submit;
use super::parameters::Span;
use super::runner::run_script;
use super::world::World;

const ROUND_TRIP: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(3);

/// The median time of the commands of clients that ask at unrelated moments.
async fn median(world: &Rc<World>, member: ReplicaId, clients: u64, command: Command) -> Duration {
    let client = async |client: u64| {
        let key = Key::try_from(format!("far-{member}-{client}").as_str()).expect("a valid key");
        let mut times = Vec::new();
        for _ in 0..6 {
            let pause = Span(1, 60).draw(&mut world.random());
            sleep(pause).await;
            let (began, submission) = (Instant::now(), command.clone().into());
            let done = submit(world, client, member, key.clone(), submission, TIMEOUT).await;
            assert!(done.is_some(), "{command:?} failed at member {member}");
            times.push(began.elapsed());
        }
        times
    };
    let mut times = join_all((0..clients).map(client)).await.concat();
    times.sort_unstable();
    times[times.len() / 2]
}

/// Runs a script with the leader and a follower, on seeds with fast disks. Messages vary by up to
/// `jitter_ms` in each direction.
fn far_apart(jitter_ms: u64, script: impl AsyncFn(&Rc<World>, ReplicaId, ReplicaId)) {
    let mut runs = 0;
    for seed in 0..64 {
        let run = run_script(seed, None, false, async |world| {
            if runs == 2 || world.parameters.storage.1 > 1 {
                return;
            }
            runs += 1;
            let members = world.start_without_faults(3).await.expect("it starts");
            let one_way = ROUND_TRIP.as_millis() as u64 / 2;
            world.network.parameters.borrow_mut().delay = Span(one_way - jitter_ms, one_way);
            // Until the probes have shown the distance.
            sleep(Duration::from_secs(3)).await;
            let (leaders, followers): (Vec<_>, Vec<_>) =
                members.into_iter().partition(|id| world.leads(*id));
            script(world, leaders[0], followers[0]).await;
        });
        assert_eq!(run.result, Ok(()), "seed {seed}");
    }
    assert_eq!(runs, 2);
}

fn assert_round_trips(took: Duration, most: f64, what: &str) {
    let round_trips = took.div_duration_f64(ROUND_TRIP);
    println!("{what}: {round_trips:.2} round trips");
    assert!(round_trips <= most, "{what} took {round_trips:.2} round trips");
}

#[test]
fn writes_do_not_wait_for_earlier_ones() {
    far_apart(0, async |world, leader, follower| {
        for clients in [1, 4, 24] {
            let took = median(world, leader, clients, Command::Add(1)).await;
            assert_round_trips(took, 1.2, &format!("a write of {clients} clients at the leader"));
        }
        let took = median(world, follower, 4, Command::Add(1)).await;
        assert_round_trips(took, 2.2, "a write at a follower");
    });
}

#[test]
fn entries_that_overtake_each_other_are_not_sent_again() {
    far_apart(30, async |world, leader, _| {
        let took = median(world, leader, 24, Command::Add(1)).await;
        assert_round_trips(took, 1.2, "a write with reordering");
    });
}

#[test]
fn a_follower_that_completes_the_quorum_reads_in_one_round_trip() {
    far_apart(0, async |world, _, follower| {
        assert_round_trips(median(world, follower, 1, Command::Get).await, 1.1, "a read");
    });
}
