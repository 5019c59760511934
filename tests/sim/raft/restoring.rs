//! Restores and merges through replicas that lag or hang, beside clients that write.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use etcd_proto::PutRequest;
use identity::{FeatureLevel, Raise, RestoreMark, RestoreStep};
use kv::v2::{Operation, Write};
use kv::{Command, RequestError};
use raft::{ReplicaId, RestoreBatch};
use rand::RngExt;
use seeds::restores::{Request, Restores};
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

use super::coordination::{knowing_a_leader, pause};
use super::faults::disturb;
use super::healing::heal;
use super::machine::Replica;
use super::parameters::Span;
use super::tasks::spawn_local;
use super::world::World;

const PAUSE: Span = Span(1, 40);
const HANG: Span = Span(0, 900);
const TIMEOUT: Duration = Duration::from_millis(200);
/// By then a healed cluster must have ended the last run.
const ABORT_DEADLINE: Duration = Duration::from_secs(20);

type Tool = Rc<RefCell<Restores>>;

/// Restores under faults, heals, and aborts what is unfinished. Returns the members.
pub async fn exercise(world: &Rc<World>) -> Option<Vec<ReplicaId>> {
    let tool = Tool::default();
    let works = vec![
        spawn_local(restore(world.clone(), tool.clone())),
        spawn_local(write(world.clone(), tool.clone())),
        spawn_local(disturb(world.clone())),
    ];
    world.heal_after(works).await?;
    if timeout(ABORT_DEADLINE, restore(world.clone(), tool.clone())).await.is_err() {
        world.fail("a restore cannot be aborted".into());
        return None;
    }
    world.count(|counts| counts.restores += tool.borrow().finished);
    // Requests that hang must not arrive in a later period.
    sleep(Duration::from_millis(HANG.1) + TIMEOUT).await;
    heal(world).await
}

/// Runs the tool until the period is over. If it is over already, until the tool is idle.
async fn restore(world: Rc<World>, tool: Tool) {
    let is_ending = world.is_over();
    while is_ending || !world.is_over() {
        pause(&world, PAUSE).await;
        let Some(request) = tool.borrow_mut().next(&mut world.random(), is_ending) else { return };
        world.note(|| format!("the restore asks for {request:?}"));
        let one_in = if matches!(request, Request::Batch { .. }) { 2 } else { 4 };
        let hangs = !is_ending && world.random().random_ratio(1, one_in);
        let hang = if hangs { HANG.draw(&mut world.random()) } else { Duration::ZERO };
        match request {
            Request::Mark(step) => {
                let made = ask(&world, async move |replica| make(replica, step, hang).await.ok());
                if let Some(mark) = made.await {
                    tool.borrow_mut().on_mark(mark, &mut world.random());
                }
            }
            Request::Batch { run, key, value } => {
                let writes = vec![Write::new(key.as_str(), Operation::Set, value)];
                let loaded = ask(&world, async move |replica| {
                    sleep(hang).await;
                    replica.restore(run, RestoreBatch::Nodes(writes), deadline()).await.ok()
                });
                let is_done = loaded.await.is_some();
                world.count(|counts| counts.abandoned_batches += u64::from(!is_done));
                tool.borrow_mut().on_batch(is_done);
            }
        }
    }
}

/// Makes a step as a node does, which may hang between its check and the raise.
async fn make(
    replica: Replica,
    step: Option<RestoreStep>,
    hang: Duration,
) -> Result<RestoreMark, raft::ChangeError> {
    let confirmed_mark = async || {
        replica.catch_up(deadline()).await?;
        Ok::<_, RequestError>(replica.state().restore_mark())
    };
    if replica.state().feature_level() < FeatureLevel::NEWEST {
        replica.raise(Raise::FeatureLevel(FeatureLevel::NEWEST), deadline()).await?;
    }
    let mark = confirmed_mark().await?;
    let Some(raised) = step.and_then(|step| step.raise_at(mark)) else { return Ok(mark) };
    sleep(hang).await;
    replica.raise(Raise::Restore(raised), deadline()).await?;
    Ok(confirmed_mark().await?)
}

/// Writes through every API, without the check that a node makes on receipt.
async fn write(world: Rc<World>, tool: Tool) {
    while !world.is_over() {
        pause(&world, PAUSE).await;
        let id = tool.borrow().id(&mut world.random());
        let (key, api) = (id.key.clone(), world.random().random_range(0..5));
        let value = bytes::Bytes::from(world.tick().to_string());
        let written = ask(&world, async move |replica| match api {
            0 => {
                let put = PutRequest { key: "r".into(), value, ..PutRequest::default() };
                let put = mvcc::Command::Put(put);
                replica.execute_v3(&put, deadline()).await.ok()?.ok().map(|_| None)
            }
            1 | 2 => {
                let answer = replica.submit(key, Command::Set(value).into(), deadline()).await;
                Some(answer.ok()?.outcome.before.value)
            }
            _ => {
                let write = Write::new(key.as_str(), Operation::Set, value);
                let event = replica.write_node(write, deadline()).await.ok()?.value;
                Some(event.prev_node.and_then(|node| node.value))
            }
        });
        let Some(before) = written.await else { continue };
        world.check(|_| match api {
            0 => tool.borrow().check_admitted(&id),
            _ => tool.borrow_mut().check_write(&id, before.as_ref()),
        });
    }
}

/// Runs a request in any replica. It goes on there after its sender has given up.
async fn ask<T: 'static>(
    world: &World,
    request: impl AsyncFnOnce(Replica) -> Option<T> + 'static,
) -> Option<T> {
    let life = world.machines.borrow()[&knowing_a_leader(world)?].life.clone()?;
    let (replica, (response, result)) = (life.replica.get()?.clone(), oneshot::channel());
    life.spawn(async move { drop(response.send(request(replica).await)) });
    drop(life);
    timeout(TIMEOUT, result).await.ok()?.ok()?
}

fn deadline() -> Instant {
    Instant::now() + TIMEOUT
}
