//! The memory cost of each command, for admission control.

use etcd_proto::request_op::Request;
use etcd_proto::{DeleteRangeRequest, PutRequest, TxnRequest};
use health::capacity::{Cost, Effect};

use crate::validation::requests;

/// Returns the lease of a key, which is 0 if it has none. `None` if the key may not exist.
pub type LeaseOf<'a> = &'a mut dyn FnMut(&[u8]) -> Option<i64>;

/// A put's cost. An overwrite is cheap, unless it first attaches a lease, which copies the key.
pub fn of_put(put: &PutRequest, lease_of: LeaseOf) -> Cost {
    match lease_of(&put.key) {
        Some(lease) if lease != 0 || put.lease == 0 => Cost::version(),
        _ => Cost::key(put.key.len()),
    }
}

/// A delete's cost. Deleting a leased key also frees the key's entry in its lease's key list, which
/// makes up for the tombstone. So releasing a lock costs nothing.
pub fn of_delete(delete: &DeleteRangeRequest, lease_of: LeaseOf) -> Cost {
    if !delete.range_end.is_empty() {
        return Cost::range_deletion(delete.key.len() + delete.range_end.len());
    }
    match lease_of(&delete.key) {
        Some(lease) if lease != 0 => Cost::of(Effect::Frees),
        _ => Cost::tombstone(),
    }
}

/// A transaction's cost. Both branches count, because the comparisons are evaluated later.
pub fn of_txn(txn: &TxnRequest, lease_of: LeaseOf) -> Cost {
    let mut cost = Cost::default();
    for request in requests(&txn.success).chain(requests(&txn.failure)) {
        cost = cost
            + match request {
                Request::RequestPut(put) => of_put(put, lease_of),
                Request::RequestDeleteRange(delete) => of_delete(delete, lease_of),
                Request::RequestTxn(nested) => of_txn(nested, lease_of),
                Request::RequestRange(_) => Cost::default(),
            };
    }
    cost
}
