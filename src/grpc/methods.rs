//! Every v3 method: its gRPC path, its gateway paths, who may call it, and its handler.
//!
//! The gateway serves the same methods as JSON, below `/v3/`. `Keys(role)` is the least role that a
//! caller needs, and the handler then checks each key. So `Txn` needs only `Read` here, and its
//! handler checks its writes. `Operator` means an administrator. `requiring` overrides the rule
//! under etcd's Auth service, and `waiting` marks a unary call that may block indefinitely.

use std::sync::Arc;

use config::Role::{Read, Write};
use etcd_proto::{Code, Error};
use service::memory::Budget;
use service::memory::Memory;
use service::v3::Requirement;

use super::method::Access::{AnyUser, Anyone, Keys, Operator};
use super::method::{Method, duplex, server_stream, unary};
use super::services::{
    auth, cluster, election, health, history, kv, lease, lock, maintenance, range_stream, snapshot,
    watch,
};

#[rustfmt::skip]
pub fn all() -> Vec<Method> {
    vec![
        unary("/etcdserverpb.KV/Range", &["kv/range"], Keys(Read), kv::range_reserved),
        server_stream("/etcdserverpb.KV/RangeStream", &["kv/rangestream"],
            Keys(Read), range_stream::range_stream),
        unary("/etcdserverpb.KV/Put", &["kv/put"], Keys(Write), kv::put_reserved),
        unary("/etcdserverpb.KV/Txn", &["kv/txn"], Keys(Read), kv::txn_reserved),
        unary("/etcdserverpb.KV/DeleteRange", &["kv/deleterange"],
            Keys(Write), kv::delete_range_reserved),
        unary("/etcdserverpb.KV/Compact", &["kv/compaction"], Keys(Write), kv::compact),

        // These methods are gryadka's additions to etcd's API.
        unary(etcd_proto::times::PATH, &[], Keys(Read), kv::times),
        unary(etcd_proto::usage::PATH, &[], Keys(Read), kv::usage),
        unary(etcd_proto::share::PATH, &[], Keys(Read), kv::share),
        unary("/gryadka.Dashboard/Changes", &["dashboard/changes"], Keys(Read), history::changes),
        unary("/gryadka.Dashboard/Intervals", &["dashboard/intervals"],
            Keys(Read), history::intervals),

        // As in etcd, anyone may open a watch stream. Each request to create a watch is authorized.
        duplex("/etcdserverpb.Watch/Watch", &["watch"], Keys(Read), watch::watch)
            .requiring(Requirement::Anyone),

        unary("/etcdserverpb.Lease/LeaseGrant", &["lease/grant"], Keys(Write), lease::grant),
        unary("/etcdserverpb.Lease/LeaseRevoke", &["lease/revoke", "kv/lease/revoke"],
            Keys(Write), lease::revoke),
        duplex("/etcdserverpb.Lease/LeaseKeepAlive", &["lease/keepalive"],
            Keys(Write), lease::keep_alive),
        unary("/etcdserverpb.Lease/LeaseTimeToLive", &["lease/timetolive", "kv/lease/timetolive"],
            Keys(Read), lease::time_to_live),
        unary("/etcdserverpb.Lease/LeaseLeases", &["lease/leases", "kv/lease/leases"],
            Keys(Read), lease::leases),

        unary("/v3lockpb.Lock/Lock", &["lock/lock"], Keys(Write), lock::lock).waiting(),
        unary("/v3lockpb.Lock/Unlock", &["lock/unlock"], Keys(Write), lock::unlock),

        unary("/v3electionpb.Election/Campaign", &["election/campaign"],
            Keys(Write), election::campaign).waiting(),
        unary("/v3electionpb.Election/Proclaim", &["election/proclaim"],
            Keys(Write), election::proclaim),
        unary("/v3electionpb.Election/Resign", &["election/resign"], Keys(Write), election::resign),
        unary("/v3electionpb.Election/Leader", &["election/leader"], Keys(Read), election::leader),
        server_stream("/v3electionpb.Election/Observe", &["election/observe"],
            Keys(Read), election::observe),

        unary("/etcdserverpb.Auth/Authenticate", &["auth/authenticate"],
            Anyone, auth::authenticate),
        unary("/etcdserverpb.Auth/AuthStatus", &["auth/status"], Anyone, auth::status),
        unary("/etcdserverpb.Auth/AuthEnable", &["auth/enable"], Operator, auth::enable),
        unary("/etcdserverpb.Auth/AuthDisable", &["auth/disable"], Operator, auth::disable),
        unary("/etcdserverpb.Auth/UserAdd", &["auth/user/add"], Operator, auth::add_user),
        unary("/etcdserverpb.Auth/UserGet", &["auth/user/get"], AnyUser, auth::get_user),
        unary("/etcdserverpb.Auth/UserList", &["auth/user/list"], Operator, auth::list_users),
        unary("/etcdserverpb.Auth/UserDelete", &["auth/user/delete"], Operator, auth::delete_user),
        unary("/etcdserverpb.Auth/UserChangePassword", &["auth/user/changepw"],
            Operator, auth::change_password),
        unary("/etcdserverpb.Auth/UserGrantRole", &["auth/user/grant"], Operator, auth::grant_role),
        unary("/etcdserverpb.Auth/UserRevokeRole", &["auth/user/revoke"],
            Operator, auth::revoke_role),
        unary("/etcdserverpb.Auth/RoleAdd", &["auth/role/add"], Operator, auth::add_role),
        unary("/etcdserverpb.Auth/RoleGet", &["auth/role/get"], AnyUser, auth::get_role),
        unary("/etcdserverpb.Auth/RoleList", &["auth/role/list"], Operator, auth::list_roles),
        unary("/etcdserverpb.Auth/RoleDelete", &["auth/role/delete"], Operator, auth::delete_role),
        unary("/etcdserverpb.Auth/RoleGrantPermission", &["auth/role/grant"],
            Operator, auth::grant_permission),
        unary("/etcdserverpb.Auth/RoleRevokePermission", &["auth/role/revoke"],
            Operator, auth::revoke_permission),

        unary("/etcdserverpb.Cluster/MemberList", &["cluster/member/list"], AnyUser, cluster::list)
            .requiring(Requirement::Anyone),
        unary("/etcdserverpb.Cluster/MemberAdd", &["cluster/member/add"], Operator, cluster::add),
        unary("/etcdserverpb.Cluster/MemberRemove", &["cluster/member/remove"],
            Operator, cluster::remove),
        unary("/etcdserverpb.Cluster/MemberUpdate", &["cluster/member/update"],
            Operator, cluster::update),
        unary("/etcdserverpb.Cluster/MemberPromote", &["cluster/member/promote"],
            Operator, cluster::promote),

        unary("/etcdserverpb.Maintenance/Status", &["maintenance/status"],
            AnyUser, maintenance::status),
        unary("/etcdserverpb.Maintenance/Alarm", &["maintenance/alarm"],
            AnyUser, maintenance::alarm),
        unary("/etcdserverpb.Maintenance/Hash", &["maintenance/hash"], Operator, maintenance::hash),
        unary("/etcdserverpb.Maintenance/HashKV", &["maintenance/hashkv"],
            Operator, maintenance::hash_kv),
        unary("/etcdserverpb.Maintenance/Defragment", &["maintenance/defragment"],
            Operator, maintenance::defragment),
        server_stream("/etcdserverpb.Maintenance/Snapshot", &["maintenance/snapshot"],
            Operator, snapshot::snapshot),
        unary("/etcdserverpb.Maintenance/MoveLeader", &["maintenance/transfer-leadership"],
            Operator, maintenance::move_leader),

        unary("/grpc.health.v1.Health/Check", &[], Anyone, health::check),
        server_stream("/grpc.health.v1.Health/Watch", &[], Anyone, health::watch),
    ]
}

/// Methods that need write access or root, but change nothing worth an audit log entry.
const UNAUDITED: [&str; 5] = ["/LeaseKeepAlive", "/UserList", "/RoleList", "/Hash", "/HashKV"];

/// Whether every call of `method` gets an audit log line, even one denied before it is decoded.
pub fn always_changes(method: &Method) -> bool {
    matches!(method.access, Keys(Write) | Operator)
        && !UNAUDITED.iter().any(|name| method.path.ends_with(name))
}

/// The memory budget for the unread requests of a call to this gRPC path.
pub fn backlog_budget<'a>(memory: &'a Memory, path: &str) -> &'a Arc<Budget> {
    match path {
        "/etcdserverpb.Lease/LeaseKeepAlive" => &memory.renewals,
        "/etcdserverpb.Watch/Watch" => &memory.watch_requests,
        _ => &memory.backlog,
    }
}

/// The error for a gRPC or gateway path that is not in the table.
pub fn unimplemented(path: &str) -> Error {
    if ["/etcdserverpb.Maintenance/Downgrade", "maintenance/downgrade"].contains(&path) {
        let why = "no downgrade is needed: etcd 3.4 to 3.7 all restore the snapshots of \
                   gryadka-etcd, and GRYADKA_REPORTED_VERSION sets the version that clients see";
        return Error::new(Code::Unimplemented, why);
    }
    let why = format!(
        "unknown method {path:.100}; docs/etcd/clients.md#etcd-v3-api lists the supported methods"
    );
    Error::new(Code::Unimplemented, why)
}
