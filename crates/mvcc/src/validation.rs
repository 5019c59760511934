//! Validates v3 requests without reading any state, and classifies transactions, for example as
//! read-only. The checks run in etcd's order, because clients see only the first error.

use std::collections::{BTreeMap, BTreeSet};

use etcd_proto::compare::{CompareResult, CompareTarget};
use etcd_proto::range_request::{SortOrder, SortTarget};
use etcd_proto::request_op::Request;
use etcd_proto::{Code, Compare, Error, PutRequest, RangeRequest, RequestOp, TxnRequest};

use crate::key_range::Span;

/// The default size limit of an encoded write request: 1.5 MiB, as in etcd.
pub const MAX_REQUEST_BYTES: usize = 3 << 19;
/// The deepest nesting, well within the recursion limit of the protobuf decoder.
const MAX_TXN_DEPTH: usize = 32;

/// etcd's `max-request-bytes` and `max-txn-ops`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestLimits {
    /// The size of an encoded put, deletion or transaction.
    pub bytes: usize,
    /// The most comparisons, or operations per branch. A nested transaction gets only the part of
    /// this limit that its parents have not used.
    pub ops: usize,
}

impl RequestLimits {
    /// etcd's default limits. Replicas reject any larger request while the cluster's *feature
    /// level* (the format version that all members support) is below 4.
    pub const DEFAULT: Self = RequestLimits { bytes: MAX_REQUEST_BYTES, ops: 128 };
    /// The highest configurable limits. The rows of such a request still fit into one commit.
    pub const HIGHEST: Self = RequestLimits { bytes: 10 << 20, ops: 1 << 16 };

    /// Rejects a transaction that is malformed, is too long, or writes a key twice.
    pub fn check_txn(self, txn: &TxnRequest) -> Result<(), Error> {
        self.check_lists(txn)?;
        // Limit the number of range scans, since they block every replica's writer. The keys that
        // they scan cannot be limited, because replicas hold different numbers of deleted keys.
        (max_scans(txn) <= self.max_scans()).ok_or(Error::TooManyScans)?;
        Footprint::of(&txn.success)?;
        Footprint::of(&txn.failure).map(drop)
    }

    /// Rejects a transaction that is too long or has a malformed item. Returns the total number of
    /// its operations and comparisons.
    pub fn check_lists(self, txn: &impl TxnLists) -> Result<usize, Error> {
        // `ops` bounds each list but not the total, which nesting multiplies. The total may be 32
        // times `max_scans`, so 32 * 128 = 4,096 by default, up to the three lists of the largest
        // flat transaction.
        let max_total = (MAX_TXN_DEPTH * self.max_scans()).min(3 * Self::HIGHEST.ops);
        let total = check_nested(txn, self.ops, 1)?;
        (total <= max_total).ok_or(Error::TooManyNestedOps).map(|()| total)
    }

    /// The limit on a transaction's range scans, which the free function `max_scans` counts.
    /// Raising `ops` raises it, but it never falls below the default.
    fn max_scans(self) -> usize {
        self.ops.max(Self::DEFAULT.ops)
    }
}

/// The comparisons and the two branches of a transaction. It is a trait so that a request can be
/// checked while it is still encoded.
pub trait TxnLists {
    /// The number of comparisons, and of the operations in each branch.
    fn lengths(&self) -> Result<[usize; 3], Error>;

    /// Checks the comparisons and then the operations, and passes each transaction to `nested`.
    fn check_items(&self, nested: impl FnMut(&Self) -> Result<(), Error>) -> Result<(), Error>;
}

impl TxnLists for TxnRequest {
    fn lengths(&self) -> Result<[usize; 3], Error> {
        Ok([self.compare.len(), self.success.len(), self.failure.len()])
    }

    fn check_items(&self, mut nested: impl FnMut(&Self) -> Result<(), Error>) -> Result<(), Error> {
        self.compare.iter().try_for_each(check_compare)?;
        self.success.iter().chain(&self.failure).try_for_each(|it| check_operation(it, &mut nested))
    }
}

pub fn check_key(key: &[u8]) -> Result<(), Error> {
    (!key.is_empty()).ok_or(Error::EmptyKey)
}

/// Rejects a malformed range request.
pub fn check_range(range: &RangeRequest) -> Result<(), Error> {
    check_key(&range.key)?;
    let is_known = SortOrder::is_valid(range.sort_order) && SortTarget::is_valid(range.sort_target);
    is_known.ok_or(Error::InvalidSortOption)
}

pub fn check_put(put: &PutRequest) -> Result<(), Error> {
    check_key(&put.key)?;
    (!put.ignore_value || put.value.is_empty()).ok_or(Error::ValueProvided)?;
    (!put.ignore_lease || put.lease == 0).ok_or(Error::LeaseProvided)
}

/// The most key ranges that `txn` compares or deletes, whichever branches it takes.
fn max_scans(txn: &TxnRequest) -> usize {
    let scans = |request: &Request| match request {
        Request::RequestDeleteRange(delete) => usize::from(!delete.range_end.is_empty()),
        Request::RequestTxn(nested) => max_scans(nested),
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
fn check_nested(txn: &impl TxnLists, max_ops: usize, depth: usize) -> Result<usize, Error> {
    let lengths = txn.lengths()?;
    let longest = lengths.into_iter().fold(0, usize::max);
    (longest <= max_ops).ok_or(Error::TooManyOps)?;
    (depth <= MAX_TXN_DEPTH).ok_or(Error::TxnTooDeep)?;
    let mut total = lengths.iter().sum();
    txn.check_items(|it| check_nested(it, max_ops - longest, depth + 1).map(|more| total += more))?;
    Ok(total)
}

/// Rejects a malformed operation. `nested` checks a transaction.
pub fn check_operation(
    operation: &RequestOp,
    nested: impl FnOnce(&TxnRequest) -> Result<(), Error>,
) -> Result<(), Error> {
    // etcd reports an empty operation as a missing key.
    match operation.request.as_ref().ok_or(Error::KeyNotFound)? {
        Request::RequestRange(range) => check_range(range),
        Request::RequestPut(put) => check_put(put),
        Request::RequestDeleteRange(delete) => check_key(&delete.key),
        Request::RequestTxn(txn) => nested(txn),
    }
}

/// Rejects a malformed comparison.
pub fn check_compare(compare: &Compare) -> Result<(), Error> {
    check_key(&compare.key)?;
    match CompareResult::is_valid(compare.result) && CompareTarget::is_valid(compare.target) {
        true => Ok(()),
        false => Err(Error::new(Code::InvalidArgument, "unknown compare target or result")),
    }
}

/// The keys that a branch may write, collected to reject a branch that writes a key twice.
///
/// Like etcd, this permits a put within an open-ended deletion, and a nested put that a later
/// nested transaction deletes. Such operations take effect in order.
#[derive(Default)]
struct Footprint<'a> {
    puts: BTreeSet<&'a [u8]>,
    /// Disjoint intervals: the end of each, by its start.
    deletes: BTreeMap<Edge<'a>, Edge<'a>>,
}

/// The point just before a key or, if true, just after it.
type Edge<'a> = (&'a [u8], bool);

impl<'a> Footprint<'a> {
    /// Collects a branch's writes in etcd's order: deletions, nested transactions, and then puts.
    /// Each put is checked only against what was collected before it.
    fn of(branch: &'a [RequestOp]) -> Result<Self, Error> {
        let mut all = Footprint::default();
        for request in requests(branch) {
            if let Request::RequestDeleteRange(delete) = request
                && delete.range_end != Span::ALL.end
            {
                let (key, end) = (&delete.key[..], &delete.range_end[..]);
                all.delete((key, false), if end.is_empty() { (key, true) } else { (end, false) });
            }
        }
        for request in requests(branch) {
            if let Request::RequestTxn(txn) = request {
                let (success, failure) = (Self::of(&txn.success)?, Self::of(&txn.failure)?);
                success.puts.union(&failure.puts).try_for_each(|key| all.put(key))?;
                for (start, end) in success.deletes.into_iter().chain(failure.deletes) {
                    all.delete(start, end);
                }
            }
        }
        for request in requests(branch) {
            if let Request::RequestPut(put) = request {
                all.put(&put.key)?;
            }
        }
        Ok(all)
    }

    fn delete(&mut self, mut start: Edge<'a>, mut end: Edge<'a>) {
        if start >= end {
            return;
        }
        while let Some((&other_start, &other_end)) = self.deletes.range(..end).next_back()
            && other_end > start
        {
            self.deletes.remove(&other_start);
            (start, end) = (start.min(other_start), end.max(other_end));
        }
        self.deletes.insert(start, end);
    }

    fn put(&mut self, key: &'a [u8]) -> Result<(), Error> {
        let before = self.deletes.range(..(key, true)).next_back();
        let is_deleted = before.is_some_and(|(_, end)| *end > (key, false));
        (!is_deleted && self.puts.insert(key)).ok_or(Error::DuplicateKey)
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

/// The highest `revision` in any range request of `txn`, including nested ones; 0 if none has one.
pub fn highest_revision(txn: &TxnRequest) -> i64 {
    let revision = |request: &Request| match request {
        Request::RequestRange(range) => range.revision,
        Request::RequestTxn(nested) => highest_revision(nested),
        Request::RequestPut(_) | Request::RequestDeleteRange(_) => 0,
    };
    requests(&txn.success).chain(requests(&txn.failure)).map(revision).fold(0, i64::max)
}

/// Whether all operations are serializable ranges. With no operations, `txn` is linearizable.
pub fn is_serializable(txn: &TxnRequest) -> bool {
    any_operation(txn, |_| true)
        && !any_operation(txn, |it| !matches!(it, Request::RequestRange(it) if it.serializable))
}
