//! Checks that need no state, in etcd's order: clients see the first error only.

use std::collections::BTreeSet;

use etcd_proto::compare::{CompareResult, CompareTarget};
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::request_op::Request;
use etcd_proto::{Code, Compare, Error, PutRequest, RangeRequest, RequestOp, TxnRequest};

use crate::key_range::Span;

/// The size limit of an encoded write request.
pub const MAX_REQUEST_BYTES: usize = 3 << 19;
/// The longest list of a transaction. Nested transactions share it with their ancestors.
const MAX_TXN_OPS: usize = 128;
/// The deepest nesting, well within the recursion limit of the protobuf decoder.
const MAX_TXN_DEPTH: usize = 32;
/// The most operations and comparisons in all branches together.
const MAX_TOTAL_OPS: usize = 4096;
/// The most comparisons and deletions of ranges on one path. Each passes over deleted keys too, on
/// every replica's writer. Their number differs between replicas, so it cannot be the limit.
const MAX_SCANS: usize = 128;

/// Fails with `error` unless `condition` holds.
pub fn require(condition: bool, error: Error) -> Result<(), Error> {
    if condition { Ok(()) } else { Err(error) }
}

pub fn check_key(key: &[u8]) -> Result<(), Error> {
    require(!key.is_empty(), Error::EmptyKey)
}

/// Rejects a malformed range request.
pub fn check_range(range: &RangeRequest) -> Result<(), Error> {
    check_key(&range.key)?;
    let is_known = SortOrder::is_valid(range.sort_order) && SortTarget::is_valid(range.sort_target);
    require(is_known, Error::InvalidSortOption)
}

pub fn check_put(put: &PutRequest) -> Result<(), Error> {
    check_key(&put.key)?;
    require(!put.ignore_value || put.value.is_empty(), Error::ValueProvided)?;
    require(!put.ignore_lease || put.lease == 0, Error::LeaseProvided)
}

/// Rejects a transaction that is malformed, is too long, or writes a key twice.
pub fn check_txn(txn: &TxnRequest) -> Result<(), Error> {
    require(check_nested(txn, MAX_TXN_OPS, 1)? <= MAX_TOTAL_OPS, Error::TooManyOps)?;
    require(most_scans(txn) <= MAX_SCANS, Error::TooManyOps)?;
    Footprint::of(&txn.success)?;
    Footprint::of(&txn.failure).map(drop)
}

fn most_scans(txn: &TxnRequest) -> usize {
    let scans = |request: &Request| match request {
        Request::RequestDeleteRange(delete) => usize::from(!delete.range_end.is_empty()),
        Request::RequestTxn(nested) => most_scans(nested),
        Request::RequestRange(_) | Request::RequestPut(_) => 0,
    };
    let [success, failure] = [&txn.success, &txn.failure].map(|it| requests(it).map(scans).sum());
    txn.compare.iter().filter(|it| !it.range_end.is_empty()).count() + usize::max(success, failure)
}

/// The number of operations in all branches that return keys.
pub fn count_reads(txn: &TxnRequest) -> usize {
    let reads = |request: &Request| match request {
        Request::RequestRange(_) => 1,
        Request::RequestPut(put) => usize::from(put.prev_kv),
        Request::RequestDeleteRange(delete) => usize::from(delete.prev_kv),
        Request::RequestTxn(nested) => count_reads(nested),
    };
    requests(&txn.success).chain(requests(&txn.failure)).map(reads).sum()
}

/// Returns the total number of operations and comparisons.
fn check_nested(txn: &TxnRequest, max_ops: usize, depth: usize) -> Result<usize, Error> {
    let lengths = [txn.compare.len(), txn.success.len(), txn.failure.len()];
    let longest = lengths.into_iter().fold(0, usize::max);
    require(longest <= max_ops && depth <= MAX_TXN_DEPTH, Error::TooManyOps)?;
    txn.compare.iter().try_for_each(check_compare)?;
    let mut total = lengths.iter().sum();
    for op in txn.success.iter().chain(&txn.failure) {
        match op.request.as_ref().ok_or(Error::KeyNotFound)? {
            Request::RequestRange(range) => check_range(range)?,
            Request::RequestPut(put) => check_put(put)?,
            Request::RequestDeleteRange(delete) => check_key(&delete.key)?,
            Request::RequestTxn(txn) => total += check_nested(txn, max_ops - longest, depth + 1)?,
        }
    }
    Ok(total)
}

fn check_compare(compare: &Compare) -> Result<(), Error> {
    check_key(&compare.key)?;
    match CompareResult::is_valid(compare.result) && CompareTarget::is_valid(compare.target) {
        true => Ok(()),
        false => Err(Error::new(Code::InvalidArgument, "unknown compare target or result")),
    }
}

/// The keys that a branch may write.
///
/// Like etcd, this permits a put within an open-ended deletion, and a nested put that a later
/// nested transaction deletes. Such operations take effect in order.
#[derive(Default)]
struct Footprint<'a> {
    puts: BTreeSet<&'a [u8]>,
    deletes: Vec<Span<'a>>,
}

impl<'a> Footprint<'a> {
    fn of(branch: &'a [RequestOp]) -> Result<Self, Error> {
        let mut all = Footprint::default();
        for request in requests(branch) {
            if let Request::RequestDeleteRange(delete) = request
                && delete.range_end != Span::ALL.end
            {
                all.deletes.push(Span::new(&delete.key, &delete.range_end));
            }
        }
        for request in requests(branch) {
            if let Request::RequestTxn(txn) = request {
                let (success, failure) = (Self::of(&txn.success)?, Self::of(&txn.failure)?);
                success.puts.union(&failure.puts).try_for_each(|key| all.put(key))?;
                all.deletes.extend(success.deletes.into_iter().chain(failure.deletes));
            }
        }
        for request in requests(branch) {
            if let Request::RequestPut(put) = request {
                all.put(&put.key)?;
            }
        }
        Ok(all)
    }

    fn put(&mut self, key: &'a [u8]) -> Result<(), Error> {
        let is_deleted = self.deletes.iter().any(|span| span.contains(key));
        require(!is_deleted && self.puts.insert(key), Error::DuplicateKey)
    }
}

/// The operations of a branch.
pub fn requests(branch: &[RequestOp]) -> impl Iterator<Item = &Request> {
    branch.iter().filter_map(|op| op.request.as_ref())
}

/// Whether any range, put or delete in any branch passes a test.
pub fn any_operation(txn: &TxnRequest, test: fn(&Request) -> bool) -> bool {
    requests(&txn.success).chain(requests(&txn.failure)).any(|request| match request {
        Request::RequestTxn(nested) => any_operation(nested, test),
        request => test(request),
    })
}

/// Whether no branch writes.
pub fn is_read_only(txn: &TxnRequest) -> bool {
    !any_operation(txn, |request| !matches!(request, Request::RequestRange(_)))
}

/// Whether it asks only for serializable ranges. Bare comparisons are linearizable.
pub fn is_serializable(txn: &TxnRequest) -> bool {
    any_operation(txn, |_| true)
        && !any_operation(txn, |it| !matches!(it, Request::RequestRange(it) if it.serializable))
}
