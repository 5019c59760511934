//! The queue behind locks and elections, compatible with etcd's `concurrency` package.
//!
//! Each contender puts `NAME/LEASE`, and the oldest key wins. A waiter watches only its predecessor
//! and itself, so a release wakes one waiter. The Lock and Election services enter at `acquire`.

use bytes::Bytes;
use etcd_proto::compare::{CompareTarget, TargetUnion};
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::watch_create_request::FilterType;
use etcd_proto::watch_request::RequestUnion;
use etcd_proto::{
    Code, Compare, DeleteRangeRequest, Error, Event, KeyValue, LeaseGrantRequest, PutRequest,
    RangeRequest, RequestOp, ResponseHeader, TxnRequest, WatchCreateRequest,
};
use futures::future::join_all;
use mvcc::Command;
use tokio::sync::oneshot;

use crate::v3::V3;
use crate::v3::watches::WatchStream;

/// The TTL of the lease granted to a contender that has none, as in etcd. It is never renewed.
const DEFAULT_TTL_SECONDS: i64 = 60;

/// A client's place in a lock's or an election's queue: its key, ordered by `create_revision`.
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
        // '0' is the byte after '/', so the range holds all keys under `NAME/`.
        range_end: [name, b"0"].concat().into(),
        limit: 1,
        sort_target: SortTarget::Create.into(),
        sort_order: SortOrder::Ascend.into(),
        ..RangeRequest::default()
    }
}

/// Runs `request` only if `key` still has this create revision.
pub fn if_created_at(key: Bytes, revision: i64, request: Request) -> TxnRequest {
    let (target, value) = (CompareTarget::Create.into(), TargetUnion::CreateRevision(revision));
    let compare = Compare { key, target, target_union: Some(value), ..Compare::default() };
    let success = vec![RequestOp { request: Some(request) }];
    TxnRequest { compare: vec![compare], success, failure: Vec::new() }
}

pub fn delete(key: Bytes) -> Request {
    Request::RequestDeleteRange(DeleteRangeRequest { key, ..DeleteRangeRequest::default() })
}

/// Joins a queue and waits to be first. The header has a revision at which the entry was first.
///
/// `authorize` checks each later transaction against the node's access rules (the *users file*),
/// which may change meanwhile.
pub async fn acquire(
    v3: &V3,
    name: &[u8],
    lease: i64,
    value: Bytes,
    authorize: impl AsyncFn(&TxnRequest) -> Result<(), Error> + 'static,
) -> Result<(Entry, ResponseHeader), Error> {
    let queue = first(name);
    let lease = match lease {
        0 => v3.lease_grant(LeaseGrantRequest { id: 0, ttl: DEFAULT_TTL_SECONDS }).await?.id,
        lease => lease,
    };
    let suffix = format!("{}{:x}", if lease < 0 { "-" } else { "" }, lease.unsigned_abs());
    let key = Bytes::from([&queue.key, suffix.as_bytes()].concat());
    let mut contender = v3.contend(key.clone())?;
    let v3 = v3.clone();
    let put = PutRequest { key, value, lease, ..PutRequest::default() };
    let ((mut sender, result), (confirm, confirmed)) = (oneshot::channel(), oneshot::channel());
    // Run in a task, which outlives a client that leaves and then removes its key from the queue.
    actix::spawn(async move {
        // Tracks the second put below, if there is one, so that it is withdrawn too.
        let mut second = None;
        let acquired = async {
            let revision = contender.put(Command::Put(put.clone())).await?.ok_or_else(expired)?;
            let (own, mut header) = tokio::select! {
                biased;
                () = sender.closed() => Err(Error::Stopped),
                first = wait(&v3, &queue, &put.key, revision, &authorize) => first,
            }?;
            let KeyValue { key, create_revision, mod_revision, .. } = own;
            // Another call with this lease has put the key since. Put the key again, so that the
            // other call cannot delete it on failure. Keep that call's newer value.
            if mod_revision != revision {
                let put = PutRequest { value: Bytes::new(), ignore_value: true, ..put };
                let again = if_created_at(key.clone(), create_revision, Request::RequestPut(put));
                authorize(&again).await?;
                let second = second.insert(contender.again());
                header = v3.header(second.put(Command::Txn(again)).await?.ok_or_else(expired)?);
            }
            Ok::<_, Error>((Entry { key, create_revision, lease }, header))
        };
        let acquired = acquired.await;
        // The caller may be dropped before it takes the result. So withdraw from the queue unless
        // the caller confirms that it has the result.
        let _ = sender.send(acquired);
        if confirmed.await.is_err() {
            join_all([contender].into_iter().chain(second).map(|it| it.withdraw(&queue))).await;
        }
    });
    let acquired = result.await.map_err(|_| Error::Stopped)??;
    let _ = confirm.send(());
    Ok(acquired)
}

fn expired() -> Error {
    Error::new(Code::Unknown, "mutex: session is expired")
}

/// Waits until the key that was put at `revision` is first, and returns it without its value.
async fn wait(
    v3: &V3,
    queue: &RangeRequest,
    key: &Bytes,
    revision: i64,
    authorize: impl AsyncFn(&TxnRequest) -> Result<(), Error>,
) -> Result<(KeyValue, ResponseHeader), Error> {
    // Once this member has applied this call's put, a local read is recent enough.
    let mut serializable = v3.status().revision >= revision;
    let own =
        RangeRequest { key: key.clone(), keys_only: true, serializable, ..Default::default() };
    let create_revision =
        v3.range(own.clone()).await?.kvs.pop().ok_or_else(expired)?.create_revision;
    let predecessor = RangeRequest {
        sort_order: SortOrder::Descend.into(),
        max_create_revision: create_revision - 1,
        keys_only: true,
        ..queue.clone()
    };
    loop {
        // One read shows both that nobody is ahead and that the lease survived the wait.
        let read = |range: &RangeRequest| {
            Request::RequestRange(RangeRequest { serializable, ..range.clone() })
        };
        let mut check = if_created_at(key.clone(), create_revision, read(&predecessor));
        check.success.push(RequestOp { request: Some(read(&own)) });
        authorize(&check).await?;
        let checked = v3.txn(check).await?;
        let header = checked.header.unwrap_or_default();
        let mut found = checked.responses.into_iter().map(|op| match op.response {
            Some(Response::ResponseRange(mut range)) => range.kvs.pop(),
            _ => None,
        });
        let (ahead, own) = (found.next().flatten(), found.next().flatten().ok_or_else(expired)?);
        let Some(ahead) = ahead else { return Ok((own, header)) };
        await_delete(v3, [ahead.key, own.key], header.revision + 1).await?;
        serializable = false;
    }
}

/// Waits until one of the keys is deleted, or compaction has hidden whether it was.
async fn await_delete(v3: &V3, keys: [Bytes; 2], start_revision: i64) -> Result<(), Error> {
    let mut stream = v3.open_watch();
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
            // The watch was rejected.
            (true, true) => {
                return Err(Error::new(Code::ResourceExhausted, response.cancel_reason));
            }
            // The watch was created; its events follow.
            (true, false) => {}
            (false, is_compacted) => return Ok((!is_compacted).then_some(response.events)),
        }
    }
}
