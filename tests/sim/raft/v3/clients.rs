//! Clients that run transactions, read, compact and hold leases.

use std::rc::Rc;

use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::{
    Compare, DeleteRangeRequest, Error, KeyValue, LeaseGrantRequest, PutRequest, RangeRequest,
    RequestOp, TxnRequest,
};
use mvcc::Command;
use raft::ReplicaId;
use rand::RngExt;
use seeds::pick;
use service::v3::{Login, Requirement};
use tokio::time::{Instant, timeout};

use super::access::USER;
use super::model::{Outcome, TTL};
use crate::raft::api::{Api, TIMEOUT};
use crate::raft::coordination::{knowing_a_leader, pause};
use crate::raft::network::Caller;
use crate::raft::parameters::Span;
use crate::raft::world::World;

const THINK: Span = Span(1, 60);
/// The second span makes a renewal race with the expiry, which an idle lessor finds late.
const RENEWAL_INTERVALS: [Span; 2] = [Span(100, 700), Span(1_950, 2_280)];
/// Transactions write all but the last.
const KEYS: [&str; 5] = ["a", "b/1", "b/2", "c", "d"];

pub async fn transact(world: Rc<World>) {
    let mut known = Vec::new();
    while !world.is_over() {
        pause(&world, THINK).await;
        if world.random().random_bool(0.25) {
            read(&world).await;
        } else if let Some(Outcome { revision, kvs, .. }) = write(&world, &known).await {
            // Compacting at a delete is where etcd went wrong.
            let has_put = kvs.iter().any(|kv| kv.mod_revision == revision);
            if world.random().random_bool(if has_put { 0.03 } else { 0.3 }) {
                execute(&world, Command::Compact(revision)).await;
            }
            known = kvs;
        }
    }
}

/// Grants a lease, attaches two keys, and renews it a few times.
pub async fn hold_lease(world: Rc<World>, id: i64) {
    execute(&world, Command::Grant(LeaseGrantRequest { id, ttl: TTL.as_secs() as i64 })).await;
    for key in [format!("leased/{id}/x"), format!("leased/{id}/y")] {
        let put = PutRequest { key: key.into(), lease: id, ..PutRequest::default() };
        execute(&world, Command::Put(put)).await;
    }
    let began = Instant::now();
    while began.elapsed() < TTL / 4 {
        let interval = *pick(&mut world.random(), &RENEWAL_INTERVALS);
        pause(&world, interval).await;
        renew(&world, id).await;
    }
}

/// Renews a lease as a keep-alive stream does, and checks the response.
pub async fn renew(world: &World, lease: i64) {
    let Some(id) = knowing_a_leader(world) else { return };
    let sent = Instant::now();
    let response = world.within(id, async move |_, api| api.v3().renew(vec![lease]).await).await;
    world.note(|| format!("{id} renews lease {lease}: {response:?}"));
    let Some(ttl) = response.and_then(|(mut ttls, _)| ttls.pop()) else { return };
    world.count(|counts| counts.v3_renewals += 1);
    world.check(|_| match world.model.borrow().renewed_at(lease) {
        Some(at) if at < sent => {
            Err(format!("lease {lease} was not renewed, and has the TTL {ttl}"))
        }
        None if ttl > 0 && sent.elapsed() < TTL => {
            Err(format!("lease {lease} has ended, and has a TTL"))
        }
        _ => Ok(()),
    });
}

fn all_keys() -> RangeRequest {
    RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() }
}

/// Writes adjacent keys, perhaps only if another one is unchanged, and then reads all keys. The
/// limit of that read carries the ID to the model.
fn draw_txn(world: &World, id: i64, known: &[KeyValue]) -> TxnRequest {
    let mut random = world.random();
    let first = random.random_range(0..KEYS.len() - 1);
    let end = random.random_range(first + 1..KEYS.len());
    let first_deleted = *pick(&mut random, &[first, first + 1, end]);
    let put = |key: &&'static str| {
        let (key, value) = ((*key).into(), id.to_string().into());
        Request::RequestPut(PutRequest { key, value, ..PutRequest::default() })
    };
    let (key, range_end) = (KEYS[first_deleted].into(), KEYS[end].into());
    let delete = Request::RequestDeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false });
    let read = Request::RequestRange(RangeRequest { limit: id, ..all_keys() });
    let success = KEYS[first..first_deleted].iter().map(put).chain([delete, read.clone()]);
    let guarded = *pick(&mut random, &KEYS);
    let revision = known.iter().find(|kv| kv.key == guarded).map_or(0, |kv| kv.mod_revision);
    let compare = random.random_bool(0.4).then(|| Compare {
        key: guarded.into(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..Compare::default()
    });
    TxnRequest {
        compare: compare.into_iter().collect(),
        success: success.map(|request| RequestOp { request: Some(request) }).collect(),
        failure: vec![RequestOp { request: Some(read) }],
    }
}

async fn write(world: &World, known: &[KeyValue]) -> Option<Outcome> {
    // Above the number of keys, so that as a limit it has no effect.
    let id = 100 + world.tick() as i64;
    let txn = draw_txn(world, id, known);
    let result = ask(world, async move |api| {
        // The common name of a certificate needs no password.
        api.v3().acting_for(Login::new(Requirement::User, None, Some(USER))).txn(txn).await
    });
    let outcome = match result.await? {
        // A member that has not applied the transaction cannot render its response.
        Err(error) if error == Error::Timeout || error.to_string().starts_with("applied at") => {
            return None;
        }
        Err(_) => None,
        Ok(mut response) => {
            let Some(Response::ResponseRange(range)) =
                response.responses.pop().and_then(|it| it.response)
            else {
                panic!("a transaction ends with a range");
            };
            world.count(|counts| counts.v3_transactions += 1);
            let revision = response.header.unwrap_or_default().revision;
            Some(Outcome { revision, succeeded: response.succeeded, kvs: range.kvs })
        }
    };
    world.note(|| {
        format!("transaction {id}: revision {:?}", outcome.as_ref().map(|it| it.revision))
    });
    world.check(|_| world.model.borrow_mut().check_write(id, outcome.as_ref()));
    outcome
}

/// Reads the present, and a recent revision.
async fn read(world: &World) {
    let least = world.model.borrow().acknowledged;
    let past = (least - world.random().random_range(0..5)).max(1);
    let Some(id) = knowing_a_leader(world) else { return };
    let Some(life) = world.machines.borrow()[&id].life.as_ref().map(|it| it.number) else { return };
    let read = ask_replica(world, id, async move |api| {
        let current = api.v3().range(all_keys()).await;
        let earlier = RangeRequest { revision: past, serializable: true, ..all_keys() };
        let has_quorum = !matches!(current, Err(Error::Timeout | Error::NoLeader | Error::Stopped));
        if has_quorum { Some([current, api.v3().range(earlier).await]) } else { None }
    });
    let Some(Some([current, earlier])) = read.await else { return };
    if world.is_crashing(Caller { id, life }) && (current.is_err() || earlier.is_err()) {
        return;
    }
    world.check(|_| {
        let (mut model, current) =
            (world.model.borrow_mut(), current.map_err(|it| it.to_string())?);
        model.check_read(least, current.header.unwrap_or_default().revision, &current.kvs)?;
        match earlier {
            Err(Error::Compacted) if model.compactions.last() > Some(&past) => Ok(()),
            earlier => model.check_read(past, past, &earlier.map_err(|it| it.to_string())?.kvs),
        }
    });
}

/// Sends a command whose effect the model checks in the replicas' state. Returns whether it is done.
pub async fn execute(world: &World, command: Command) -> bool {
    world.note(|| format!("a client sends {command:?}"));
    matches!(ask(world, async move |api| api.v3().execute(command).await).await, Some(Ok(_)))
}

/// Runs a request in any replica. `None` if there is no response.
pub async fn ask<T: 'static>(
    world: &World,
    request: impl AsyncFnOnce(Api) -> T + 'static,
) -> Option<T> {
    ask_replica(world, knowing_a_leader(world)?, request).await
}

async fn ask_replica<T: 'static>(
    world: &World,
    id: ReplicaId,
    request: impl AsyncFnOnce(Api) -> T + 'static,
) -> Option<T> {
    // A client that leaves early withdraws its command from a batch that others still wait for.
    let leaves_early = !world.is_over() && world.random().random_bool(0.2);
    let patience = if leaves_early { TIMEOUT / 8 } else { 2 * TIMEOUT };
    let call = world.within(id, async move |_, api| timeout(patience, request(api)).await.ok());
    timeout(2 * TIMEOUT, call).await.ok()??
}
