//! The Lock service.

use bytes::Bytes;
use config::Role;
use etcd_proto::{
    DeleteRangeRequest, LockRequest, LockResponse, ResponseHeader, TxnRequest, UnlockRequest,
    UnlockResponse,
};
use service::v3::locks::queue;

use super::kv;
use crate::grpc::call::Call;
use crate::grpc::error::Result;

pub async fn lock(call: Call, request: LockRequest) -> Result<LockResponse> {
    let (entry, header) = acquire(call, &request.name, request.lease, Bytes::new()).await?;
    Ok(LockResponse { header: Some(header), key: entry.key })
}

pub async fn unlock(call: Call, request: UnlockRequest) -> Result<UnlockResponse> {
    let delete = DeleteRangeRequest { key: request.key, ..DeleteRangeRequest::default() };
    Ok(UnlockResponse { header: kv::delete_range(call, delete).await?.header })
}

/// Waits to be first in the queue of a lock or an election.
pub async fn acquire(
    call: Call,
    name: &[u8],
    lease: i64,
    value: Bytes,
) -> Result<(queue::Entry, ResponseHeader)> {
    let keys = queue::first(name);
    call.authorize(Role::Write, &keys.key, &keys.range_end)?;
    call.authorize_lease(lease).await?;
    let v3 = call.v3.clone();
    let authorize = async move |txn: &TxnRequest| call.authorize_txn(txn).await;
    queue::acquire(&v3, name, lease, value, authorize).await
}
