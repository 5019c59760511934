//! Clients that send one batch of commands after the other, most of them batches of one.

use std::rc::Rc;

use futures::future::join_all;
use kv::{Compare, Key, KeyResponse, Record, RequestError, RequestId, Submission};
use linearizability::{End, Observation, Seen};
use raft::ReplicaId;
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IteratorRandom;
use seeds::draw_command;
use tokio::sync::oneshot;
use tokio::time::{Duration, Instant, sleep};

use super::world::World;

/// How much later than its deadline an answer may come.
const LATE: Duration = Duration::from_millis(20);

/// How many operations all clients start.
const MAX_OPERATIONS: u64 = 500;
/// The most commands that a client sends together.
const MAX_BATCH: u32 = 4;
/// How often a request is asked for again.
const MAX_RETRIES: u32 = 3;
/// After so many operations of unknown end on each key, clients rest.
const MAX_UNKNOWN: u64 = 40;

/// A client waits for the outcomes of one batch before it sends the next.
pub async fn ask(world: Rc<World>, client: u64) {
    let (mut seen, mut number) = (Record::default(), client * 1_000_000);
    while !world.is_over() && can_be_judged(&world) {
        let is_batch = world.random().random_bool(world.parameters.batches);
        let count = if is_batch { world.random().random_range(2..=MAX_BATCH) } else { 1 };
        let pause = world.parameters.think.draw(&mut world.random());
        sleep(pause * count).await;
        let timeout = world.parameters.timeout.draw(&mut world.random());
        let id = any_machine(&world);
        let batch = (0..count).map(|slot| {
            number += 1;
            // A request id names a client that has one request in flight.
            let client = client * u64::from(MAX_BATCH) + u64::from(slot);
            let (key, submission) = draw_request(&world, client, number, &seen);
            submit(&world, client, id, key, submission, timeout)
        });
        let records = join_all(batch).await;
        seen = records.into_iter().flatten().next_back().unwrap_or(seen);
    }
}

fn draw_request(world: &World, client: u64, number: u64, seen: &Record) -> (Key, Submission) {
    let random = &mut *world.random();
    let key = world.keys.iter().choose(random).expect("there is a key").clone();
    let command = draw_command(random, &world.parameters.weights, seen, number, draw_compare);
    let name = RequestId::numbered(&format!("c{client}"), number).ok();
    (key, Submission::new(command, name.filter(|_| random.random_bool(world.parameters.named))))
}

fn any_machine(world: &World) -> ReplicaId {
    let ids: Vec<ReplicaId> = world.machines.borrow().keys().copied().collect();
    *ids.iter().choose(&mut *world.random()).expect("there is a machine")
}

/// Whether the history is short and clear enough to search all orders of it.
fn can_be_judged(world: &World) -> bool {
    let counts = world.counts();
    counts.operations < MAX_OPERATIONS && counts.unknown < MAX_UNKNOWN * world.keys.len() as u64
}

/// Runs a command on a replica and notes what came of it; gives the record
/// when that is known. A replica that is down was not asked. When nobody can
/// tell the outcome of a request with a name, it may be asked for again: it is
/// one operation.
pub async fn submit(
    world: &Rc<World>,
    client: u64,
    id: ReplicaId,
    key: Key,
    submission: Submission,
    timeout: Duration,
) -> Option<Record> {
    world.machines.borrow()[&id].replica()?;
    let command = submission.command.clone();
    let operation = world.history.borrow_mut().call(client, key.clone(), command, world.tick());
    world.count(|counts| counts.operations += 1);
    let mut result = ask_once(world, client, id, &key, &submission, timeout).await;
    let mut retries = 0;
    while result.as_ref().is_err_and(|rejection| retries > 0 || is_unknown(rejection))
        && submission.id_to_remember().is_some()
        && retries < MAX_RETRIES
        && world.random().random_bool(0.8)
    {
        retries += 1;
        world.count(|counts| counts.retried += 1);
        let pause = world.parameters.think.draw(&mut world.random());
        sleep(pause).await;
        let id = any_machine(world);
        result = ask_once(world, client, id, &key, &submission, timeout).await;
    }
    let (end, record) = match result {
        Ok(answer) => {
            world.count(|counts| {
                counts.done += 1;
                counts.retried_and_done += u64::from(retries > 0);
            });
            let outcome = &answer.outcome;
            world.check(|invariants| invariants.indices_are_unique.shows(&key, outcome));
            // Indices count the changes of all keys: the model's do not.
            let value =
                |record: &Record| Seen { value: Some(record.value.clone()), ..Seen::default() };
            let observation = Observation {
                verdict: Some(outcome.verdict),
                before: value(&outcome.before),
                after: value(&outcome.after),
            };
            (End::Returned { at: world.tick(), observation }, Some(outcome.after.clone()))
        }
        // A retry that has failed tells nothing of the tries before.
        Err(rejection) if retries > 0 || is_unknown(&rejection) => {
            world.count(|counts| counts.unknown += 1);
            (End::Unknown, None)
        }
        Err(_) => {
            world.count(|counts| counts.failed += 1);
            (End::Failed, None)
        }
    };
    world.history.borrow_mut().end(operation, end);
    record
}

/// Asks a replica, which takes no longer than its deadline.
async fn ask_once(
    world: &Rc<World>,
    client: u64,
    id: ReplicaId,
    key: &Key,
    submission: &Submission,
    timeout: Duration,
) -> Result<KeyResponse, RequestError> {
    let (answer, answered) = oneshot::channel();
    let deadline = Instant::now() + timeout;
    {
        let machines = world.machines.borrow();
        let down = || RequestError::Failed("it is down".into());
        let life = machines[&id].life.as_ref().ok_or_else(down)?;
        let api = life.api.get().ok_or_else(down)?.clone();
        let (key, submission) = (key.clone(), submission.clone());
        world.note(|| format!("client {client} asks {id}: {submission:?} {key}"));
        life.spawn(async move {
            let result = api.service.submit_within(key, submission, timeout).await;
            // A client that is gone changes nothing.
            let _ = answer.send(result);
        });
    }
    let answer = answered.await;
    world.note(|| format!("client {client} hears from {id}: {answer:?}"));
    if Instant::now() > deadline + LATE {
        world.fail(format!("replica {id} answers client {client} long after its deadline"));
    }
    if let Ok(Err(rejection @ (RequestError::IdReused | RequestError::Superseded))) = &answer {
        world
            .fail(format!("replica {id} rejects the request ID of client {client}: {rejection:?}"));
    }
    world.observe(id);
    answer.unwrap_or_else(|_| Err(RequestError::Unknown("it has crashed".into())))
}

fn is_unknown(rejection: &RequestError) -> bool {
    matches!(rejection, RequestError::Unknown(_))
}

/// By the value only, as the model's indices are not those of the replicas.
fn draw_compare(_: &mut SmallRng, seen: &Record) -> Compare {
    Compare { value: seen.value.clone(), index: None }
}
