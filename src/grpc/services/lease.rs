//! The Lease service.

use etcd_proto::{
    Code, Error, LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest,
    LeaseKeepAliveResponse, LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest,
    LeaseRevokeResponse, LeaseStatus, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use futures::{StreamExt, TryStreamExt};
use mvcc::{Command, Reader};

use crate::config::Role;
use crate::grpc::call::{Call, Messages};

/// How many renewals of one stream are in flight. A client renews all its leases on one stream.
const MAX_RENEWALS: usize = 128;

pub async fn grant(call: Call, request: LeaseGrantRequest) -> Result<LeaseGrantResponse, Error> {
    call.v3().lease_grant(request).await
}

pub async fn revoke(call: Call, request: LeaseRevokeRequest) -> Result<LeaseRevokeResponse, Error> {
    call.authorize_lease(request.id).await?;
    call.v3().lease_revoke(request).await
}

pub async fn keep_alive(
    call: Call,
    requests: Messages<LeaseKeepAliveRequest>,
) -> Result<Messages<LeaseKeepAliveResponse>, Error> {
    let renewals = requests.map_ok(move |request| renew(call.clone(), request.id));
    Ok(renewals.try_buffered(MAX_RENEWALS).boxed_local())
}

async fn renew(call: Call, id: i64) -> Result<LeaseKeepAliveResponse, Error> {
    call.authorize_lease(id).await?;
    let mut renewed = call.v3().execute(Command::Renew(id)).await;
    // Renewing twice is harmless, and lets the stream outlast a leader that died with the request.
    if renewed.as_ref().is_err_and(|error| error.code() == Code::Unavailable) {
        renewed = call.v3().execute(Command::Renew(id)).await;
    }
    let ttl = match renewed {
        Err(Error::LeaseNotFound) => 0,
        renewed => renewed?.ttl,
    };
    Ok(LeaseKeepAliveResponse { header: Some(call.header()), id, ttl })
}

pub async fn time_to_live(
    call: Call,
    LeaseTimeToLiveRequest { id, keys: with_keys }: LeaseTimeToLiveRequest,
) -> Result<LeaseTimeToLiveResponse, Error> {
    let read = move |reader: &Reader| {
        let keys = if with_keys { reader.lease_keys(id) } else { Vec::new() };
        (reader.lease(id), keys)
    };
    let (lease, keys) = call.v3().read_leases(read).await?;
    keys.iter().try_for_each(|key| call.authorize(Role::Read, key, &[]))?;
    let (ttl, granted_ttl) = match lease {
        Some(lease) => (call.v3().leases().remaining(lease).await?.as_secs() as i64, lease.ttl),
        None => (-1, 0),
    };
    Ok(LeaseTimeToLiveResponse { header: Some(call.header()), id, ttl, granted_ttl, keys })
}

pub async fn leases(call: Call, _: LeaseLeasesRequest) -> Result<LeaseLeasesResponse, Error> {
    let leases = call.v3().read_leases(Reader::leases).await?;
    let leases = leases.iter().map(|lease| LeaseStatus { id: lease.id }).collect();
    Ok(LeaseLeasesResponse { header: Some(call.header()), leases })
}
