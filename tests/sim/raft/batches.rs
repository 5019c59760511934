//! Commands that share a batch keep their own outcomes, also while the leader is replaced.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use futures::future::{join, join_all};
use kv::{Command, Key, Record, RequestError};
use raft::{LogCommand, ReplicaId, to_answer};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

use super::healing::heal;
use super::machine::LONGEST_ELECTION;
use super::network::Cut;
use super::replies::{replica, until};
use super::runner::run_script;
use super::world::World;

const MEMBERS: u64 = 3;
const BATCH: usize = 5;
const TIMEOUT: Duration = Duration::from_millis(700);

/// Increments each key, in one batch.
async fn increment(
    world: &World,
    id: ReplicaId,
    keys: &[Key],
) -> Vec<Result<Record, RequestError>> {
    let life = world.machines.borrow()[&id].life.clone().expect("none crashes");
    let replica = life.replica.get().expect("it has started").clone();
    let (keys, (answer, answered)) = (keys.to_vec(), oneshot::channel());
    life.spawn(async move {
        let add = |key: &Key| LogCommand::Submit(key.clone(), Command::Add(1).into());
        let results =
            replica
                .execute_all(keys.iter().map(add).collect(), Instant::now() + TIMEOUT, &|_| false);
        let results = results.await.into_iter().map(|it| Ok(to_answer(it?)?.outcome.after));
        let results: Vec<Result<Record, RequestError>> = results.collect();
        for (key, record) in keys.iter().zip(&results) {
            let Ok(record) = record else { continue };
            let local = replica.state().get(key).expect("it is readable").outcome.after;
            assert_eq!(&local, record, "a stale read must show the write");
        }
        answer.send(results).expect("the test waits");
    });
    answered.await.expect("it does not panic")
}

async fn check(world: &Rc<World>) {
    let (end, outcomes) = (Instant::now() + 7 * LONGEST_ELECTION, RefCell::new(Vec::new()));
    let send_batch = async |id: ReplicaId| {
        let key = |_| Key::try_from(format!("batch-{}", world.tick()).as_str()).expect("valid");
        let keys = Vec::from_iter((0..BATCH).map(key));
        let results = increment(world, id, &keys).await;
        assert_eq!(results.len(), BATCH);
        outcomes.borrow_mut().extend(keys.into_iter().zip(results));
    };
    let client = async |id: ReplicaId| {
        while Instant::now() < end {
            send_batch(id).await;
            sleep(Duration::from_millis(50)).await;
        }
    };
    let isolate_leader = async {
        sleep(LONGEST_ELECTION).await;
        let leader = (1..=MEMBERS).find(|id| world.leads(*id)).expect("there is a leader");
        let metrics = || replica(world, leader).metrics();
        let is_idle = || metrics().last_log_index == metrics().last_applied.map(|id| id.index);
        until("no entry is in flight", is_idle).await;
        let cuts = (1..=MEMBERS).flat_map(|id| [Cut::all(id, leader), Cut::all(leader, id)]);
        world.network.cuts.borrow_mut().extend(cuts);
        // Only the leader's own clients cannot learn what became of their writes.
        send_batch(leader).await;
    };
    join(join_all((1..=MEMBERS).map(client)), isolate_leader).await;
    heal(world).await.expect("it heals");
    let state = world.machines.borrow()[&1].replica().expect("none crashes").state().clone();
    let mut kinds = BTreeSet::new();
    for (key, outcome) in outcomes.take() {
        let stored = state.get(&key).expect("it is readable").outcome.after;
        let is_applied_once = stored.value.as_deref() == Some(&b"1"[..]);
        let (kind, is_right) = match &outcome {
            Ok(record) => ("done", is_applied_once && *record == stored),
            Err(RequestError::Unknown(_)) => ("unknown", is_applied_once || !stored.is_live()),
            Err(_) => ("failed", !stored.is_live()),
        };
        assert!(is_right, "{key} is {stored:?} after {outcome:?}");
        kinds.insert(kind);
    }
    assert_eq!(kinds, ["done", "failed", "unknown"].into());
}

#[test]
fn each_command_of_a_batch_is_applied_as_its_outcome_says() {
    for seed in 0..2 {
        let run = run_script(seed, None, false, async |world| {
            world.start_without_faults(MEMBERS).await.expect("it starts");
            check(world).await;
        });
        assert_eq!(run.result, Ok(()), "seed {seed}");
    }
}
