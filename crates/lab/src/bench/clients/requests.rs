//! Builds the keys and the requests for benchmarks of etcd's v3 API. An *object* is a key with a 2
//! KiB value, as Kubernetes stores them. Each `Call` has the range of response sizes that count as
//! a success, because the load generator does not decode responses.

use bytes::Bytes;
use etcd_proto::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};
use rand::Rng;

use super::http2::Call;
use crate::bench::options::{KEYS, VALUE};

pub const KEY_PREFIX: &str = "key/";
const OBJECTS: u64 = 20_000;
const OBJECT_BYTES: usize = 2048;
const PAGE_OBJECTS: usize = 500;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Grpc {
    Put,
    /// A linearizable read of one key.
    Range,
    /// A put of a value as large as a Kubernetes object.
    CreateObject,
    /// Kubernetes's update: compare the mod revision, then put, or else get.
    UpdateObject,
    /// A page of a list of all objects.
    ListPage,
}

impl Grpc {
    /// Returns the kind of request that creates the keys that this kind needs.
    pub fn keys(self) -> Grpc {
        match self {
            Grpc::Put | Grpc::Range => Grpc::Put,
            Grpc::CreateObject | Grpc::UpdateObject | Grpc::ListPage => Grpc::CreateObject,
        }
    }

    /// One call for each key or page. They are encoded before the clock starts.
    pub(crate) fn calls(self) -> Vec<Call> {
        let small = (0..KEYS).map(|number| Bytes::from(format!("k{number}")));
        let objects = (0..OBJECTS).map(object_key);
        let write = |request: PutRequest| Call::new("Put", &request, 1..usize::MAX);
        match self {
            Grpc::Put => small.map(|key| write(put(key, vec![b'x'; VALUE.len()]))).collect(),
            Grpc::Range => {
                small.map(|key| Call::new("Range", &get(key), VALUE.len()..usize::MAX)).collect()
            }
            Grpc::CreateObject => objects.map(|key| write(put(key, object()))).collect(),
            // Count a large response as a failure: only a failed comparison returns the object.
            Grpc::UpdateObject => objects
                .map(|key| Call::new("Txn", &put_if(key, CompareResult::Greater), 1..OBJECT_BYTES))
                .collect(),
            Grpc::ListPage => {
                let read =
                    |it| Call::new("Range", &page(it), PAGE_OBJECTS * OBJECT_BYTES..usize::MAX);
                objects.step_by(PAGE_OBJECTS).map(read).collect()
            }
        }
    }
}

pub fn key(number: u64) -> String {
    format!("{KEY_PREFIX}{number:08}")
}

pub fn random_key() -> String {
    key(rand::random_range(0..KEYS))
}

pub fn object_key(number: u64) -> Bytes {
    format!("/registry/pods/default/{number:08}").into()
}

fn object() -> Vec<u8> {
    let mut value = vec![0; OBJECT_BYTES];
    rand::rng().fill_bytes(&mut value);
    value
}

fn put(key: Bytes, value: Vec<u8>) -> PutRequest {
    PutRequest { key, value: value.into(), ..Default::default() }
}

fn get(key: Bytes) -> RangeRequest {
    RangeRequest { key, ..Default::default() }
}

/// Puts an object if the key's mod revision compares with zero as `comparison` says, and otherwise
/// reads the key. So `Equal` creates a key, and `Greater` updates one.
pub fn put_if(key: Bytes, comparison: CompareResult) -> TxnRequest {
    let compare = Compare {
        result: comparison.into(),
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        range_end: Bytes::new(),
        target_union: Some(TargetUnion::ModRevision(0)),
    };
    let only = |request| vec![RequestOp { request: Some(request) }];
    TxnRequest {
        compare: vec![compare],
        success: only(Request::RequestPut(put(key.clone(), object()))),
        failure: only(Request::RequestRange(get(key))),
    }
}

/// Reads a page of objects from `first` on. The range ends after the prefix `/registry/pods/`.
pub fn page(first: Bytes) -> RangeRequest {
    let range_end = Bytes::from_static(b"/registry/pods0");
    RangeRequest { range_end, limit: PAGE_OBJECTS as i64, ..get(first) }
}
