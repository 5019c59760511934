//! Snapshots that replace a state which does not fit beside them.

use std::collections::BTreeSet;

use identity::Nonce;
use storage::SimulatedDirectory;

use super::v3_tests::{apply, install, open, put, read_all};
use super::*;

const OLD_KEYS: usize = 100;
const NEW_KEYS: usize = 800;

fn filled(files: &SimulatedDirectory, keys: Range<usize>) -> Store {
    let mut store = open(files);
    apply(&mut store, &Vec::from_iter(keys.map(put)));
    store.state.set_memory_budget(0);
    store
}

#[test]
fn a_power_cut_anywhere_leaves_one_whole_state_and_never_the_rows_of_both() {
    let leader = filled(&Default::default(), OLD_KEYS..OLD_KEYS + NEW_KEYS);
    let old = filled(&Default::default(), 0..OLD_KEYS).state.hash().unwrap();
    let new = leader.state.hash().unwrap();
    let mut interrupted_at = BTreeSet::new();
    for calls in 0.. {
        let files = SimulatedDirectory::default();
        let mut follower = filled(&files, 0..OLD_KEYS);
        files.fail_after(calls, false);
        let is_done = install(&leader, &mut follower).is_ok();
        let files = files.cut_power(&mut |below| if calls % 2 == 0 { below - 1 } else { 0 });
        let disk = Disk::simulated(&files, 64 << 10);
        let rows = |state| disk.key_count(Space::State(state));
        assert!(rows(1) < NEW_KEYS / 10 && (rows(0) == 0 || rows(2) == 0), "{calls}");
        let is_unpacking = disk.get(Space::Meta, fact::UNPACKING.as_bytes()).unwrap().is_some();
        // This read keeps earlier releases out.
        assert_eq!(read_fact::<u32>(&disk.view(), fact::STATE_NUMBER).is_err(), is_unpacking);
        interrupted_at.extend(is_unpacking.then(|| rows(2)));
        let hash = Store::open(disk.clone(), Nonce(2)).unwrap().state.hash().unwrap();
        assert!(hash == new || (hash == old && !is_done && !is_unpacking), "{calls}");
        assert_eq!(disk.states().len(), 1);
        if is_done {
            break;
        }
    }
    assert!(interrupted_at.range(1..NEW_KEYS).next().is_some(), "{interrupted_at:?}");
}

#[test]
fn readers_get_the_old_state_or_the_new_one_but_never_an_empty_one() {
    let leader = filled(&Default::default(), 0..NEW_KEYS);
    let mut follower = filled(&Default::default(), 0..OLD_KEYS);
    let state = follower.state.clone();
    let earlier = state.v3();
    state.begin_replacement();
    assert!(state.try_v3().is_err() && state.hash().is_err());
    assert!(state.get(&"k".try_into().unwrap()).is_err() && state.list_nodes("", true).is_err());
    assert_eq!(state.v3_status().keys, OLD_KEYS as u64);
    assert!(follower.v3.has_readers());
    assert_eq!(read_all(&earlier), OLD_KEYS);
    drop(earlier);
    assert!(!follower.v3.has_readers());
    let later = std::thread::spawn(move || read_all(&state.v3()));
    install(&leader, &mut follower).unwrap();
    assert_eq!(later.join().unwrap(), NEW_KEYS);
}

#[test]
fn the_recorded_store_completes_its_interrupted_installation() {
    let fixture = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/releases/unpacking.tar.xz");
    let directory = tempfile::tempdir().unwrap();
    let mut tar = std::process::Command::new("tar");
    assert!(tar.args(["-xf", fixture]).current_dir(&directory).status().unwrap().success());
    let disk = Disk::open(directory.path()).unwrap();
    assert!(disk.get(Space::Meta, fact::UNPACKING.as_bytes()).unwrap().is_some());
    let store = Store::open(disk.clone(), Nonce(2)).unwrap();
    assert_eq!(read_all(&store.state.v3()), 500);
    assert_eq!(disk.states().len(), 1);
}

#[test]
fn little_stays_unwritten_under_a_low_memory_limit() {
    let disk = Disk::simulated(&SimulatedDirectory::default(), 8 << 20);
    disk.shared_account().update(|account| account.memory.measurement.limit_bytes = 128 << 20);
    for _ in 0..30 {
        let mut writes = storage::Writes::default();
        writes.put(Space::Meta, "key", vec![0; 100_000]);
        disk.commit(writes, storage::Durability::Later).unwrap();
        assert!(disk.log().unwritten_bytes() < 1 << 20);
    }
}
