//! The queue behind locks and elections, compatible with etcd's `concurrency` package.
//!
//! Each contender puts `NAME/LEASE`, and the oldest key wins. A waiter watches only its predecessor
//! and itself, so a release wakes one waiter.

use bytes::Bytes;
use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::watch_create_request::FilterType;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    Code, Compare, DeleteRangeRequest, Error, Event, LeaseGrantRequest, PutRequest, RangeRequest,
    RequestOp, ResponseHeader, TxnRequest, WatchCreateRequest,
};
use tokio::sync::oneshot;

use super::kv;
use crate::actors::{V3, WatchStream};
use crate::config::Role;
use crate::grpc::call::Call;

/// The TTL of the lease that a contender without one is given, as in etcd. Nobody renews it.
const DEFAULT_TTL_SECONDS: i64 = 60;

/// The key of a contender.
#[derive(Clone)]
pub struct Entry {
    pub key: Bytes,
    pub create_revision: i64,
    pub lease: i64,
}

/// Reads the oldest key of a queue.
pub fn first(name: &[u8]) -> RangeRequest {
    RangeRequest {
        key: [name, b"/"].concat().into(),
        // '0' follows '/'.
        range_end: [name, b"0"].concat().into(),
        limit: 1,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        ..RangeRequest::default()
    }
}

/// Runs `request` only if `key` still has this create revision.
pub fn if_created_at(key: Bytes, revision: i64, request: Request) -> TxnRequest {
    if_equal(key, CompareTarget::Create, TargetUnion::CreateRevision(revision), request)
}

fn if_equal(key: Bytes, target: CompareTarget, value: TargetUnion, request: Request) -> TxnRequest {
    let compare =
        Compare { key, target: target.into(), target_union: Some(value), ..Compare::default() };
    let success = vec![RequestOp { request: Some(request) }];
    TxnRequest { compare: vec![compare], success, failure: Vec::new() }
}

pub fn delete(key: Bytes) -> Request {
    Request::RequestDeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
}

/// Joins a queue and waits to be first. The entry was first at the revision of the header.
pub async fn acquire(
    call: &Call,
    name: &[u8],
    lease: i64,
    value: Bytes,
) -> Result<(Entry, ResponseHeader), Error> {
    let queue = first(name);
    call.authorize(Role::Write, &queue.key, &queue.range_end)?;
    let (mut sender, result) = oneshot::channel();
    let call = call.clone();
    // A task, so that the entry of a client that leaves is withdrawn and does not block the queue.
    actix::spawn(async move {
        let mut waiter = match join(&call, &queue.key, lease, value).await {
            Ok(waiter) => waiter,
            Err(error) => return drop(sender.send(Err(error))),
        };
        let header = tokio::select! {
            header = wait(&call, queue, &mut waiter) => header,
            () = sender.closed() => Err(Error::Stopped),
        };
        let has_failed = header.is_err();
        if sender.send(header.map(|header| (waiter.entry.clone(), header))).is_err() || has_failed {
            waiter.withdraw(call.v3()).await;
        }
    });
    result.await.map_err(|_| Error::Stopped)?
}

async fn wait(
    call: &Call,
    queue: RangeRequest,
    waiter: &mut Waiter,
) -> Result<ResponseHeader, Error> {
    let entry = &waiter.entry;
    let predecessor = Request::RequestRange(RangeRequest {
        sort_order: SortOrder::Descend.into(),
        max_create_revision: entry.create_revision - 1,
        keys_only: true,
        ..queue
    });
    // One linearizable read shows both that nobody is ahead and that the lease survived the wait.
    let check = if_created_at(entry.key.clone(), entry.create_revision, predecessor);
    loop {
        let mut checked = kv::txn(call.clone(), check.clone()).await?;
        let header = checked.header.unwrap_or_default();
        let Some(Response::ResponseRange(mut ahead)) =
            checked.responses.pop().and_then(|op| op.response)
        else {
            return Err(Error::new(Code::Unknown, "mutex: session is expired"));
        };
        let Some(ahead) = ahead.kvs.pop() else { return Ok(header) };
        waiter.may_hold_already = false;
        await_delete(call.v3(), [ahead.key, entry.key.clone()], header.revision + 1).await?;
    }
}

/// Puts the contender's key. An existing key keeps its position.
async fn join(call: &Call, prefix: &[u8], mut lease: i64, value: Bytes) -> Result<Waiter, Error> {
    if lease == 0 {
        lease =
            call.v3().lease_grant(LeaseGrantRequest { id: 0, ttl: DEFAULT_TTL_SECONDS }).await?.id;
    }
    let suffix = format!("{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs());
    let key = Bytes::from([prefix, suffix.as_bytes()].concat());
    let put = PutRequest { key: key.clone(), value, lease, prev_kv: true, ..PutRequest::default() };
    let put = kv::put(call.clone(), put).await?;
    let mod_revision = put.header.unwrap_or_default().revision;
    let create_revision = put.prev_kv.map_or(mod_revision, |kv| kv.create_revision);
    let may_hold_already = create_revision < mod_revision;
    Ok(Waiter { entry: Entry { key, create_revision, lease }, mod_revision, may_hold_already })
}

/// Waits until one of the keys is deleted, or compaction has hidden whether it was.
async fn await_delete(v3: &V3, keys: [Bytes; 2], start_revision: i64) -> Result<(), Error> {
    let mut stream = v3.watches().open();
    for key in keys {
        let filters = vec![FilterType::Noput.into()];
        let create = WatchCreateRequest { key, start_revision, filters, ..Default::default() };
        stream.request(RequestUnion::CreateRequest(create)).await?;
    }
    next_events(&mut stream).await.map(drop)
}

/// The next events of a stream, or `None` if they were compacted.
pub async fn next_events(stream: &mut WatchStream) -> Result<Option<Vec<Event>>, Error> {
    loop {
        let response = stream.next().await?.decode();
        match (response.created, response.canceled) {
            (true, true) => {
                return Err(Error::new(Code::ResourceExhausted, response.cancel_reason));
            }
            (true, false) => {}
            (false, is_compacted) => return Ok((!is_compacted).then_some(response.events)),
        }
    }
}

struct Waiter {
    entry: Entry,
    /// Of this call's put. A retry puts again, so a late withdrawal cannot release its lock.
    mod_revision: i64,
    /// Whether an earlier call may have given the client the lock.
    may_hold_already: bool,
}

impl Waiter {
    async fn withdraw(self, v3: &V3) {
        if self.may_hold_already {
            return;
        }
        let (key, revision) = (self.entry.key, TargetUnion::ModRevision(self.mod_revision));
        let withdraw = if_equal(key.clone(), CompareTarget::Mod, revision, delete(key));
        if let Err(error) = v3.txn(withdraw).await {
            log::warn!(
                "a canceled waiter stays queued until lease {:x} ends: {error}",
                self.entry.lease
            );
        }
    }
}
