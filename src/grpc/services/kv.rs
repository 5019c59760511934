//! The KV service, which checks permissions and passes each request on. The `_reserved` handlers
//! return their response together with the memory that was reserved for it.
//!
//! `authorize` checks the permissions from gryadka's users file. `call.v3()` runs the request, and
//! enforces the permissions of etcd's Auth service. `times`, `share` and `usage` are gryadka's
//! additions to the API.

use client::v3::prefix_range;
use config::Role::{Read, Write};
use etcd_proto::share::ShareRequest;
use etcd_proto::times::{TimesRequest, TimesResponse};
use etcd_proto::usage::{UsageRequest, UsageResponse};
use etcd_proto::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, TxnRequest, TxnResponse,
};
use service::clients::amend_audit;
use service::memory::Reserved;
use service::v3::v3_error;

use crate::grpc::call::Call;
use crate::grpc::codec::WithMemory;
use crate::grpc::error::Result;
use crate::grpc::range::Range;
use crate::grpc::subjects;

pub async fn range_reserved(call: Call, request: RangeRequest) -> Result<WithMemory<Range>> {
    call.authorize(Read, &request.key, &request.range_end)?;
    let Reserved { value, memory } = call.v3().range_reserved(request).await?;
    Ok(WithMemory(Reserved { value: Range(value), memory }))
}

pub async fn put_reserved(call: Call, request: PutRequest) -> Result<WithMemory<PutResponse>> {
    call.authorize(Write, &request.key, &[])?;
    call.authorize_lease(request.lease).await?;
    call.v3().put_reserved(request).await.map(WithMemory)
}

pub async fn delete_range_reserved(
    call: Call,
    request: DeleteRangeRequest,
) -> Result<WithMemory<DeleteRangeResponse>> {
    call.authorize(Write, &request.key, &request.range_end)?;
    let response = call.v3().delete_range_reserved(request).await?;
    amend_audit(|entry| {
        entry.deleted = Some(response.value.deleted);
        entry.changed = Some(response.value.deleted > 0);
    });
    Ok(WithMemory(response))
}

pub async fn txn_reserved(call: Call, request: TxnRequest) -> Result<WithMemory<TxnResponse>> {
    call.authorize_txn(&request).await?;
    // If the audit entry lists the writes that the transaction may make, keep the request, to
    // replace them with its actual effects.
    let mut audited = None;
    amend_audit(|entry| audited = entry.has_plan().then(|| request.clone()));
    let response = call.v3().txn_reserved(request).await?;
    if let Some(txn) = audited {
        amend_audit(|entry| subjects::note_effects(entry, &txn, &response.value));
    }
    Ok(WithMemory(response))
}

/// Discards old revisions. That affects all keys, so it needs write access to all of them.
pub async fn compact(call: Call, request: CompactionRequest) -> Result<CompactionResponse> {
    // In etcd's API, this range means all keys.
    call.authorize(Write, b"\0", b"\0")?;
    call.v3().compact(request).await
}

// The next three functions serve locks and elections, whose small responses need no reservation.

pub async fn range(call: Call, request: RangeRequest) -> Result<RangeResponse> {
    Ok(range_reserved(call, request).await?.0.value.0)
}

pub async fn delete_range(call: Call, request: DeleteRangeRequest) -> Result<DeleteRangeResponse> {
    Ok(delete_range_reserved(call, request).await?.0.value)
}

pub async fn txn(call: Call, request: TxnRequest) -> Result<TxnResponse> {
    Ok(txn_reserved(call, request).await?.0.value)
}

/// Looks up revision times. It needs no quorum: the caller got those revisions from this member.
pub async fn times(call: Call, request: TimesRequest) -> Result<TimesResponse> {
    call.v3().times(request)
}

/// Checks the caller's share of the quota. Like the check of a write, it needs no quorum.
pub async fn share(call: Call, request: ShareRequest) -> Result<()> {
    call.v3().check_share(request)
}

/// Sums the space of a prefix by child. Like a range, it needs read access to the whole prefix.
pub async fn usage(call: Call, UsageRequest { prefix }: UsageRequest) -> Result<UsageResponse> {
    let (key, end) = prefix_range(&prefix);
    call.authorize(Read, &key, &end)?;
    let v3 = call.v3().clone();
    v3.catch_up().await?;
    let usage = call.raft().scan(move |state| {
        // Report v2 keys only for the prefix's top directory. With more detail, a caller could
        // discover the names of v2 keys that it may not read.
        let name = String::from_utf8_lossy(prefix.strip_prefix(b"/").unwrap_or(&prefix));
        let name = name.find('/').map_or("", |slash| &name[..=slash]);
        let (reader, has_v2_keys) = (state.try_v3()?, Some(state.has_nodes(name)?));
        let permitted = v3.rights(reader.auth()).and_then(|it| it.check_read(&key, &end));
        Ok(permitted.map(|()| UsageResponse { has_v2_keys, ..reader.usage(&prefix, &key, &end) }))
    });
    usage.await.map_err(v3_error)?
}
