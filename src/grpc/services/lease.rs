//! etcd's Lease service. The handlers check permissions, and `call.v3()` runs the requests.
//!
//! A caller may need permission for the keys that are attached to a lease. The `authorize` methods
//! check gryadka's users file, and `Rights` are the permissions under etcd's Auth service.
//! `note_leases` records each client's leases and their TTLs, for the per-client statistics.

use bytes::Bytes;
use config::Role;
use etcd_proto::{
    Error, LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
};
use futures::{StreamExt, stream};
use mvcc::{Reader, Rights};
use service::clients;
use service::clients::audit;
use service::clients::audit::Action;
use service::memory::Reserved;
use service::v3::{V3, v3_error};

use crate::grpc::call::{Call, Messages};
use crate::grpc::codec::{WithMemory, offload};
use crate::grpc::error::Result;

/// Renewals that have arrived together are authorized and admitted in batches of up to this many.
const BATCH_RENEWALS: usize = 256;
/// How many batches of one stream are in flight. A client renews all its leases on one stream.
const MAX_BATCHES: usize = 48;

pub async fn grant(call: Call, request: LeaseGrantRequest) -> Result<LeaseGrantResponse> {
    let response = call.v3().lease_grant(request).await?;
    clients::note_leases([(response.id, response.ttl)]);
    clients::amend_audit(|entry| entry.set_target(format!("lease {:x}", response.id)));
    Ok(response)
}

pub async fn revoke(call: Call, request: LeaseRevokeRequest) -> Result<LeaseRevokeResponse> {
    let id = request.id;
    call.authorize_lease(id).await?;
    if audit::is_on() {
        let replica = call.v3().replica().clone();
        let read = move || {
            let reader = replica.state().try_v3().map_err(v3_error)?;
            // Read one key beyond the limit, so that the audit entry is marked as truncated.
            Ok(Vec::from_iter(reader.iter_lease_keys(id).take(audit::MAX_KEYS + 1)))
        };
        let keys = offload(call.context(), read).await?;
        clients::amend_audit(|entry| {
            keys.iter().for_each(|key| entry.add(Action::Delete, key, &[]))
        });
    }
    call.v3().lease_revoke(request).await.inspect(|_| clients::note_leases([(id, 0)]))
}

pub async fn keep_alive(
    call: Call,
    requests: Messages<LeaseKeepAliveRequest>,
) -> Result<Messages<LeaseKeepAliveResponse>> {
    let batches = requests.ready_chunks(BATCH_RENEWALS).map(move |batch| {
        let mut ids = Vec::with_capacity(batch.len());
        let error = batch.into_iter().try_for_each(|it| it.map(|it| ids.push(it.id))).err();
        renew(call.clone(), ids, error)
    });
    Ok(batches.buffered(MAX_BATCHES).flat_map(stream::iter).boxed_local())
}

/// Renews leases, and returns the responses in order, up to the first error. `malformed` is the
/// error of an undecodable request that followed these.
async fn renew(
    call: Call,
    mut ids: Vec<i64>,
    malformed: Option<Error>,
) -> impl Iterator<Item = Result<LeaseKeepAliveResponse>> {
    let denied = call.authorize_renewals(&mut ids).await.err();
    let (ttls, failed) = call.v3().renew(ids.clone()).await;
    clients::note_leases(ids.iter().copied().zip(ttls.iter().copied()));
    let header = Some(call.header());
    let respond = move |(id, ttl)| Ok(LeaseKeepAliveResponse { header, id, ttl });
    ids.into_iter().zip(ttls).map(respond).chain(failed.or(denied).or(malformed).map(Err))
}

pub async fn time_to_live(
    call: Call,
    LeaseTimeToLiveRequest { id, keys: with_keys }: LeaseTimeToLiveRequest,
) -> Result<WithMemory<LeaseTimeToLiveResponse>> {
    let read = move |v3: &V3, reader: &Reader| {
        let mut keys = Vec::new();
        if with_keys {
            let sizes = reader.iter_lease_keys(id).map(|key| key.len() + size_of::<Bytes>());
            reader.check_budget(sizes.sum())?;
            keys = reader.lease_keys(id);
        }
        check_keys(v3.rights(reader.auth())?, &keys).map(|()| (reader.lease(id), keys))
    };
    let Reserved { value: (lease, keys), memory } = match with_keys {
        true => call.v3().list_leases(read).await?,
        false => call.v3().read_lease(read).await?,
    };
    keys.iter().try_for_each(|key| call.authorize(Role::Read, key, &[]))?;
    let (ttl, granted_ttl) = match lease {
        Some(lease) => (call.v3().leases().timers.remaining(&lease).as_secs() as i64, lease.ttl),
        // As in etcd, a TTL of -1 means that the lease does not exist.
        None => (-1, 0),
    };
    let value = LeaseTimeToLiveResponse { header: Some(call.header()), id, ttl, granted_ttl, keys };
    Ok(WithMemory(Reserved { value, memory }))
}

pub async fn leases(call: Call, _: LeaseLeasesRequest) -> Result<WithMemory<LeaseLeasesResponse>> {
    /// The memory to reserve per lease, which is half of what a lease needs during sorting. The
    /// memory that is reserved for encoding covers the other half.
    const LISTED_LEASE_BYTES: usize = 20;
    let read = |v3: &V3, reader: &Reader| {
        let rights = v3.rights(reader.auth())?;
        reader.check_budget(v3.status().leases as usize * LISTED_LEASE_BYTES)?;
        let mut leases = reader.leases();
        if !rights.is_root() {
            let mut keys = leases.iter().flat_map(|it| reader.iter_lease_keys(it.id));
            keys.try_for_each(|key| rights.check_read(&key, &[]))?;
        }
        v3.leases().timers.sort_by_expiry(&mut leases);
        Ok(Vec::from_iter(leases.iter().map(|lease| LeaseStatus { id: lease.id })))
    };
    let Reserved { value: leases, memory } = call.v3().list_leases(read).await?;
    let value = LeaseLeasesResponse { header: Some(call.header()), leases };
    Ok(WithMemory(Reserved { value, memory }))
}

fn check_keys(rights: Rights, keys: &[Bytes]) -> Result<()> {
    keys.iter().try_for_each(|key| rights.check_read(key, &[]))
}
