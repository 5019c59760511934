//! Applies etcd's puts, deletions and transactions, as part of a `Batch` of Raft log entries.
//!
//! Each change updates the index in memory, appends a *row* (an entry for the store), and emits
//! watch events. `self.next` is its `Position`: the new revision, and the change's number within
//! it. `output.base` is the revision before the command. A transaction's reads do not run here: the
//! response is built later, from the history.

use bytes::Bytes;
use etcd_proto::event::EventType;
use etcd_proto::request_op::Request;
use etcd_proto::{Code, DeleteRangeRequest, Error, PutRequest, TxnRequest};

use super::{Batch, MAX_EVENT_BYTES};
use crate::command::Output;
use crate::key_range::Span;
use crate::read::query::{ITEM_BYTES, key_value};
use crate::read::txn::Plan;
use crate::rows::{Attributes, Change, Position, Rows, Version};

/// The most bytes of old values that one command may rewrite by `ignore_value`, to bound a commit.
const MAX_REWRITTEN_BYTES: usize = 3 << 20;

fn check_rewritten(bytes: usize) -> Result<(), Error> {
    if bytes <= MAX_REWRITTEN_BYTES {
        return Ok(());
    }
    let why = format!(
        "ignore_value would keep {bytes} bytes of values, but one request may keep \
         {MAX_REWRITTEN_BYTES}; put fewer keys, or send the value"
    );
    Err(Error::new(Code::InvalidArgument, why))
}

impl<R: Rows> Batch<'_, R> {
    pub(super) fn txn(&mut self, txn: &TxnRequest, output: &mut Output) -> Result<(), Error> {
        // Use no read budget: replicas scan different numbers of keys, but must all agree.
        let plan = Plan::new(txn, &mut self.query(usize::MAX), output.base)?;
        // Check every operation before the first change, because nothing can be rolled back.
        let mut rewritten_bytes = 0;
        for operation in &plan.operations {
            if let Request::RequestPut(put) = operation {
                let inherited = self.inherited(put)?.attributes;
                rewritten_bytes += if put.ignore_value { inherited.value_bytes } else { 0 };
                self.check_lease(put.lease)?;
            }
        }
        plan.check_ranges(self.machine.meta.compacted, output.base)?;
        check_rewritten(rewritten_bytes)?;
        for operation in plan.operations {
            match operation {
                Request::RequestPut(put) => self.put(put)?,
                Request::RequestDeleteRange(it) => output.deleted.push(self.delete_range(it)?),
                Request::RequestRange(_) | Request::RequestTxn(_) => {}
            }
        }
        output.branches = plan.branches;
        self.machine.counters.txns += 1;
        Ok(())
    }

    /// For a put with `ignore_value` or `ignore_lease`, the key's version before the command.
    fn inherited(&self, put: &PutRequest) -> Result<Version, Error> {
        if !put.ignore_value && !put.ignore_lease {
            return Ok(Version::default());
        }
        let before = Position::start_of(self.next.revision);
        self.machine.index.get(&put.key, before).ok_or(Error::KeyNotFound)
    }

    pub(super) fn put(&mut self, put: &PutRequest) -> Result<(), Error> {
        let inherited = self.inherited(put)?;
        let value = match put.ignore_value {
            true => {
                check_rewritten(inherited.attributes.value_bytes)?;
                inherited.value(&put.key, &self.rows)?
            }
            false => put.value.clone(),
        };
        let revision = self.next.revision;
        let version = self.machine.index.write().push(&put.key, self.next, |latest| Attributes {
            create_revision: if latest.version == 0 { revision } else { latest.create_revision },
            mod_revision: revision,
            version: latest.version + 1,
            lease: if put.ignore_lease { inherited.attributes.lease } else { put.lease },
            value_bytes: value.len(),
        });
        self.append(version.write(&put.key, value.clone()));
        self.machine.counters.puts += 1;
        let kv = key_value(put.key.clone(), version.attributes, value);
        self.emit(|query, with_previous| query.event(EventType::Put, kv.clone(), with_previous))
    }

    pub(super) fn delete_range(&mut self, delete: &DeleteRangeRequest) -> Result<i64, Error> {
        self.machine.counters.deletes += 1;
        self.delete(Span::new(&delete.key, &delete.range_end), None)
    }

    /// Deletes the keys in `span` (only those of `lease`, if given), and returns their number.
    pub(super) fn delete(&mut self, span: Span, lease: Option<i64>) -> Result<i64, Error> {
        let at = self.next;
        let count = self.machine.index.delete(span, lease, at);
        if count == 0 {
            return Ok(0);
        }
        // If the events would be too large, the batch drops them all, and watchers read the
        // history.
        self.changes.events.take_if(|_| count * ITEM_BYTES > MAX_EVENT_BYTES);
        let mut keys = self.machine.index.deleted_from(span, at, &[]);
        while self.changes.events.is_some()
            && let Some(key) = keys.next()
        {
            self.emit(|query, with_previous| query.delete_event(&key, at.revision, with_previous))?;
        }
        let Span { key, end } = span;
        self.append(Change::Delete { key, end, lease }.write(at, Bytes::new()));
        Ok(count as i64)
    }
}
