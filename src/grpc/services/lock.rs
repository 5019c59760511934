//! The Lock service.

use bytes::Bytes;
use etcd_proto::{
    DeleteRangeRequest, Error, LockRequest, LockResponse, UnlockRequest, UnlockResponse,
};

use super::{kv, queue};
use crate::grpc::call::Call;

pub async fn lock(call: Call, request: LockRequest) -> Result<LockResponse, Error> {
    let (entry, header) = queue::acquire(&call, &request.name, request.lease, Bytes::new()).await?;
    Ok(LockResponse { header: Some(header), key: entry.key })
}

pub async fn unlock(call: Call, request: UnlockRequest) -> Result<UnlockResponse, Error> {
    let delete = DeleteRangeRequest { key: request.key, ..DeleteRangeRequest::default() };
    Ok(UnlockResponse { header: kv::delete_range(call, delete).await?.header })
}
