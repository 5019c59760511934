use std::collections::{BTreeMap, BTreeSet};

use identity::Nonce;
use identity::{FeatureLevel, Raise};
use kv::{Command, Key};
use storage::{SimulatedDirectory, encode};

use super::*;
use crate::state_machine::state::Applied;
use crate::state_machine::state::Members;
use crate::types::{Member, Membership, Payload, Request};

#[test]
fn what_entries_change_is_written_in_parts() {
    // Sixteen MiB, with segments of eight.
    let disk = Disk::simulated(&SimulatedDirectory::default(), 8 << 20);
    let mut store = Store::open(disk, Nonce(1)).unwrap();
    let entries = (1..=16).map(|index| {
        let key = Key::try_from(format!("k{index}").as_str()).unwrap();
        let set = Command::Set(vec![7; 1 << 20].into());
        let payload = Payload::Normal(Request::Submit(vec![(key, set.into())]));
        (Entry { log_id: LogId::new_term_index(1, index), payload }, None)
    });
    store.apply(entries.collect()).unwrap();
    assert_eq!(store.state().summary().applied.index(), Some(16));
}

#[test]
fn a_new_cluster_goes_on_after_a_snapshot_that_is_newer_than_the_log() {
    let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
    let at = |index| LogId::new_term_index(1, index);
    let alone =
        Membership::new(vec![BTreeSet::from([1])], BTreeMap::from([(1, Member::default())]));
    let mut members = Members::default();
    members.change(at(0), alone.unwrap());
    let mut writes = Writes::default();
    let entry = Entry { log_id: at(3), payload: Payload::Blank };
    writes.put(Space::Log, key_of(3), encode(&Formatted(&entry)));
    put_fact(&mut writes, fact::MEMBERS, &members);
    put_fact(&mut writes, fact::APPLIED, &Applied { last: Some(at(9)), changes: 5 });
    disk.commit(writes, Durability::Now).unwrap();
    let mut store = Store::open(disk.clone(), Nonce(1)).unwrap();
    let cluster = ClusterId::new(7).unwrap();
    let others = store.recover(1, None, cluster, 5 + kv::DEFAULT_INDEX_BUMP, Some(1000), 1);
    assert_eq!(others.unwrap(), Some(BTreeSet::new()));
    let store = Store::open(disk, Nonce(2)).unwrap();
    let log = lock(store.log());
    // The membership, the feature level, the index floor and the skip of v3 revisions.
    assert_eq!((log.purged, log.last.map(|last| last.index)), (Some(at(9)), Some(9 + 4)));
    // An upper bound, which allows two indices for each of the skip's unapplied commands.
    assert_eq!(store.highest_index().unwrap(), 5 + kv::DEFAULT_INDEX_BUMP + 4);
}

#[test]
fn a_power_cut_leaves_the_stamp_and_the_first_new_entry_together() {
    let mut outcomes = BTreeSet::new();
    for (calls, keeps_all) in (0..4).flat_map(|calls| [(calls, false), (calls, true)]) {
        let files = SimulatedDirectory::default();
        let store = Store::open(Disk::simulated(&files, 64 << 10), Nonce(1)).unwrap();
        let payload = Payload::Normal(Request::Raise(Raise::FeatureLevel(FeatureLevel::NEWEST)));
        let mut writes = Writes::default();
        store
            .put_entry(&mut writes, &Entry { log_id: LogId::new_term_index(1, 0), payload })
            .unwrap();
        files.fail_after(calls, false);
        let _ = store.disk.commit(writes, Durability::Now);
        let files = files.cut_power(&mut |below| if keeps_all { below - 1 } else { 0 });
        let disk = Disk::simulated(&files, 64 << 10);
        outcomes.insert((disk.key_count(Space::Log), disk.feature_level().unwrap()));
    }
    assert_eq!(outcomes, [(0, FeatureLevel::BASE), (1, FeatureLevel::NEWEST)].into());
}

#[test]
fn large_values_are_written_once_from_feature_level_2_on() {
    const VALUE_BYTES: usize = 64 << 10;
    let key = |number: u8| Key::try_from(format!("k{number}").as_str()).unwrap();
    for (level, copies) in [(FeatureLevel::BASE, 2), (FeatureLevel::NEWEST, 1)] {
        let files = SimulatedDirectory::default();
        let disk = Disk::simulated(&files, 1 << 20);
        let mut store = Store::open(disk.clone(), Nonce(1)).unwrap();
        let mut writes = Writes::default();
        disk.stamp(level, &mut writes).unwrap();
        disk.commit(std::mem::take(&mut writes), Durability::Now).unwrap();
        disk.tidy().unwrap();

        let sets = (0..4).map(|it| (key(it), Command::Set(vec![it; VALUE_BYTES].into()).into()));
        let payload = Payload::Normal(Request::Submit(sets.collect()));
        let entry = Entry { log_id: LogId::new_term_index(1, 0), payload };
        store.put_entry(&mut writes, &entry).unwrap();
        disk.commit(writes, Durability::Now).unwrap();
        store.apply(vec![(entry, None)]).unwrap();
        disk.remove_before(Space::Log, &key_of(1)).unwrap();
        disk.commit(Writes::default(), Durability::Now).unwrap();
        assert_eq!(disk.usage().written_bytes as usize / VALUE_BYTES, 4 * copies);

        let disk = Disk::simulated(&files.cut_power(&mut |_| 0), 1 << 20);
        for number in 0..4 {
            let record = crate::state_machine::rows::record(&disk, 0, &key(number)).unwrap();
            assert!(record.value.unwrap() == vec![number; VALUE_BYTES]);
        }
    }
}

#[test]
fn unapplied_receipts_and_comparisons_are_no_keys() {
    use crate::LogCommand::{Receipts, Repair, Submit};
    let set = Submit(Key::try_from("k").unwrap(), Command::Set("v".into()).into());
    for (command, is_key) in [
        (Receipts(Default::default()), false),
        (Repair(crate::RepairCall::Compare), false),
        (set, true),
    ] {
        let disk = Disk::simulated(&SimulatedDirectory::default(), 64 << 10);
        let (store, mut writes) = (Store::open(disk.clone(), Nonce(1)).unwrap(), Writes::default());
        let payload = Payload::Normal(Request::Execute(vec![command]));
        store
            .put_entry(&mut writes, &Entry { log_id: LogId::new_term_index(1, 0), payload })
            .unwrap();
        disk.commit(writes, Durability::Now).unwrap();
        assert_eq!(super::OfflineState::of(store).unwrap().has_other_keys, is_key);
    }
}
