//! Builds the responses to etcd v3 requests from the history. Their headers carry only the
//! revision.
//!
//! Applying a write yields only a small `Output`: the revisions before (`base`) and after it, the
//! branches taken, and the number of keys deleted. The node that the client asked rebuilds the full
//! response with `Replay`, so large responses do not occupy the writer. A `Position` is a revision
//! and a change's number (`sub`) within it.

use std::slice::Iter;

use bytes::Bytes;
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::{
    Code, DeleteRangeRequest, DeleteRangeResponse, Error, PutRequest, PutResponse, RangeRequest,
    RangeResponse, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};

use crate::command::Output;
use crate::index::Key;
use crate::key_range::Span;
use crate::read::query::{Query, check_revision};
use crate::read::reader::Reader;
use crate::read::txn::{Plan, branch};
use crate::rows::{self, Position, Version};
use crate::validation::{RequestLimits, check_range, count_reads, is_read_only};

/// The response limit for a transaction with several reads, which may all return the same data.
const MAX_COMBINED_BYTES: usize = if cfg!(test) { 32 << 20 } else { 256 << 20 };

impl Reader {
    /// Reads a range.
    pub fn range(&self, range: &RangeRequest) -> Result<RangeResponse, Error> {
        check_range(range)?;
        let revision = if range.revision > 0 { range.revision } else { self.revision() };
        check_revision(revision, self.compacted(), self.revision())?;
        let response = self.query().range(range, Position::after(revision))?;
        Ok(RangeResponse { header: header(self.revision()), ..response })
    }

    /// Runs a transaction that [does not write](is_read_only).
    pub fn txn(&self, txn: &TxnRequest) -> Result<TxnResponse, Error> {
        RequestLimits::HIGHEST.check_txn(txn)?;
        if !is_read_only(txn) {
            return Err(Error::new(Code::Internal, "a reader cannot write"));
        }
        let revision = self.revision();
        let plan = Plan::new(txn, &mut self.query(), revision)?;
        plan.check_ranges(self.compacted(), revision)?;
        let branches = plan.branches;
        self.txn_response(txn, &Output { revision, base: revision, branches, ..Output::default() })
    }

    /// The response to an applied transaction.
    ///
    /// Any keys in the response are read from history. So this reader must include the transaction,
    /// and you must hold a [`ReadView`](crate::ReadView) from before proposing it, to delay
    /// compaction.
    pub fn txn_response(&self, txn: &TxnRequest, output: &Output) -> Result<TxnResponse, Error> {
        let mut replay = self.replay(output);
        if count_reads(txn) > 1 {
            replay.query.budget_bytes = replay.query.budget_bytes.min(MAX_COMBINED_BYTES);
            replay.query.spare_work_bytes = replay.query.spare_work_bytes.min(MAX_COMBINED_BYTES);
        }
        let mut response = replay.txn(txn)?;
        replay.read_values(&mut response)?;
        Ok(TxnResponse { header: header(output.revision), ..response })
    }

    /// The response to an applied put; see [`Reader::txn_response`].
    pub fn put_response(&self, put: &PutRequest, output: &Output) -> Result<PutResponse, Error> {
        self.replay(output).put(put)
    }

    /// The response to an applied deletion; see [`Reader::txn_response`].
    pub fn delete_response(
        &self,
        delete: &DeleteRangeRequest,
        output: &Output,
    ) -> Result<DeleteRangeResponse, Error> {
        self.replay(output).delete(delete)
    }

    fn replay<'a>(&'a self, output: &'a Output) -> Replay<'a> {
        Replay {
            query: self.query(),
            is_applied: output.revision <= self.revision(),
            next: Position::after(output.base),
            branches: output.branches.iter(),
            deleted: output.deleted.iter(),
            unread: Vec::new(),
            earliest: Position::LAST,
        }
    }
}

fn header(revision: i64) -> Option<ResponseHeader> {
    Some(ResponseHeader { revision, ..ResponseHeader::default() })
}

/// Gives the keys in the responses to a transaction's ranges their values, in order.
fn set_values(txn: &mut TxnResponse, values: &mut std::vec::IntoIter<Bytes>) {
    for response in txn.responses.iter_mut().filter_map(|it| it.response.as_mut()) {
        match response {
            Response::ResponseRange(range) => {
                range.kvs.iter_mut().zip(&mut *values).for_each(|(kv, value)| kv.value = value);
            }
            Response::ResponseTxn(nested) => set_values(nested, values),
            Response::ResponsePut(_) | Response::ResponseDeleteRange(_) => {}
        }
    }
}

/// Rebuilds an applied command's response, by reading from history what each operation saw.
struct Replay<'a> {
    query: Query<'a>,
    /// Whether this reader's view includes the command. If not, no keys can be read for it.
    is_applied: bool,
    /// The position of the command's next change.
    next: Position,
    branches: Iter<'a, bool>,
    deleted: Iter<'a, i64>,
    /// The versions that a transaction's ranges have returned so far, whose values are still empty.
    unread: Vec<(Key, Version)>,
    /// The earliest position at which one of those ranges has read.
    earliest: Position,
}

impl Replay<'_> {
    /// An operation's response header. It has the base revision until the command's first change
    /// (while `sub` is 0), and the new revision from then on.
    fn header(&self) -> Option<ResponseHeader> {
        header(self.next.revision - i64::from(self.next.sub == 0))
    }

    fn txn(&mut self, txn: &TxnRequest) -> Result<TxnResponse, Error> {
        let succeeded = self.branches.next() == Some(&true);
        let responses = branch(txn, succeeded).map(|request| {
            let response = match request {
                Request::RequestRange(it) => Response::ResponseRange(self.range(it)?),
                Request::RequestPut(it) => Response::ResponsePut(self.put(it)?),
                Request::RequestDeleteRange(it) => Response::ResponseDeleteRange(self.delete(it)?),
                Request::RequestTxn(it) => Response::ResponseTxn(self.txn(it)?),
            };
            Ok(ResponseOp { response: Some(response) })
        });
        let responses = responses.collect::<Result<_, Error>>()?;
        // etcd leaves the header of a nested transaction empty.
        Ok(TxnResponse { header: header(0), succeeded, responses })
    }

    fn range(&mut self, range: &RangeRequest) -> Result<RangeResponse, Error> {
        let before = if range.revision > 0 { Position::after(range.revision) } else { self.next };
        let mut selection = self.read(before, |query| query.select(range, before))?;
        let response = selection.response(vec![Bytes::new(); selection.found.len()]);
        self.unread.append(&mut selection.found);
        self.earliest = self.earliest.min(before);
        Ok(RangeResponse { header: self.header(), ..response })
    }

    /// Reads the values for all ranges of a transaction together, which takes fewer disk reads. A
    /// response that exceeds its budget has failed before that.
    fn read_values(&mut self, response: &mut TxnResponse) -> Result<(), Error> {
        let unread = std::mem::take(&mut self.unread);
        if !unread.is_empty() {
            let values = self.read(self.earliest, |query| rows::values(query.rows, &unread))?;
            set_values(response, &mut values.into_iter());
        }
        Ok(())
    }

    /// Runs a read of the state just before a position, if this replica has that state.
    fn read<T>(
        &mut self,
        before: Position,
        read: impl FnOnce(&mut Query) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if !self.is_applied {
            return Err(Error::new(Code::Unavailable, "this member has fallen behind"));
        }
        let result = read(&mut self.query);
        // This read needs the state at revision `before.revision - 1`, and compaction may have
        // removed the versions that revisions below `floor` need. Check afterwards, because `floor`
        // may rise during the read.
        if before.revision <= self.query.index.read().floor {
            return Err(Error::Compacted);
        }
        result
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, Error> {
        let before = self.next;
        let previous = |query: &mut Query| {
            query.range(&RangeRequest { key: put.key.clone(), ..RangeRequest::default() }, before)
        };
        let prev_kv = if put.prev_kv { self.read(before, previous)?.kvs.pop() } else { None };
        self.next.sub += 1;
        Ok(PutResponse { header: self.header(), prev_kv })
    }

    fn delete(&mut self, delete: &DeleteRangeRequest) -> Result<DeleteRangeResponse, Error> {
        let deleted = self.deleted.next().copied().unwrap_or(0);
        let (span, position) = (Span::new(&delete.key, &delete.range_end), self.next);
        let prev_kvs = match delete.prev_kv && deleted > 0 {
            true => self.read(position, |query| query.deleted(span, position))?,
            false => Vec::new(),
        };
        self.next.sub += u32::from(deleted > 0);
        Ok(DeleteRangeResponse { header: self.header(), deleted, prev_kvs })
    }
}
