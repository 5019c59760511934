//! A sequential v3 store that forgets nothing, for the commands that simulated clients send.
//!
//! A write is strictly serializable if the model applied it once, before its response, and with the
//! same result. A read must match a revision no older than any that a client had seen before it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::compare::TargetUnion;
use etcd_proto::event::EventType;
use etcd_proto::request_op::Request;
use etcd_proto::{Compare, Event, KeyValue, PutRequest, TxnRequest};
use mvcc::{Command, CountDown};
use raft::{Entry, LogCommand, Payload, State};
use tokio::time::Instant;

use super::access::Access;

/// The TTL of the leases that expire, and the shortest possible.
pub const TTL: Duration = Duration::from_secs(2);

/// The result of a transaction that ends by reading all keys.
#[derive(Clone, PartialEq, Debug)]
pub struct Outcome {
    pub revision: i64,
    pub succeeded: bool,
    pub kvs: Vec<KeyValue>,
}

#[derive(Default)]
pub struct Model {
    keys: BTreeMap<Bytes, KeyValue>,
    /// The keys after each revision.
    states: BTreeMap<i64, Vec<KeyValue>>,
    events: BTreeMap<i64, Vec<Event>>,
    /// The stamp of each lease, and when it got it.
    leases: BTreeMap<i64, (u64, Instant)>,
    last_stamp: u64,
    /// The revision and number of leases after each log index.
    applied: BTreeMap<u64, (i64, u64)>,
    /// By transaction ID. `None` if its client was told that it failed.
    outcomes: BTreeMap<i64, Option<Outcome>>,
    pub access: Access,
    pub rejections: u64,
    pub compactions: BTreeSet<i64>,
    /// The highest revision in any response so far.
    pub acknowledged: i64,
    pub expiries: u64,
    pub outdated_expiries: u64,
}

impl Model {
    pub fn revision(&self) -> i64 {
        self.states.len() as i64 + 1
    }

    pub fn leases(&self) -> impl Iterator<Item = i64> {
        self.leases.keys().copied()
    }

    pub fn created_at(&self, key: &Bytes) -> Option<i64> {
        self.keys.get(key).map(|kv| kv.create_revision)
    }

    /// The oldest key that had a prefix at a revision.
    pub fn oldest_at(&self, revision: i64, prefix: &str) -> Option<&Bytes> {
        let kvs =
            self.states.get(&revision)?.iter().filter(|kv| kv.key.starts_with(prefix.as_bytes()));
        kvs.min_by_key(|kv| kv.create_revision).map(|kv| &kv.key)
    }

    /// When a lease was last granted or renewed, unless it has ended.
    pub fn renewed_at(&self, id: i64) -> Option<Instant> {
        self.leases.get(&id).map(|(_, at)| *at)
    }

    /// The events of the revisions `first..=last`.
    pub fn events(&self, first: i64, last: i64) -> impl Iterator<Item = &Event> {
        let revisions = self.events.range(first..).take_while(move |(at, _)| **at <= last);
        revisions.flat_map(|(_, events)| events)
    }

    /// Applies a committed entry, unless it has already.
    pub fn apply(&mut self, entry: &Entry) -> Result<(), String> {
        if self.applied.contains_key(&entry.log_id.index) {
            return Ok(());
        }
        if let Payload::Normal(raft::Request::Execute(commands)) = &entry.payload {
            for command in commands.iter() {
                if let LogCommand::V3(proposal) = command {
                    let command = proposal.command().expect("clients send valid commands");
                    match self.access.admits(proposal, &command) {
                        true => self.execute(command)?,
                        false => self.rejections += 1,
                    }
                }
            }
        }
        self.applied.insert(entry.log_id.index, (self.revision(), self.leases.len() as u64));
        Ok(())
    }

    fn execute(&mut self, command: Command) -> Result<(), String> {
        match command {
            Command::Txn(txn) => self.txn(txn)?,
            Command::Put(put) if self.leases.contains_key(&put.lease) => self.put(put),
            Command::Grant(grant) if !self.leases.contains_key(&grant.id) => self.stamp(grant.id),
            Command::Renew(id) if self.leases.contains_key(&id) => self.stamp(id),
            Command::Put(_) | Command::Grant(_) | Command::Renew(_) | Command::Time(_) => {}
            Command::Revoke(id) => self.revoke(id),
            Command::Compact(revision) => _ = self.compactions.insert(revision),
            Command::CountDown(countdown) => self.expire(countdown)?,
            Command::Auth(command) => self.access.change(command.change.expect("it is valid")),
            Command::Alarm(request) => self.access.set_alarm(&request),
            other => unreachable!("no client sends {other:?}"),
        }
        self.end_revision();
        Ok(())
    }

    fn txn(&mut self, txn: TxnRequest) -> Result<(), String> {
        let holds = |compare: &Compare| {
            let kv = self.keys.get(&compare.key).cloned().unwrap_or_default();
            let facts = [
                TargetUnion::ModRevision(kv.mod_revision),
                TargetUnion::CreateRevision(kv.create_revision),
                TargetUnion::Version(kv.version),
            ];
            facts.map(Some).contains(&compare.target_union)
        };
        let (succeeded, mut id) = (txn.compare.iter().all(holds), 0);
        for operation in if succeeded { txn.success } else { txn.failure } {
            match operation.request {
                Some(Request::RequestPut(put)) => self.put(put),
                Some(Request::RequestDeleteRange(it)) if it.range_end.is_empty() => {
                    self.delete(|kv| kv.key == it.key)
                }
                Some(Request::RequestDeleteRange(it)) => {
                    self.delete(|kv| it.key <= kv.key && kv.key < it.range_end);
                }
                Some(Request::RequestRange(range)) => id = range.limit,
                other => unreachable!("no client sends {other:?}"),
            }
        }
        self.end_revision();
        // The transactions of locks have no ID.
        if id == 0 {
            return Ok(());
        }
        let (revision, kvs) = (self.revision(), self.keys.values().cloned().collect());
        match self.outcomes.insert(id, Some(Outcome { revision, succeeded, kvs })) {
            None => Ok(()),
            Some(None) => Err(format!("transaction {id} failed and then took effect")),
            Some(Some(_)) => Err(format!("transaction {id} was applied twice")),
        }
    }

    fn put(&mut self, PutRequest { key, value, lease, .. }: PutRequest) {
        let (mod_revision, previous) = (self.revision() + 1, self.keys.get(&key));
        let create_revision = previous.map_or(mod_revision, |kv| kv.create_revision);
        let version = previous.map_or(1, |kv| kv.version + 1);
        let kv = KeyValue { key, create_revision, mod_revision, version, value, lease };
        let prev_kv = self.keys.insert(kv.key.clone(), kv.clone());
        let event = Event { r#type: EventType::Put.into(), kv: Some(kv), prev_kv };
        self.events.entry(mod_revision).or_default().push(event);
    }

    fn delete(&mut self, selects: impl Fn(&KeyValue) -> bool) {
        let mod_revision = self.revision() + 1;
        for (key, previous) in self.keys.extract_if(.., |_, kv| selects(kv)) {
            let kv = Some(KeyValue { key, mod_revision, ..KeyValue::default() });
            let event = Event { r#type: EventType::Delete.into(), kv, prev_kv: Some(previous) };
            self.events.entry(mod_revision).or_default().push(event);
        }
    }

    fn end_revision(&mut self) {
        if self.events.len() > self.states.len() {
            self.states.insert(self.revision() + 1, self.keys.values().cloned().collect());
        }
    }

    fn stamp(&mut self, id: i64) {
        self.last_stamp += 1;
        self.leases.insert(id, (self.last_stamp, Instant::now()));
    }

    fn expire(&mut self, CountDown { id, stamp, remaining_ms }: CountDown) -> Result<(), String> {
        assert_eq!(remaining_ms, 0, "short leases have no checkpoints");
        let Some(&(current, renewed)) = self.leases.get(&id) else { return Ok(()) };
        if current != stamp {
            self.outdated_expiries += 1;
            return Ok(());
        }
        if renewed.elapsed() < TTL {
            return Err(format!("lease {id} expired early, after {:?}", renewed.elapsed()));
        }
        self.expiries += 1;
        self.revoke(id);
        Ok(())
    }

    fn revoke(&mut self, id: i64) {
        self.leases.remove(&id);
        self.delete(|kv| kv.lease == id);
    }

    /// A replica must have the model's revision and leases for its applied index.
    pub fn check_state(&self, state: &State) -> Result<(), String> {
        let Some(index) = state.summary().applied.index() else { return Ok(()) };
        let expected = *self.applied.get(&index).ok_or("the model did not apply an entry")?;
        let status = state.v3_status();
        match (status.revision, status.leases) {
            found if found == expected => Ok(()),
            (revision, _) if revision < expected.0 => {
                Err(format!("the revision decreased from {} to {revision}", expected.0))
            }
            found => {
                Err(format!("revision and leases at index {index} are {found:?}, not {expected:?}"))
            }
        }
    }

    /// Checks what a client was told of a transaction; `None` is a definite failure.
    pub fn check_write(&mut self, id: i64, found: Option<&Outcome>) -> Result<(), String> {
        self.acknowledged = self.acknowledged.max(found.map_or(0, |found| found.revision));
        match self.outcomes.entry(id).or_default().as_ref() {
            expected if expected == found => Ok(()),
            expected => Err(format!("not strictly serializable: {found:?} should be {expected:?}")),
        }
    }

    /// Checks a read that must be at revision `least` or later.
    pub fn check_read(
        &mut self,
        least: i64,
        revision: i64,
        kvs: &[KeyValue],
    ) -> Result<(), String> {
        self.acknowledged = self.acknowledged.max(revision);
        let expected = self.states.get(&revision).map_or(&[][..], Vec::as_slice);
        if (least..=self.revision()).contains(&revision) && kvs == expected {
            return Ok(());
        }
        Err(format!(
            "not strictly serializable: read {kvs:?} at {revision}, after revision {least}"
        ))
    }
}
