//! Maps each request type of etcd's v3 API to its gRPC path and its response type, so that
//! `Client::call` needs only the request. It also builds the range for a key prefix.

use bytes::Bytes;
use etcd_proto as pb;
use prost::Message;

/// The request of a method with one response.
pub trait Unary: Message + 'static {
    /// The method's HTTP path.
    const PATH: &'static str;
    /// The method's response.
    type Response: Message + Default + 'static;
}

/// The request of a method that streams in both directions.
pub trait Bidirectional: Message + 'static {
    /// The method's HTTP path.
    const PATH: &'static str;
    /// The method's response.
    type Response: Message + Default + 'static;
}

macro_rules! methods {
    ($kind:ident; $($path:literal: $request:ident => $response:ident,)*) => {$(
        impl $kind for pb::$request {
            const PATH: &'static str = concat!("/etcdserverpb.", $path);
            type Response = pb::$response;
        }
    )*};
}

methods! {
    Unary;
    "KV/Range": RangeRequest => RangeResponse,
    "KV/Put": PutRequest => PutResponse,
    "KV/DeleteRange": DeleteRangeRequest => DeleteRangeResponse,
    "KV/Txn": TxnRequest => TxnResponse,
    "KV/Compact": CompactionRequest => CompactionResponse,
    "Lease/LeaseGrant": LeaseGrantRequest => LeaseGrantResponse,
    "Lease/LeaseRevoke": LeaseRevokeRequest => LeaseRevokeResponse,
    "Lease/LeaseTimeToLive": LeaseTimeToLiveRequest => LeaseTimeToLiveResponse,
    "Lease/LeaseLeases": LeaseLeasesRequest => LeaseLeasesResponse,
    "Cluster/MemberAdd": MemberAddRequest => MemberAddResponse,
    "Cluster/MemberRemove": MemberRemoveRequest => MemberRemoveResponse,
    "Cluster/MemberUpdate": MemberUpdateRequest => MemberUpdateResponse,
    "Cluster/MemberList": MemberListRequest => MemberListResponse,
    "Cluster/MemberPromote": MemberPromoteRequest => MemberPromoteResponse,
    "Maintenance/Alarm": AlarmRequest => AlarmResponse,
    "Maintenance/Status": StatusRequest => StatusResponse,
    "Maintenance/Defragment": DefragmentRequest => DefragmentResponse,
    "Maintenance/HashKV": HashKvRequest => HashKvResponse,
    "Maintenance/MoveLeader": MoveLeaderRequest => MoveLeaderResponse,
    "Auth/AuthStatus": AuthStatusRequest => AuthStatusResponse,
    "Auth/Authenticate": AuthenticateRequest => AuthenticateResponse,
    "Auth/UserList": AuthUserListRequest => AuthUserListResponse,
    "Auth/UserGet": AuthUserGetRequest => AuthUserGetResponse,
    "Auth/RoleList": AuthRoleListRequest => AuthRoleListResponse,
    "Auth/RoleGet": AuthRoleGetRequest => AuthRoleGetResponse,
}

// The next three methods are gryadka's extensions, which etcd lacks.
impl Unary for pb::share::ShareRequest {
    const PATH: &'static str = pb::share::PATH;
    type Response = ();
}

impl Unary for pb::times::TimesRequest {
    const PATH: &'static str = pb::times::PATH;
    type Response = pb::times::TimesResponse;
}

impl Unary for pb::usage::UsageRequest {
    const PATH: &'static str = pb::usage::PATH;
    type Response = pb::usage::UsageResponse;
}

methods! {
    Bidirectional;
    "Watch/Watch": WatchRequest => WatchResponse,
    "Lease/LeaseKeepAlive": LeaseKeepAliveRequest => LeaseKeepAliveResponse,
}

/// The `key` and `range_end` that select the keys with a prefix; all keys if it is empty.
pub fn prefix_range(prefix: impl AsRef<[u8]>) -> (Bytes, Bytes) {
    /// etcd's `\0`, which means the lowest key as a range start, and no limit as a range end.
    const OPEN: &[u8] = b"\0";
    let prefix = prefix.as_ref();
    let end = match prefix.iter().rposition(|byte| *byte < u8::MAX) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat(),
        None => OPEN.to_vec(),
    };
    (Bytes::copy_from_slice(if prefix.is_empty() { OPEN } else { prefix }), end.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_range_ends_at_the_next_prefix() {
        let cases: [[&[u8]; 3]; 4] = [
            [b"/a/", b"/a/", b"/a0"],
            [b"a\xff", b"a\xff", b"b"],
            [b"\xff\xff", b"\xff\xff", b"\0"],
            [b"", b"\0", b"\0"],
        ];
        for [prefix, key, end] in cases {
            assert_eq!(prefix_range(prefix), (key.into(), end.into()));
        }
    }
}
