//! What an entry of etcd's Raft log may change.

use std::io;

use bytes::Bytes;
use etcd_proto::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest,
    TxnRequest,
};
use mvcc::{Command, is_read_only};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};

use crate::members::ConfChange;
use crate::source::{corrupt, decode};

const NORMAL: i32 = 0;
const CONF_CHANGE: i32 = 1;

/// Fields of `InternalRaftRequest`.
const V2_FIELD: u32 = 2;
const AUTH_ENABLE_FIELD: u32 = 1000;
const AUTH_DISABLE_FIELD: u32 = 1011;
/// Its ID and header, reads, logins, and state that is not converted: alarms, lease checkpoints,
/// members' names and the cluster version.
const HARMLESS_FIELDS: [u32; 15] =
    [1, 3, 10, 11, 100, 1012, 1013, 1102, 1106, 1107, 1202, 1300, 1301, 1302, 9900];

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
    #[prost(message, optional, tag = "4")]
    put: Option<PutRequest>,
    #[prost(message, optional, tag = "5")]
    delete: Option<DeleteRangeRequest>,
    #[prost(message, optional, tag = "6")]
    txn: Option<TxnRequest>,
    #[prost(message, optional, tag = "7")]
    compaction: Option<CompactionRequest>,
    #[prost(message, optional, tag = "8")]
    grant: Option<LeaseGrantRequest>,
    #[prost(message, optional, tag = "9")]
    revoke: Option<LeaseRevokeRequest>,
}

pub enum Effect {
    Membership(ConfChange),
    V2(V2Request),
    Keyspace(Box<Command>),
    EnableAuth(bool),
    /// A change of users or roles, or an unknown request.
    Other,
}

impl Entry {
    /// `None` if it is harmless, or a v3 request that the database is known to reflect.
    pub fn effect(self, applied_index: u64) -> io::Result<Option<Effect>> {
        match self.kind {
            NORMAL => {}
            CONF_CHANGE => return Ok(Some(Effect::Membership(decode(self.data, "change")?))),
            kind => return Err(corrupt(format_args!("entry {} has type {kind}", self.index))),
        }
        Ok(match first_relevant_field(&self.data)? {
            None => None,
            // Both kinds of request share the log, and only a v2 request has this field.
            Some(V2_FIELD) => Some(Effect::V2(decode(self.data, "v2 request")?)),
            Some(_) if self.index <= applied_index => None,
            Some(AUTH_ENABLE_FIELD) => Some(Effect::EnableAuth(true)),
            Some(AUTH_DISABLE_FIELD) => Some(Effect::EnableAuth(false)),
            Some(_) => v3_effect(decode(self.data, "request")?),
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

fn v3_effect(request: V3Request) -> Option<Effect> {
    let command = match request {
        V3Request { put: Some(put), .. } => Command::Put(put),
        V3Request { delete: Some(delete), .. } => Command::DeleteRange(delete),
        V3Request { txn: Some(txn), .. } if is_read_only(&txn) => return None,
        V3Request { txn: Some(txn), .. } => Command::Txn(txn),
        V3Request { compaction: Some(it), .. } => Command::Compact(it.revision),
        V3Request { grant: Some(grant), .. } => Command::Grant(grant),
        V3Request { revoke: Some(it), .. } => Command::Revoke(it.id),
        _ => return Some(Effect::Other),
    };
    Some(Effect::Keyspace(Box::new(command)))
}
