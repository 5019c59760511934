//! A machine on an in-memory map, and builders of requests.

mod access;
mod cases;
mod costs;
mod counts;
mod hashes;
mod model;
mod parts;
mod random;
mod recent;
mod times;
mod transfer;
mod usage;
mod watches;

use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_proto::request_op::Request;
use etcd_proto::{
    DeleteRangeRequest, LeaseGrantRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};

use crate::{
    Batch, Changes, Command, Error, HashOrder, Machine, Output, Proposal, Reader, RowWrite, Rows,
};

type Map = BTreeMap<Vec<u8>, Bytes>;

impl Rows for Map {
    fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.get(row).cloned())
    }

    fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
        let rows = self.range(from.to_vec()..).map(|(row, _)| row.clone());
        rows.take_while(|row| row.as_slice() < to).take(limit).collect()
    }
}

#[derive(Default)]
struct Store {
    machine: Machine,
    rows: Map,
}

impl Store {
    fn batch(&mut self, commands: &[Command]) -> (Vec<Result<Output, Error>>, Option<Changes>) {
        let mut batch = Batch::new(&mut self.machine, self.rows.clone(), true);
        let outputs = commands.iter().map(|it| batch.apply(&Proposal::new(it)?).unwrap()).collect();
        let (writes, changes) = batch.finish().unzip();
        self.commit(writes.unwrap_or_default());
        (outputs, changes)
    }

    fn run(&mut self, command: Command) -> Result<Output, Error> {
        self.batch(&[command]).0.remove(0)
    }

    fn commit(&mut self, writes: Vec<RowWrite>) {
        for (row, value) in writes {
            assert!(row.len() <= 1024);
            match value {
                Some(value) => self.rows.insert(row, value),
                None => self.rows.remove(&row),
            };
        }
    }

    fn reclaim(&mut self, max_steps: usize) {
        for _ in 0..max_steps {
            let Some(writes) = self.machine.reclaim(&self.rows, true).unwrap() else { return };
            self.commit(writes);
        }
    }

    fn restart(&mut self) {
        self.machine.load(&self.rows).unwrap();
    }

    fn reader(&mut self) -> Reader {
        Reader::new(self.machine.moment(), self.rows.clone())
    }
}

/// The hashes up to a revision, in both orders.
fn hashes(reader: &Reader, revision: i64) -> [u32; 2] {
    [HashOrder::Key, HashOrder::Revision].map(|order| reader.hash_kv(revision, order).unwrap().hash)
}

fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> PutRequest {
    PutRequest { key: key.into(), value: value.into(), ..PutRequest::default() }
}

fn delete(key: impl Into<Bytes>, end: impl Into<Bytes>) -> DeleteRangeRequest {
    DeleteRangeRequest { key: key.into(), range_end: end.into(), prev_kv: true }
}

fn all(revision: i64) -> RangeRequest {
    RangeRequest { key: "\0".into(), range_end: "\0".into(), revision, ..RangeRequest::default() }
}

fn ops(requests: impl IntoIterator<Item = Request>) -> Vec<RequestOp> {
    requests.into_iter().map(|request| RequestOp { request: Some(request) }).collect()
}

fn txn(requests: impl IntoIterator<Item = Request>) -> TxnRequest {
    TxnRequest { success: ops(requests), ..TxnRequest::default() }
}

fn grant(id: i64) -> Command {
    Command::Grant(LeaseGrantRequest { id, ttl: 60 })
}
