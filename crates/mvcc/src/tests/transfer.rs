//! History that leaves as a timeline and arrives as a seed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use etcd_proto::alarm_request::AlarmAction;
use etcd_proto::{AlarmMember, AlarmRequest, AlarmType, AuthUserGrantRoleRequest, KeyValue, User};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::rows::Position;
use crate::{AuthChange, Digests, Import, Inventory, KeyRange, Logged, Record, Replay, Seed};

fn records(store: &mut Store, with_values: bool) -> Vec<Record> {
    let (reader, mut records) = (store.reader(), Vec::new());
    let visited = reader.timeline().unwrap().visit(with_values, &mut |revision, sub, kv| {
        let mut encoded = Vec::new();
        kv.put(&mut encoded);
        records.push(Record { revision, sub, kv: prost::Message::decode(&encoded[..]).unwrap() });
        true
    });
    visited.map(|()| records).unwrap()
}

fn seeded(compacted: i64, records: Vec<Record>) -> Result<(Store, Digests), Error> {
    let (mut seed, mut rows, mut store) = (Seed::new(compacted), Vec::new(), Store::default());
    records.into_iter().try_for_each(|record| seed.add(record, &mut rows))?;
    store.commit(std::mem::take(&mut rows));
    let digest = seed.finish(&BTreeMap::from([(7, 60)]), &mut rows)?;
    store.commit(rows);
    store.restart();
    Ok((store, digest))
}

fn inventory(compacted: i64, records: &[Record]) -> Inventory {
    let mut inventory = Inventory::new(compacted, [(7, 60)].into(), <_>::default());
    records.iter().for_each(|record| inventory.add(record));
    inventory
}

#[test]
fn members_that_end_with_the_same_rows_have_the_same_digest() {
    let commands = ["a", "b", "a", "c"].map(|key| Command::Put(put(key, "value")));
    let digest = |recorded: usize, logged: &[Command]| {
        let mut etcd = Store::default();
        commands[..recorded].iter().for_each(|it| drop(etcd.run(it.clone()).unwrap()));
        let (mut store, mut digests) = seeded(-1, records(&mut etcd, true)).unwrap();
        let mut replay = Replay::new(&store.rows, Vec::new()).unwrap();
        for command in logged.iter().cloned() {
            let request = Logged { command, user: String::new(), auth_revision: 0 };
            let writes = replay.apply(store.rows.clone(), &request).unwrap();
            digests.follow(&store.rows, &writes).unwrap();
            store.commit(writes);
        }
        digests.all
    };
    for recorded in 0..commands.len() {
        assert_eq!(digest(recorded, &commands[recorded..]), digest(4, &[]), "{recorded}");
        for last in [Command::Put(put("c", "other")), Command::Revoke(7), Command::Compact(2)] {
            let logged = [&commands[recorded..3], &[last]].concat();
            assert_ne!(digest(recorded, &logged), digest(4, &[]));
            assert_ne!(digest(recorded, &logged), digest(3, &[]));
        }
    }
}

#[test]
fn an_inventory_shows_whatever_a_conversion_has_changed() {
    let mut store = Store::default();
    let changes = [Command::Put(put("a", "1")), Command::Put(put("b", "1"))];
    for command in changes.into_iter().chain([Command::DeleteRange(delete("a", ""))]) {
        store.run(command).unwrap();
    }
    let exported = records(&mut store, true);
    let difference = |compacted, damage: fn(&mut Vec<Record>)| {
        let mut converted = exported.clone();
        damage(&mut converted);
        let stored = Inventory::of_rows(&seeded(compacted, converted).unwrap().0.rows).unwrap();
        stored.difference(&inventory(-1, &exported))
    };
    assert_eq!(difference(-1, |_| ()), None);
    assert_eq!(difference(-1, |it| it[0].kv.value = "2".into()), Some("keys"));
    assert_eq!(difference(-1, |it| it[1].kv.lease = 7), Some("keys"));
    assert_eq!(difference(-1, |it| drop(it.remove(1))), Some("keys"));
    assert_eq!(difference(-1, |it| drop(it.pop())), Some("revisions"));
    assert_eq!(difference(2, |_| ()), Some("revisions"));
    let without_lease = Inventory::new(-1, BTreeMap::new(), <_>::default());
    assert_eq!(without_lease.difference(&inventory(-1, &[])), Some("leases"));
}

fn random_command(random_source: &mut SmallRng, revision: i64, imports: bool) -> Command {
    let mut key = || {
        format!("{}", random_source.random_range(0..12)).repeat(if revision % 9 == 0 {
            1100
        } else {
            1
        })
    };
    let (key, end) = (key(), key());
    match random_source.random_range(0..20) {
        0 | 1 => Command::DeleteRange(delete(key, end)),
        2 | 3 => Command::DeleteRange(delete(key, "")),
        4 | 5 => Command::Compact(revision - random_source.random_range(0..3)),
        6 if imports => {
            let kv = |key: String| {
                let mod_revision = random_source.random_range(1..revision + 5);
                KeyValue {
                    key: key.into(),
                    create_revision: 1,
                    mod_revision,
                    version: 3,
                    ..KeyValue::default()
                }
            };
            Command::Import(Import {
                kvs: [key, end].map(kv).into(),
                replace: true,
                ..Import::default()
            })
        }
        7 if imports => Command::Skip(100),
        8 | 9 => Command::Txn(txn([
            Request::RequestPut(put(key, "a")),
            Request::RequestPut(put(end, "")),
        ])),
        _ => Command::Put(put(key, revision.to_string())),
    }
}

#[test]
fn a_seeded_copy_answers_every_read_and_watch_alike() {
    for seed in 0..60 {
        let (mut random_source, mut store) = (SmallRng::seed_from_u64(seed), Store::default());
        for _ in 0..random_source.random_range(0..60) {
            let command = random_command(&mut random_source, store.reader().revision(), true);
            let _ = store.run(command);
            store.reclaim(random_source.random_range(0..3));
        }
        let exported = records(&mut store, true);
        assert!(exported.is_sorted_by(|a, b| (a.revision, a.sub) < (b.revision, b.sub)), "{seed}");
        assert!(exported.iter().all(|it| it.kv.version == 0 || it.kv.mod_revision == it.revision));
        let sizes = |records: &[Record]| Vec::from_iter(records.iter().map(|it| it.kv.value.len()));
        assert_eq!(sizes(&records(&mut store, false)), sizes(&exported));
        store.reclaim(usize::MAX);
        assert_eq!(records(&mut store, true), exported, "{seed}");

        let original = store.reader();
        let (mut copy, _) = seeded(original.compacted(), exported.clone()).unwrap();
        let source = inventory(original.compacted(), &exported);
        assert_eq!(Inventory::of_rows(&copy.rows).unwrap(), source, "{seed}");
        copy.reclaim(random_source.random_range(0..9));
        copy.restart();
        assert_eq!(records(&mut copy, true), exported, "{seed}");
        let (copy, everything) = (copy.reader(), KeyRange::all());
        assert_eq!(
            (copy.revision(), copy.compacted()),
            (original.revision(), original.compacted())
        );
        for revision in original.compacted().max(1)..=original.revision() {
            assert_eq!(copy.range(&all(revision)), original.range(&all(revision)), "{seed}");
            // An imported key becomes a change in the revision that it names.
            let from = revision + i64::from(revision == original.compacted());
            let events = |reader: &Reader| reader.history(&everything, from, true, usize::MAX);
            assert_eq!(events(&copy), events(&original), "{seed}");
        }
    }
}

#[test]
fn the_digest_ignores_how_far_a_compaction_has_come() {
    for seed in 0..30 {
        let (mut random_source, mut store) = (SmallRng::seed_from_u64(seed), Store::default());
        while store.reader().revision() < 30 {
            match random_command(&mut random_source, store.reader().revision(), false) {
                Command::Compact(_) => {}
                command => drop(store.run(command)),
            }
        }
        let (whole, compacted) = (records(&mut store, true), random_source.random_range(2..30));
        store.run(Command::Compact(compacted)).unwrap();
        let mut finished = records(&mut store, true);
        // A timeline renumbers what a compaction leaves of a revision, and etcd does not.
        for record in &mut finished {
            *record = whole
                .iter()
                .find(|it| (it.revision, &it.kv) == (record.revision, &record.kv))
                .unwrap()
                .clone();
        }
        let mut earlier = whole.clone();
        let (mut one, digest) = seeded(compacted, whole).unwrap();
        let (mut other, same) = seeded(compacted, finished.clone()).unwrap();
        assert_eq!(digest, same, "{seed}");
        assert_eq!(hashes(&one.reader(), 0), hashes(&other.reader(), 0), "{seed}");
        assert!(digest.recent.keys().copied().eq(compacted as u64..=30), "{seed}");
        finished.pop();
        assert_ne!(seeded(compacted, finished).unwrap().1.all, digest.all);

        // A member that has seen neither the compaction nor the last revision.
        earlier.retain(|it| it.revision < 30);
        let lagging = seeded(-1, earlier).unwrap().1;
        assert_eq!(lagging.recent[&29], digest.recent[&29], "{seed}");
        assert_ne!(lagging.recent[&29], digest.recent[&30], "{seed}");
    }
}

#[test]
fn a_gap_in_the_history_of_a_key_is_rejected() {
    let mut store = Store::default();
    store.batch(&[
        Command::Put(put("a", "1")),
        Command::Put(put("a", "2")),
        Command::DeleteRange(delete("a", "")),
    ]);
    for missing in 1..3 {
        let error = seeded(-1, records(&mut store, true).split_off(missing)).err().unwrap();
        assert!(error.to_string().ends_with("does not continue its history"), "{error}");
    }
}

#[test]
fn a_replay_applies_what_etcd_applied() {
    let (mut store, write) = (Store::default(), || Command::Put(put("a", "1")));
    let user =
        |name: &'static str| AuthChange::AddUser(User { name: name.into(), ..User::default() });
    let root = AuthUserGrantRoleRequest { user: "root".into(), role: "root".into() };
    let alarm = AlarmMember { member_id: 1, alarm: AlarmType::Nospace.into() };
    let action = AlarmAction::Deactivate.into();
    let disarm = Command::Alarm(AlarmRequest { action, member_id: 1, alarm: alarm.alarm });
    let long = txn((0..200).map(|n| Request::RequestPut(put(format!("k{n}"), ""))));
    let leased = Command::Put(PutRequest { lease: 1, ..put("b", "") });
    let nested = txn([Request::RequestPut(put("c", ""))]);
    let mut replay = Replay::new(&store.rows, vec![alarm]).unwrap();
    for (command, user, auth_revision, has_effect) in [
        (write(), "", 0, false),
        (disarm, "", 0, true),
        (Command::Txn(long), "", 0, true),
        (user("root").into(), "", 0, true),
        (user("ann").into(), "", 0, true),
        (AuthChange::GrantRole(root).into(), "", 0, true),
        (AuthChange::SetEnabled(true).into(), "", 0, true),
        (write(), "", 0, false),
        (write(), "ann", 4, false),
        (write(), "root", 3, false),
        (write(), "root", 4, true),
        (user("bob").into(), "ann", 4, false),
        (Command::Compact(2), "", 0, true),
        (grant(1), "", 0, true),
        (leased, "root", 4, true),
        (Command::Revoke(1), "ann", 4, false),
        (Command::Revoke(1), "root", 0, true),
    ] {
        let request = Logged { command, user: user.into(), auth_revision };
        let rows = replay.apply(store.rows.clone(), &request).unwrap();
        assert_eq!(!rows.is_empty(), has_effect, "{:?} by {user:?}", request.command);
        store.commit(rows);
    }
    let large = Command::Put(put("a", vec![0; crate::RequestLimits::HIGHEST.bytes]));
    let request = Logged { command: large, user: "root".into(), auth_revision: 4 };
    assert!(replay.apply(store.rows.clone(), &request).is_err());
    let command = Command::Txn(txn([Request::RequestTxn(nested)]));
    let disputed = Logged { command, user: "ann".into(), auth_revision: 4 };
    assert!(replay.apply(store.rows.clone(), &disputed).is_err());
    store.restart();
    assert!(store.machine.moment().alarms().active.is_empty());
    assert_eq!(store.reader().revision(), 5);
}

#[test]
fn a_timeline_reads_each_imported_value_once_in_any_order() {
    struct Counting(Map, Arc<AtomicUsize>);

    impl Rows for Counting {
        fn get(&self, row: &[u8]) -> Result<Option<Bytes>, Error> {
            self.1.fetch_add(usize::from(Position::of(row).is_some()), Relaxed);
            Rows::get(&self.0, row)
        }

        fn keys(&self, from: &[u8], to: &[u8], limit: usize) -> Vec<Vec<u8>> {
            Rows::keys(&self.0, from, to, limit)
        }
    }

    for step in [1, 37] {
        let (mut store, reads) = (Store::default(), Arc::new(AtomicUsize::new(0)));
        let kv = |number: i64| {
            let (key, mod_revision) = (format!("{number:03}").into(), 2 + number * step % 100);
            KeyValue { key, create_revision: 2, mod_revision, version: 1, ..KeyValue::default() }
        };
        let import = Import { kvs: (0..100).map(kv).collect(), ..Import::default() };
        store.run(Command::Import(import)).unwrap();
        let reader = Reader::new(store.machine.moment(), Counting(store.rows, reads.clone()));
        let mut revisions = Vec::new();
        let visited = reader.timeline().unwrap().visit(true, &mut |revision, _, _| {
            revisions.push(revision);
            true
        });
        assert_eq!((visited, revisions), (Ok(()), Vec::from_iter(2..102)));
        // The first key has the revision of its position, and so is not known to be imported.
        assert!(reads.load(Relaxed) <= 102, "{reads:?} reads");
    }
}
