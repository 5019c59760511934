//! Decodes the entries of etcd's Raft log into the changes that they may make.
//!
//! `wal.rs` calls this for the entries that etcd's other files may not reflect. The protobuf types
//! here have only the fields that are needed, with the tags of etcd's `raftpb.Entry`, v2 `Request`
//! and `InternalRaftRequest`.

use std::io;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{self as proto, User};
use mvcc::{AuthChange, Command, Logged, is_read_only};
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{Message, Oneof};

use crate::etcd::members::ConfChange;
use crate::etcd::source::{corrupt, decode};

const NORMAL: i32 = 0;
const CONF_CHANGE: i32 = 1;

/// The field number of a v2 request in etcd's `InternalRaftRequest`.
const V2_FIELD: u32 = 2;
/// The fields of `InternalRaftRequest` that can be skipped: the ID and header, reads, logins, and
/// state that is not converted (lease checkpoints, members' names and the cluster version).
const HARMLESS_FIELDS: [u32; 14] =
    [1, 3, 11, 100, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900];

#[derive(Message)]
pub struct Entry {
    #[prost(int32, tag = "1")]
    pub kind: i32,
    #[prost(uint64, tag = "2")]
    pub term: u64,
    #[prost(uint64, tag = "3")]
    pub index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub data: Bytes,
}

#[derive(Message)]
pub struct V2Request {
    #[prost(string, tag = "2")]
    pub method: String,
    #[prost(bytes = "vec", tag = "3")]
    pub path: Vec<u8>,
    #[prost(bool, tag = "5")]
    pub is_directory: bool,
    #[prost(bytes = "vec", tag = "6")]
    pub previous_value: Vec<u8>,
    #[prost(uint64, tag = "7")]
    pub previous_index: u64,
    #[prost(bool, tag = "12")]
    pub is_recursive: bool,
}

#[derive(Message)]
struct V3Request {
    #[prost(message, optional, tag = "100")]
    header: Option<Header>,
    #[prost(
        oneof = "Body",
        tags = "4, 5, 6, 7, 8, 9, 10, 1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    body: Option<Body>,
}

#[derive(Message)]
struct Header {
    #[prost(string, tag = "2")]
    user: String,
    #[prost(uint64, tag = "3")]
    auth_revision: u64,
}

#[derive(Oneof)]
enum Body {
    #[prost(message, tag = "4")]
    Put(proto::PutRequest),
    #[prost(message, tag = "5")]
    Delete(proto::DeleteRangeRequest),
    #[prost(message, tag = "6")]
    Txn(proto::TxnRequest),
    #[prost(message, tag = "7")]
    Compact(proto::CompactionRequest),
    #[prost(message, tag = "8")]
    Grant(proto::LeaseGrantRequest),
    #[prost(message, tag = "9")]
    Revoke(proto::LeaseRevokeRequest),
    #[prost(message, tag = "10")]
    Alarm(proto::AlarmRequest),
    #[prost(message, tag = "1000")]
    EnableAuth(()),
    #[prost(message, tag = "1011")]
    DisableAuth(()),
    #[prost(message, tag = "1100")]
    AddUser(proto::AuthUserAddRequest),
    #[prost(message, tag = "1101")]
    DeleteUser(proto::AuthUserDeleteRequest),
    #[prost(message, tag = "1103")]
    SetPassword(proto::AuthUserChangePasswordRequest),
    #[prost(message, tag = "1104")]
    GrantRole(proto::AuthUserGrantRoleRequest),
    #[prost(message, tag = "1105")]
    RevokeRole(proto::AuthUserRevokeRoleRequest),
    #[prost(message, tag = "1200")]
    AddRole(proto::AuthRoleAddRequest),
    #[prost(message, tag = "1201")]
    DeleteRole(proto::AuthRoleDeleteRequest),
    #[prost(message, tag = "1203")]
    GrantPermission(proto::AuthRoleGrantPermissionRequest),
    #[prost(message, tag = "1204")]
    RevokePermission(proto::AuthRoleRevokePermissionRequest),
}

/// A v3 request that may change etcd's database.
#[derive(Clone)]
pub struct Change {
    /// The logged command, with the user who sent it.
    pub request: Logged,
    /// A user's new password, which etcd 3.4 logs in plain text. `request` then has no hash of it.
    pub password: Option<String>,
}

/// What an entry may change: the members, the v2 store or the v3 database.
pub enum Effect {
    Membership(ConfChange),
    V2(V2Request),
    V3(Box<Change>),
}

impl Entry {
    /// Decodes the entry. `None` if it is harmless, or a v3 request already in the database.
    pub fn effect(self, applied_index: u64) -> io::Result<Option<Effect>> {
        match self.kind {
            NORMAL => {}
            CONF_CHANGE => return Ok(Some(Effect::Membership(decode(self.data, "change")?))),
            kind => return Err(corrupt(format_args!("entry {} has type {kind}", self.index))),
        }
        Ok(match first_relevant_field(&self.data)? {
            None => None,
            // v2 and v3 requests share the log, and only a v2 request has this field.
            Some(V2_FIELD) => Some(Effect::V2(decode(self.data, "v2 request")?)),
            Some(_) if self.index <= applied_index => None,
            Some(field) => {
                let V3Request { header, body } = decode(self.data, "request")?;
                let unknown = || corrupt(format_args!("entry {} has field {field}", self.index));
                let Header { user, auth_revision } = header.unwrap_or_default();
                body.ok_or_else(unknown)?.into_command().map(|(command, password)| {
                    let request = Logged { command, user, auth_revision };
                    Effect::V3(Box::new(Change { request, password }))
                })
            }
        })
    }
}

fn first_relevant_field(mut request: &[u8]) -> io::Result<Option<u32>> {
    while !request.is_empty() {
        let (field, wire_type) = decode_key(&mut request).map_err(corrupt)?;
        if !HARMLESS_FIELDS.contains(&field) {
            return Ok(Some(field));
        }
        skip_field(wire_type, field, &mut request, DecodeContext::default()).map_err(corrupt)?;
    }
    Ok(None)
}

impl Body {
    /// The command and its plain password; `None` if it cannot change anything.
    fn into_command(self) -> Option<(Command, Option<String>)> {
        let mut plain = None;
        let mut user = |name: String, password: String, hash: String| {
            plain = hash.is_empty().then_some(password);
            let password = BASE64_STANDARD.decode(hash).ok()?.into();
            Some(User { name: name.into(), password, ..User::default() })
        };
        let command = match self {
            Body::Put(put) => Command::Put(put),
            Body::Delete(delete) => Command::DeleteRange(delete),
            Body::Txn(txn) if is_read_only(&txn) => return None,
            Body::Txn(txn) => Command::Txn(txn),
            Body::Compact(it) => Command::Compact(it.revision),
            Body::Grant(grant) => Command::Grant(grant),
            Body::Revoke(it) => Command::Revoke(it.id),
            Body::Alarm(it) if it.action() == AlarmAction::Get => return None,
            Body::Alarm(it) => Command::Alarm(it),
            Body::EnableAuth(()) => AuthChange::SetEnabled(true).into(),
            Body::DisableAuth(()) => AuthChange::SetEnabled(false).into(),
            Body::AddUser(it) => {
                let options = Some(it.options.unwrap_or_default());
                let user = user(it.name, it.password, it.hashed_password)?;
                AuthChange::AddUser(User { options, ..user }).into()
            }
            Body::DeleteUser(it) => AuthChange::DeleteUser(it.name).into(),
            Body::SetPassword(it) => {
                AuthChange::SetPassword(user(it.name, it.password, it.hashed_password)?).into()
            }
            Body::GrantRole(it) => AuthChange::GrantRole(it).into(),
            Body::RevokeRole(it) => AuthChange::RevokeRole(it).into(),
            Body::AddRole(it) => AuthChange::AddRole(it.name).into(),
            Body::DeleteRole(it) => AuthChange::DeleteRole(it.role).into(),
            Body::GrantPermission(it) => AuthChange::GrantPermission(it).into(),
            Body::RevokePermission(it) => AuthChange::RevokePermission(it).into(),
        };
        Some((command, plain))
    }
}
