//! The obvious implementation: a full copy of the keys for each revision.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use etcd_proto::compare::TargetUnion;
use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::*;

use crate::Command;

type Keys = BTreeMap<Bytes, KeyValue>;

pub struct Model {
    /// By revision.
    pub states: Vec<Keys>,
    pub events: Vec<Event>,
    pub leases: BTreeSet<i64>,
    pub compacted: i64,
}

pub fn within(key: &[u8], from: &[u8], end: &[u8]) -> bool {
    if end.is_empty() { key == from } else { key >= from && (end == [0] || key < end) }
}

fn select(keys: &Keys, from: &[u8], end: &[u8]) -> Vec<KeyValue> {
    keys.values().filter(|kv| within(&kv.key, from, end)).cloned().collect()
}

impl Model {
    pub fn new() -> Self {
        Model { states: vec![Keys::new(); 2], events: vec![], leases: [].into(), compacted: -1 }
    }

    pub fn revision(&self) -> i64 {
        self.states.len() as i64 - 1
    }

    pub fn keys(&self) -> &Keys {
        self.states.last().unwrap()
    }

    /// `None` if the command is rejected.
    pub fn apply(&mut self, command: &Command) -> Option<TxnResponse> {
        let mut draft = Draft { model: self, keys: self.keys().clone(), events: Vec::new() };
        let mut response = TxnResponse::default();
        match command {
            Command::Txn(txn) => response = draft.txn(txn)?,
            Command::Revoke(id) => {
                self.keys().values().filter(|kv| kv.lease == *id).for_each(|kv| draft.delete(kv));
            }
            _ => {}
        }
        response.header = draft.header();
        let Draft { keys, events, .. } = draft;
        match *command {
            Command::Grant(grant) => self.leases.insert(grant.id).then_some(())?,
            Command::Revoke(id) => self.leases.remove(&id).then_some(())?,
            Command::Compact(to) if to <= self.compacted || to > self.revision() => return None,
            Command::Compact(to) => self.compacted = to,
            _ => {}
        }
        self.states.extend((!events.is_empty()).then_some(keys));
        self.events.extend(events);
        Some(response)
    }

    fn holds(&self, compare: &Compare) -> bool {
        let operand = compare.target_union.as_ref().unwrap();
        let mut kvs = select(self.keys(), &compare.key, &compare.range_end);
        if kvs.is_empty() {
            if matches!(operand, TargetUnion::Value(_)) {
                return false;
            }
            kvs.push(KeyValue::default());
        }
        kvs.iter().all(|kv| {
            let order = match operand {
                TargetUnion::Version(it) => kv.version.cmp(it),
                TargetUnion::CreateRevision(it) => kv.create_revision.cmp(it),
                TargetUnion::ModRevision(it) => kv.mod_revision.cmp(it),
                TargetUnion::Value(it) => kv.value.cmp(it),
                TargetUnion::Lease(it) => kv.lease.cmp(it),
            };
            [order.is_eq(), order.is_gt(), order.is_lt(), order.is_ne()][compare.result as usize]
        })
    }
}

/// The next revision; dropped if an operation fails.
struct Draft<'a> {
    model: &'a Model,
    keys: Keys,
    events: Vec<Event>,
}

impl Draft<'_> {
    fn header(&self) -> Option<ResponseHeader> {
        let revision = self.model.revision() + i64::from(!self.events.is_empty());
        Some(ResponseHeader { revision, ..Default::default() })
    }

    fn txn(&mut self, txn: &TxnRequest) -> Option<TxnResponse> {
        let succeeded = txn.compare.iter().all(|compare| self.model.holds(compare));
        let mut responses = Vec::new();
        for op in if succeeded { &txn.success } else { &txn.failure } {
            let response = Some(match op.request.as_ref()? {
                Request::RequestRange(it) => Response::ResponseRange(self.range(it)?),
                Request::RequestPut(it) => Response::ResponsePut(self.put(it)?),
                Request::RequestTxn(it) => Response::ResponseTxn(self.txn(it)?),
                Request::RequestDeleteRange(it) => {
                    let prev_kvs = select(&self.keys, &it.key, &it.range_end);
                    prev_kvs.iter().for_each(|kv| self.delete(kv));
                    let (header, deleted) = (self.header(), prev_kvs.len() as i64);
                    Response::ResponseDeleteRange(DeleteRangeResponse { header, deleted, prev_kvs })
                }
            });
            responses.push(ResponseOp { response });
        }
        Some(TxnResponse { header: Some(Default::default()), succeeded, responses })
    }

    fn put(&mut self, put: &PutRequest) -> Option<PutResponse> {
        (put.lease == 0 || self.model.leases.contains(&put.lease)).then_some(())?;
        let (before, latest) = (self.model.keys().get(&put.key), self.keys.get(&put.key));
        let mod_revision = self.model.revision() + 1;
        let kv = KeyValue {
            key: put.key.clone(),
            create_revision: latest.map_or(mod_revision, |kv| kv.create_revision),
            mod_revision,
            version: latest.map_or(1, |kv| kv.version + 1),
            value: if put.ignore_value { before?.value.clone() } else { put.value.clone() },
            lease: if put.ignore_lease { before?.lease } else { put.lease },
        };
        self.events.push(Event { r#type: 0, kv: Some(kv.clone()), prev_kv: latest.cloned() });
        let prev_kv = self.keys.insert(put.key.clone(), kv).filter(|_| put.prev_kv);
        Some(PutResponse { header: self.header(), prev_kv })
    }

    fn delete(&mut self, KeyValue { key, .. }: &KeyValue) {
        self.keys.remove(key);
        let mod_revision = self.model.revision() + 1;
        let kv = Some(KeyValue { key: key.clone(), mod_revision, ..Default::default() });
        self.events.push(Event { r#type: 1, kv, prev_kv: self.model.keys().get(key).cloned() });
    }

    fn range(&self, range: &RangeRequest) -> Option<RangeResponse> {
        let keys = match range.revision {
            0 => &self.keys,
            old if old < self.model.compacted => return None,
            revision => self.model.states.get(revision as usize)?,
        };
        let mut kvs = select(keys, &range.key, &range.range_end);
        let count = kvs.len() as i64;
        kvs.retain(|kv| !range.count_only && kv.mod_revision >= range.min_mod_revision);
        kvs.retain(|kv| !(1..kv.create_revision).contains(&range.max_create_revision));
        match range.sort_target as usize {
            4 => kvs.sort_by_key(|kv| kv.value.clone()),
            n => kvs.sort_by_key(|kv| [0, kv.version, kv.create_revision, kv.mod_revision][n]),
        }
        if range.sort_order == 2 {
            kvs.reverse();
        }
        let more = (1..kvs.len() as i64).contains(&range.limit);
        if more {
            kvs.truncate(range.limit as usize);
        }
        kvs.iter_mut().filter(|_| range.keys_only).for_each(|kv| kv.value.clear());
        Some(RangeResponse { header: self.header(), kvs, more, count })
    }
}
