//! gRPC's health service. As in etcd, it reports that the process serves, with or without a quorum.

use etcd_proto::{Code, Error};
use futures::{StreamExt, stream};
use serde::{Deserialize, Serialize};

use crate::grpc::call::{Call, Messages};
use crate::grpc::error::Result;

const SERVING: i32 = 1;
const SERVICE_UNKNOWN: i32 = 3;

#[derive(prost::Message, Deserialize)]
pub struct HealthCheckRequest {
    /// Empty for the whole server, which is the only name that etcd knows.
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(prost::Message, Serialize)]
pub struct HealthCheckResponse {
    #[prost(int32, tag = "1")]
    status: i32,
}

pub async fn check(_: Call, request: HealthCheckRequest) -> Result<HealthCheckResponse> {
    match request.service.is_empty() {
        true => Ok(HealthCheckResponse { status: SERVING }),
        false => Err(Error::new(Code::NotFound, "unknown service")),
    }
}

/// Sends the status once, and keeps the stream open until the node stops.
pub async fn watch(_: Call, request: HealthCheckRequest) -> Result<Messages<HealthCheckResponse>> {
    let status = if request.service.is_empty() { SERVING } else { SERVICE_UNKNOWN };
    Ok(stream::iter([Ok(HealthCheckResponse { status })]).chain(stream::pending()).boxed_local())
}
