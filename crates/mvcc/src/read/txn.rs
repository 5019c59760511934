//! Evaluates an etcd transaction's comparisons, to decide what it does before it changes anything.
//!
//! Both the writer and read-only transactions build a `Plan`. Its *path* is the chosen branch of
//! the transaction, and of each transaction nested in that branch. The `Query` gives access to the
//! keys, and limits the work.

use std::cmp::Ordering;

use etcd_proto::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_proto::request_op::Request;
use etcd_proto::{Code, Compare, Error, TxnRequest};
use smallvec::SmallVec;

use crate::index::Key;
use crate::key_range::Span;
use crate::read::query::{Query, SCAN_BYTES, check_revision};
use crate::rows::{Position, Version};
use crate::validation::requests;

/// The most bytes that one transaction's comparisons examine, as they run on every replica.
const MAX_COMPARED_BYTES: usize = if cfg!(test) { 4 << 20 } else { 256 << 20 };
/// The bytes charged against that limit for each live key, in addition to a compared value.
const COMPARED_KEY_BYTES: usize = 32;

/// The branches that a transaction takes. As in etcd, even nested comparisons see only the state
/// from before the transaction.
#[derive(Default)]
pub struct Plan<'a> {
    /// Whether the comparisons held, for each transaction on the path.
    pub branches: SmallVec<bool, 16>,
    /// The ranges, puts and deletions on the path, in order.
    pub operations: SmallVec<&'a Request, 4>,
    compared_bytes: usize,
}

impl<'a> Plan<'a> {
    /// Evaluates `txn` against the state at `revision`.
    pub fn new(txn: &'a TxnRequest, query: &mut Query, revision: i64) -> Result<Self, Error> {
        let mut plan = Plan::default();
        plan.add(txn, query, Position::after(revision))?;
        Ok(plan)
    }

    fn add(&mut self, txn: &'a TxnRequest, query: &mut Query, at: Position) -> Result<(), Error> {
        let mut succeeded = true;
        for compare in &txn.compare {
            succeeded = succeeded && self.holds(compare, query, at)?;
        }
        self.branches.push(succeeded);
        for request in branch(txn, succeeded) {
            match request {
                Request::RequestTxn(nested) => self.add(nested, query, at)?,
                operation => self.operations.push(operation),
            }
        }
        Ok(())
    }

    /// Whether a comparison holds for all of its keys. An empty range counts as one absent key.
    fn holds(
        &mut self,
        compare: &Compare,
        query: &mut Query,
        before: Position,
    ) -> Result<bool, Error> {
        let mut scan = query.index.scan(Span::new(&compare.key, &compare.range_end), before);
        let (mut chunk, mut is_empty) = (SmallVec::<_, 1>::new(), true);
        while let Some(scanned) = scan.visit_chunk(|key, versions| {
            chunk.extend(versions.live_before(before).map(|it| (Key::from(key), it)));
        }) {
            query.charge_work(scanned * SCAN_BYTES)?;
            for (key, version) in chunk.drain(..) {
                is_empty = false;
                self.compared_bytes += COMPARED_KEY_BYTES;
                if compare.target() == CompareTarget::Value {
                    self.compared_bytes += version.attributes.value_bytes;
                }
                if self.compared_bytes > MAX_COMPARED_BYTES {
                    return Err(compares_too_much());
                }
                if !holds_for(compare, query, &key, version)? {
                    return Ok(false);
                }
            }
        }
        Ok(!is_empty || holds_for(compare, query, &compare.key, Version::default())?)
    }

    /// Rejects ranges at revisions that cannot be read.
    pub(crate) fn check_ranges(&self, compacted: i64, current: i64) -> Result<(), Error> {
        self.operations.iter().try_for_each(|operation| match operation {
            Request::RequestRange(range) if range.revision != 0 => {
                check_revision(range.revision, compacted, current)
            }
            _ => Ok(()),
        })
    }
}

fn compares_too_much() -> Error {
    let why = format!(
        "a transaction may compare {MAX_COMPARED_BYTES} bytes of stored values, and each key \
         counts as {COMPARED_KEY_BYTES} more; compare fewer keys"
    );
    Error::new(Code::InvalidArgument, why)
}

pub fn branch(txn: &TxnRequest, succeeded: bool) -> impl Iterator<Item = &Request> {
    requests(if succeeded { &txn.success } else { &txn.failure })
}

/// Whether a comparison holds for one key. The default `Version` stands for an absent key, whose
/// numbers are all 0 and for which every comparison of values fails.
fn holds_for(
    compare: &Compare,
    query: &mut Query,
    key: &[u8],
    version: Version,
) -> Result<bool, Error> {
    // An operand of another type than the target counts as zero or empty.
    let (number, value): (i64, &[u8]) = match (compare.target(), &compare.target_union) {
        (CompareTarget::Version, Some(TargetUnion::Version(number)))
        | (CompareTarget::Create, Some(TargetUnion::CreateRevision(number)))
        | (CompareTarget::Mod, Some(TargetUnion::ModRevision(number)))
        | (CompareTarget::Lease, Some(TargetUnion::Lease(number))) => (*number, &[]),
        (CompareTarget::Value, Some(TargetUnion::Value(value))) => (0, value),
        _ => (0, &[]),
    };
    let order = match compare.target() {
        CompareTarget::Version => version.attributes.version.cmp(&number),
        CompareTarget::Create => version.attributes.create_revision.cmp(&number),
        CompareTarget::Mod => version.attributes.mod_revision.cmp(&number),
        CompareTarget::Lease => version.attributes.lease.cmp(&number),
        CompareTarget::Value if version.is_live() => query.read(key, version)?.value[..].cmp(value),
        CompareTarget::Value => return Ok(false),
    };
    Ok(match compare.result() {
        CompareResult::Equal => order == Ordering::Equal,
        CompareResult::NotEqual => order != Ordering::Equal,
        CompareResult::Greater => order == Ordering::Greater,
        CompareResult::Less => order == Ordering::Less,
    })
}
