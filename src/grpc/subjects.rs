//! What each v3 request is about, for the accounting of its client and for the audit log.

use std::any::Any;

use etcd_proto as pb;
use etcd_proto::TxnRequest;
use etcd_proto::request_op::Request;
use requests::clients::audit::Action::{Delete, Write};
use requests::clients::audit::Entry;
use requests::clients::{note_key, update_audit};

/// Records the keys of a request, or whatever else it changes.
pub fn note(request: &dyn Any) {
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
        if requests::clients::audit::is_on() && !mvcc::is_read_only(txn) {
            update_audit(|entry| add_txn(entry, txn, None));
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
        // The line is dropped if the login succeeds.
        update_audit(|entry| entry.set_target(format!("user {name}")));
    } else if let Some(target) = target(request) {
        update_audit(|entry| entry.set_target(target));
    }
}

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

/// Both branches of a nested transaction belong to the outer branch.
fn add_txn(entry: &mut Entry, txn: &TxnRequest, outer: Option<bool>) {
    for (branch, operations) in [(true, &txn.success), (false, &txn.failure)] {
        let branch = outer.or(Some(branch));
        for request in operations.iter().flat_map(|operation| &operation.request) {
            match request {
                Request::RequestRange(_) => {}
                Request::RequestPut(put) => entry.add_in_branch(branch, Write, &put.key, &[]),
                Request::RequestDeleteRange(delete) => {
                    entry.add_in_branch(branch, Delete, &delete.key, &delete.range_end);
                }
                Request::RequestTxn(nested) => add_txn(entry, nested, branch),
            }
        }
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
