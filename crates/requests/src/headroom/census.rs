//! Rough sizes of data, to compare clients and kinds of data with each other. No I/O.

use etcd_proto::request_op::Request;
use etcd_proto::{PutRequest, TxnRequest};
use kv::v2::{Operation, Write};
use kv::{Command, Key};

const KEY_BYTES: u64 = 128;
const VERSION_BYTES: u64 = 32;
const LEASE_BYTES: u64 = 128;
const TTL_BYTES: u64 = 256;

/// What a new raw, v2 or Redis key takes, which may have a TTL. Values stay on the disk.
pub(crate) fn of_key(name: &str) -> u64 {
    TTL_BYTES + name.len() as u64
}

pub(crate) fn of_command(key: &Key, command: &Command) -> u64 {
    use Command::{CompareAndDelete, CompareAndSwap, Delete, Get, Update};
    match command {
        Get | Update(_) | CompareAndSwap(..) | Delete | CompareAndDelete(_) => 0,
        _ => of_key(key.as_str()),
    }
}

pub(crate) fn of_write(write: &Write) -> u64 {
    use Operation::{CompareAndDelete, CompareAndSwap, Delete, Update};
    match write.operation {
        Update | CompareAndSwap(_) | Delete | CompareAndDelete(_) => 0,
        _ if write.only_refreshes() => 0,
        _ => of_key(&write.name),
    }
}

/// The puts for which `is_free` holds count for nothing.
pub(crate) fn of_v3(command: &mvcc::Command, is_free: &impl Fn(&PutRequest) -> bool) -> u64 {
    match command {
        mvcc::Command::Put(put) if !is_free(put) => KEY_BYTES + put.key.len() as u64,
        mvcc::Command::Txn(txn) => of_txn(txn, is_free),
        mvcc::Command::Grant(_) => LEASE_BYTES,
        _ => 0,
    }
}

fn of_txn(txn: &TxnRequest, is_free: &impl Fn(&PutRequest) -> bool) -> u64 {
    let sizes = txn.success.iter().chain(&txn.failure).map(|operation| match &operation.request {
        Some(Request::RequestPut(put)) if !is_free(put) => KEY_BYTES + put.key.len() as u64,
        Some(Request::RequestTxn(nested)) => of_txn(nested, is_free),
        _ => 0,
    });
    sizes.sum()
}

/// What a node stores, in all keyspaces.
#[derive(Clone, Copy, Default)]
pub struct Counts {
    pub keys: u64,
    pub old_versions: u64,
    pub leases: u64,
    pub ttls: u64,
}

const KINDS: [&str; 4] = ["keys", "history", "leases", "keys with TTLs"];

impl Counts {
    /// In the order of [`KINDS`].
    fn sizes(self) -> [u64; 4] {
        [
            self.keys * KEY_BYTES,
            self.old_versions * VERSION_BYTES,
            self.leases * LEASE_BYTES,
            self.ttls * TTL_BYTES,
        ]
    }

    pub(super) fn estimated_bytes(self) -> u64 {
        self.sizes().iter().sum()
    }
}

/// The size of each kind of data, and its lowest since the start.
#[derive(Default)]
pub(super) struct Census {
    sizes: [u64; 4],
    lowest: Option<[u64; 4]>,
}

impl Census {
    pub fn update(&mut self, counts: Counts) {
        self.sizes = counts.sizes();
        let lowest = self.lowest.unwrap_or(self.sizes);
        self.lowest = Some(std::array::from_fn(|kind| lowest[kind].min(self.sizes[kind])));
    }

    /// The kind that has grown the most. If little has grown since the start, it is the largest.
    pub fn growing(&self) -> Option<&'static str> {
        let scores =
            self.sizes.into_iter().zip(self.lowest?).map(|(now, lowest)| now - lowest + now / 16);
        scores.zip(KINDS).max().filter(|(score, _)| *score > 0).map(|(_, kind)| kind)
    }
}
