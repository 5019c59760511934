//! Extracts the keys or other target of each v3 request, for client accounting and the audit log.
//!
//! `note` runs before the handler of each call that has a single request. `note_key` records the
//! key for per-client statistics, and `update_audit` fills in the request's audit log entry.

use std::any::Any;

use etcd_proto as pb;
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::{TxnRequest, TxnResponse};
use service::clients::audit::Action::{Delete, Write};
use service::clients::audit::{Effect, Entry};
use service::clients::{note_key, note_login_attempt, update_audit};

use super::call::Call;

/// Logged instead of an unknown user name, which may be a secret typed into the wrong field.
const UNKNOWN_USER: &str = "unknown user";

/// Records the keys of a request, or whatever else it changes.
pub fn note(call: &Call, request: &dyn Any) {
    let change = |action, key: &[u8], end: &[u8]| {
        note_key(key);
        update_audit(|entry| entry.add(action, key, end));
    };
    if let Some(range) = request.downcast_ref::<pb::RangeRequest>() {
        note_key(&range.key);
    } else if let Some(put) = request.downcast_ref::<pb::PutRequest>() {
        change(Write, &put.key, &[]);
        if put.lease != 0 {
            update_audit(|entry| entry.set_target(format!("lease {:x}", put.lease)));
        }
    } else if let Some(txn) = request.downcast_ref::<TxnRequest>() {
        note_key(first_key(txn).unwrap_or_default());
        if service::clients::audit::is_on() && !mvcc::is_read_only(txn) {
            update_audit(|entry| add_txn(entry, txn, Effect::Planned));
        }
    } else if let Some(delete) = request.downcast_ref::<pb::DeleteRangeRequest>() {
        change(Delete, &delete.key, &delete.range_end);
    } else if let Some(pb::LockRequest { name, lease }) = request.downcast_ref() {
        change(Write, &contender(name, *lease), &[]);
    } else if let Some(pb::CampaignRequest { name, lease, .. }) = request.downcast_ref() {
        change(Write, &contender(name, *lease), &[]);
    } else if let Some(pb::UnlockRequest { key }) = request.downcast_ref() {
        change(Delete, key, &[]);
    } else if let Some(pb::ProclaimRequest { leader: Some(leader), .. }) = request.downcast_ref() {
        change(Write, &leader.key, &[]);
    } else if let Some(pb::ResignRequest { leader: Some(leader) }) = request.downcast_ref() {
        change(Delete, &leader.key, &[]);
    } else if let Some(pb::AuthenticateRequest { name, .. }) = request.downcast_ref() {
        // Prepare an audit entry for a failed login. The handler drops it if the login succeeds.
        let is_known = is_user(call, name);
        if is_known {
            note_login_attempt(name);
        }
        update_audit(|entry| {
            entry.set_target(if is_known { format!("user {name}") } else { UNKNOWN_USER.into() })
        });
    } else if let Some(target) = target(request) {
        update_audit(|entry| match user_of(request) {
            // Log the name only if the request succeeds, which proves that it is a user's name.
            Some(name) if !is_user(call, name) => {
                entry.set_target(UNKNOWN_USER.into());
                entry.target_if_done = Some(target);
            }
            Some(_) | None => entry.set_target(target),
        });
    }
}

fn is_user(call: &Call, name: &str) -> bool {
    call.users().is_some_and(|users| users.0.contains_key(name))
        || call.v3().auth().account(name).is_ok()
}

fn user_of(request: &dyn Any) -> Option<&String> {
    let added = request.downcast_ref().map(|it: &pb::AuthUserAddRequest| &it.name);
    added
        .or(request.downcast_ref().map(|it: &pb::AuthUserDeleteRequest| &it.name))
        .or(request.downcast_ref().map(|it: &pb::AuthUserChangePasswordRequest| &it.name))
        .or(request.downcast_ref().map(|it: &pb::AuthUserGrantRoleRequest| &it.user))
        .or(request.downcast_ref().map(|it: &pb::AuthUserRevokeRoleRequest| &it.name))
}

/// The key that a lock or an election creates for the holder of this lease.
fn contender(name: &[u8], lease: i64) -> Vec<u8> {
    [name, format!("/{lease:x}").as_bytes()].concat()
}

fn first_key(txn: &TxnRequest) -> Option<&[u8]> {
    let of_operation = || match txn.success.first()?.request.as_ref()? {
        Request::RequestRange(range) => Some(&range.key[..]),
        Request::RequestPut(put) => Some(&put.key[..]),
        Request::RequestDeleteRange(delete) => Some(&delete.key[..]),
        Request::RequestTxn(nested) => first_key(nested),
    };
    txn.compare.first().map(|compare| &compare.key[..]).or_else(of_operation)
}

fn add_txn(entry: &mut Entry, txn: &TxnRequest, effect: Effect) {
    txn.success.iter().chain(&txn.failure).for_each(|it| add_operation(entry, it, effect));
}

fn add_operation(entry: &mut Entry, operation: &pb::RequestOp, effect: Effect) {
    match &operation.request {
        Some(Request::RequestRange(_)) | None => {}
        Some(Request::RequestPut(put)) => entry.add_with(effect, Write, &put.key, &[]),
        Some(Request::RequestDeleteRange(it)) => {
            entry.add_with(effect, Delete, &it.key, &it.range_end)
        }
        Some(Request::RequestTxn(nested)) => add_txn(entry, nested, effect),
    }
}

/// Replaces the keys that a transaction might write, in its audit entry, with its actual effects.
pub fn note_effects(entry: &mut Entry, txn: &TxnRequest, response: &TxnResponse) {
    entry.drop_plan();
    entry.changed = Some(false);
    add_effects(entry, txn, response);
}

fn add_effects(entry: &mut Entry, txn: &TxnRequest, response: &TxnResponse) {
    let taken = if response.succeeded { &txn.success } else { &txn.failure };
    for (operation, result) in taken.iter().zip(&response.responses) {
        let has_changed = match (&operation.request, &result.response) {
            (Some(Request::RequestTxn(nested)), Some(Response::ResponseTxn(result))) => {
                add_effects(entry, nested, result);
                let other = if result.succeeded { &nested.failure } else { &nested.success };
                other.iter().for_each(|it| add_operation(entry, it, Effect::Unchanged));
                continue;
            }
            (_, Some(Response::ResponseDeleteRange(result))) => {
                *entry.deleted.get_or_insert(0) += result.deleted;
                result.deleted > 0
            }
            (_, result) => matches!(result, Some(Response::ResponsePut(_))),
        };
        entry.changed = entry.changed.max(Some(has_changed));
        let effect = if has_changed { Effect::AsRequested } else { Effect::Unchanged };
        add_operation(entry, operation, effect);
    }
}

/// The user, role, member, lease or revision that a request changes.
fn target(request: &dyn Any) -> Option<String> {
    macro_rules! describe {
        ($($type:ident $fields:tt $(if $guard:expr)? => $text:expr,)*) => {$(
            if let Some(pb::$type $fields) = request.downcast_ref() $(&& $guard)? {
                return Some($text);
            }
        )*};
    }
    describe! {
        LeaseRevokeRequest { id } => format!("lease {id:x}"),
        CompactionRequest { revision, .. } => format!("history before revision {revision}"),
        AuthUserAddRequest { name, .. } => format!("user {name}"),
        AuthUserDeleteRequest { name } => format!("user {name}"),
        AuthUserChangePasswordRequest { name, .. } => format!("user {name}"),
        AuthUserGrantRoleRequest { user, role } => format!("user {user}, role {role}"),
        AuthUserRevokeRoleRequest { name, role } => format!("user {name}, role {role}"),
        AuthRoleAddRequest { name } => format!("role {name}"),
        AuthRoleDeleteRequest { role } => format!("role {role}"),
        AuthRoleGrantPermissionRequest { name, perm: Some(it) } => {
            format!("role {name}, {:?} {}", it.perm_type(), range(&it.key, &it.range_end))
        },
        AuthRoleRevokePermissionRequest { role, key, range_end } => {
            format!("role {role}, {}", range(key, range_end))
        },
        MemberAddRequest { peer_ur_ls: urls, .. } => format!("member at {}", urls.join(",")),
        MemberRemoveRequest { id } => format!("member {id:x}"),
        MemberUpdateRequest { id, peer_ur_ls: urls } => format!("member {id:x} at {}", urls.join(",")),
        MemberPromoteRequest { id } => format!("member {id:x}"),
        MoveLeaderRequest { target_id } => format!("member {target_id:x}"),
        // Action 0 only lists the alarms.
        AlarmRequest { action, member_id, .. } if *action != 0 => format!("member {member_id:x}"),
    }
    None
}

fn range(key: &[u8], end: &[u8]) -> String {
    match end {
        [] => format!("key {}", key.escape_ascii()),
        _ => format!("keys from {} to {}", key.escape_ascii(), end.escape_ascii()),
    }
}
