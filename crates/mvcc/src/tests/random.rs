//! Random commands on the model and on two replicas. One of them reclaims, and restarts amid that.

use etcd_proto::compare::TargetUnion;
use etcd_proto::{Compare, Event};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::model::{Model, within};
use super::*;
use crate::KeyRange;

struct Generator {
    random: SmallRng,
    revision: i64,
}

impl Generator {
    fn below(&mut self, end: i64) -> i64 {
        self.random.random_range(0..end)
    }

    fn one_in(&mut self, count: i64) -> bool {
        self.below(count) == 0
    }

    fn key(&mut self) -> Bytes {
        let length = if self.one_in(30) { 1100 } else { 1 + self.below(3) as usize };
        vec![[0, b'a', b'b', 0xff][self.below(4) as usize]; length].into()
    }

    fn end(&mut self) -> Bytes {
        if self.one_in(2) { Bytes::new() } else { self.key() }
    }

    fn value(&mut self) -> Bytes {
        vec![self.below(3) as u8; self.below(3) as usize].into()
    }

    fn revision(&mut self) -> i64 {
        (self.revision + 1 - self.below(6)).max(0)
    }

    fn rare_revision(&mut self) -> i64 {
        self.revision() * i64::from(self.one_in(5))
    }

    fn compare(&mut self) -> Compare {
        let target = self.below(5) as i32;
        let target_union = Some(match target {
            0 => TargetUnion::Version(self.below(3)),
            1 => TargetUnion::CreateRevision(self.revision()),
            2 => TargetUnion::ModRevision(self.revision()),
            3 => TargetUnion::Value(self.value()),
            _ => TargetUnion::Lease(self.below(3)),
        });
        let result = self.below(4) as i32;
        Compare { result, target, key: self.key(), range_end: self.end(), target_union }
    }

    fn request(&mut self) -> Request {
        let key = self.key();
        match self.below(16) {
            0 => Request::RequestTxn(self.txn()),
            1..3 => Request::RequestDeleteRange(delete(key, self.end())),
            3..7 => Request::RequestRange(RangeRequest {
                key,
                range_end: self.end(),
                limit: self.below(4),
                sort_order: self.below(3) as i32,
                sort_target: self.below(5) as i32,
                keys_only: self.one_in(4),
                count_only: self.one_in(8),
                min_mod_revision: self.rare_revision(),
                max_create_revision: self.rare_revision(),
                ..all(self.rare_revision())
            }),
            7 => Request::RequestPut(PutRequest { ignore_value: true, ..put(key, "") }),
            8 => Request::RequestPut(PutRequest { ignore_lease: true, ..put(key, self.value()) }),
            _ => {
                let (lease, prev_kv) = (self.below(3), self.one_in(2));
                Request::RequestPut(PutRequest { lease, prev_kv, ..put(key, self.value()) })
            }
        }
    }

    fn txn(&mut self) -> TxnRequest {
        let compare = (0..self.below(3)).map(|_| self.compare()).collect();
        let [success, failure] = [5, 3].map(|n| ops((0..self.below(n)).map(|_| self.request())));
        TxnRequest { compare, success, failure }
    }

    fn command(&mut self) -> Command {
        match self.below(24) {
            0 => Command::Revoke(1 + self.below(2)),
            1..4 => grant(1 + self.below(2)),
            4..6 => Command::Compact(self.revision()),
            _ => Command::Txn(self.txn()),
        }
    }
}

#[test]
fn replicas_agree_with_the_model() {
    let seeds = if std::env::var_os("CAMPAIGN").is_some() { 2000 } else { 12 };
    (0..seeds).for_each(run);
}

fn run(seed: u64) {
    println!("seed {seed}");
    let mut generator = Generator { random: SmallRng::seed_from_u64(seed), revision: 1 };
    let (mut model, mut store, mut unreclaimed) =
        (Model::new(), Store::default(), Store::default());
    for _ in 0..100 {
        generator.revision = model.revision();
        let commands = (0..=generator.below(4)).map(|_| generator.command());
        let commands = Vec::from_iter(commands.filter(|it| Proposal::new(it).is_ok()));
        let outputs = check_batch(&mut model, &mut store, &commands);
        let one_by_one = commands.into_iter().map(|command| unreclaimed.run(command));
        assert_eq!(Vec::from_iter(one_by_one), outputs);
        store.reclaim(generator.below(3) as usize);
        if generator.one_in(5) {
            store.restart();
        }
        let reader = store.reader();
        assert_eq!(hashes(&reader, 0), hashes(&unreclaimed.reader(), 0));
        let status = store.machine.moment().status();
        assert_eq!(status.keys, model.keys().len() as u64);
        let live_bytes: usize =
            model.keys().values().map(|it| 64 + it.key.len() + it.value.len()).sum();
        assert_eq!(
            status.size_bytes - status.history_bytes,
            live_bytes as u64 + 64 * status.leases
        );
        check_keys(&model, &reader);
        check_history(&model, &reader, &KeyRange::all());
        check_history(&model, &reader, &KeyRange::new(generator.key(), generator.end()));
    }
    assert!(model.revision() > 20 && model.compacted > 1);
    store.reclaim(usize::MAX);
    unreclaimed.reclaim(usize::MAX);
    assert_eq!(store.rows, unreclaimed.rows);
}

fn check_batch(
    model: &mut Model,
    store: &mut Store,
    batch: &[Command],
) -> Vec<Result<Output, Error>> {
    let (before, known_events) = (store.reader(), model.events.len());
    let (outputs, changes) = store.batch(batch);
    store.reclaim(1);
    check_keys(model, &before);
    let after = store.reader();
    for (command, output) in batch.iter().zip(&outputs) {
        let expected = model.apply(command);
        assert_eq!(output.is_ok(), expected.is_some(), "{command:?}: {output:?}");
        if let (Command::Txn(txn), Ok(output)) = (command, output) {
            assert_eq!(after.txn_response(txn, output), Ok(expected.unwrap()), "{txn:?}");
        }
    }
    assert_eq!(changes.and_then(|it| it.events).unwrap_or_default(), model.events[known_events..]);
    assert!(after.leases().iter().map(|lease| &lease.id).eq(&model.leases));
    outputs
}

fn check_keys(model: &Model, reader: &Reader) {
    for revision in [model.compacted.max(1), model.revision()] {
        let expected = Vec::from_iter(model.states[revision as usize].values().cloned());
        assert_eq!(reader.range(&all(revision)).unwrap().kvs, expected);
    }
    assert!(reader.export().unwrap().flat_map(Result::unwrap).eq(model.keys().values().cloned()));
}

fn check_history(model: &Model, reader: &Reader, range: &KeyRange) {
    let expected = model.events.iter().filter_map(|event| {
        let kv = event.kv.as_ref().filter(|kv| kv.mod_revision >= model.compacted)?;
        let prev_kv = event.prev_kv.clone().filter(|_| kv.mod_revision > model.compacted);
        within(&kv.key, &range.key, &range.end).then(|| Event { prev_kv, ..event.clone() })
    });
    let (mut events, mut from) = (Vec::new(), model.compacted);
    assert_eq!(reader.history(range, from - 1, true, 0), Err(Error::Compacted));
    while from <= reader.revision() {
        let page =
            reader.history(range, from, true, 500 * (from.unsigned_abs() as usize % 4)).unwrap();
        events.extend(page.events);
        from = page.next_revision;
    }
    assert_eq!(events, Vec::from_iter(expected));
}
