//! The v3 keyspace on a store with a simulated disk.

use etcd_proto::{DeleteRangeRequest, PutRequest, RangeRequest};
use identity::Nonce;
use identity::OwnCluster;
use mvcc::{Command, KeyRange, Proposal};
use storage::{SimulatedDirectory, SnapshotError};

use super::*;
use crate::storage::snapshot::{Blocking, Snapshots, stage};
use crate::types::{Payload, Request};

/// No commit can be larger. The deleted keys together are.
const SEGMENT_BYTES: u32 = 5 << 18;
const KEYS: usize = 1_500;
const DELETED_AT: i64 = KEYS as i64 + 2;

pub(super) fn open(files: &SimulatedDirectory) -> Store {
    Store::open(Disk::simulated(files, SEGMENT_BYTES), Nonce(1)).unwrap()
}

pub(super) fn apply(store: &mut Store, commands: &[Command]) {
    for commands in commands.chunks(100) {
        let commands = commands.iter().map(|it| crate::LogCommand::V3(Proposal::new(it).unwrap()));
        let payload = Payload::Normal(Request::of(commands.collect()));
        let index = store.state.summary().applied.index().map_or(0, |index| index + 1);
        store
            .apply(vec![(Entry { log_id: LogId::new_term_index(1, index), payload }, None)])
            .unwrap();
    }
    store.disk.commit(Writes::default(), Durability::Now).unwrap();
}

pub(super) fn install(leader: &Store, follower: &mut Store) -> Result<(), SnapshotError> {
    let snapshots = Snapshots::new(OwnCluster::new(ClusterId::new(1)), Blocking::AtOnce);
    let (view, summary) = leader.state.view();
    let staged = stage(snapshots.source(view, &summary).unwrap(), &follower.state)?;
    Ok(follower.install(summary.snapshot_meta(), &staged)?)
}

pub(super) fn put(number: usize) -> Command {
    let (key, value) = (format!("{number:0900}").into(), vec![1; 1000].into());
    Command::Put(PutRequest { key, value, ..PutRequest::default() })
}

fn filled(files: &SimulatedDirectory) -> Store {
    let mut store = open(files);
    apply(&mut store, &Vec::from_iter((0..KEYS).map(put)));
    store
}

fn delete_all() -> Command {
    Command::DeleteRange(DeleteRangeRequest {
        key: "0".into(),
        range_end: "1".into(),
        prev_kv: false,
    })
}

fn reclaim_step(store: &mut Store) -> bool {
    let (done, mut has_worked) = oneshot::channel();
    store.run(vec![Job::Reclaim(done)]).unwrap();
    has_worked.try_recv().unwrap()
}

pub(super) fn read_all(reader: &mvcc::Reader) -> usize {
    let all = RangeRequest { key: "0".into(), range_end: "1".into(), ..RangeRequest::default() };
    reader.range(&all).unwrap().kvs.len()
}

#[test]
fn compaction_frees_the_disk_despite_a_power_cut_after_every_step() {
    let mut files = SimulatedDirectory::default();
    let mut store = filled(&files);
    apply(&mut store, &[delete_all(), put(0), Command::Compact(DELETED_AT + 1)]);
    let (hash, written) = (store.state.hash().unwrap(), store.disk.usage().written_bytes);
    let mut cuts = 0;
    while store.state.v3_status().versions > 1 {
        assert!(reclaim_step(&mut store));
        files = files.cut_power(&mut |_| 0);
        store = open(&files);
        assert_eq!(store.state.hash().unwrap(), hash);
        cuts += 1;
    }
    while reclaim_step(&mut store) {}
    store.disk.tidy().unwrap();
    assert!(cuts > 2 && store.disk.size_bytes() < 4000);
    assert!(store.disk.usage().written_bytes < written / 2);
}

#[test]
fn a_hash_that_is_no_longer_wanted_stops_reading() {
    let store = filled(&Default::default());
    let read_bytes = std::cell::Cell::new(0);
    let count = |bytes| read_bytes.set(read_bytes.get() + bytes);
    assert!(store.state.capture().unwrap().hash(&|| read_bytes.get() == 0, count).is_err());
    let partial_bytes = read_bytes.take();
    store.state.capture().unwrap().hash(&|| true, count).unwrap();
    assert!(partial_bytes < read_bytes.get() / 4, "{partial_bytes} bytes were read");
}

#[test]
fn a_snapshot_amid_compaction_carries_the_history_and_spares_older_readers() {
    let (mut leader, mut follower) = (filled(&Default::default()), open(&Default::default()));
    apply(&mut follower, &[put(0)]);
    let older = follower.state.v3();
    apply(&mut leader, &[delete_all(), Command::Compact(DELETED_AT)]);
    assert!(reclaim_step(&mut leader));

    install(&leader, &mut follower).unwrap();
    while reclaim_step(&mut follower) {}

    assert!(follower.disk.size_bytes() < leader.disk.size_bytes());
    assert_eq!(follower.state.hash().unwrap(), leader.state.hash().unwrap());
    let history = follower.state.v3().history(&KeyRange::all(), DELETED_AT, true, 0).unwrap();
    assert_eq!((history.events.len(), read_all(&older)), (KEYS, 1));
}

#[test]
fn readers_see_a_large_deletion_whole_or_not_at_all() {
    let mut store = filled(&Default::default());
    let state = store.state.clone();
    let writer = std::thread::spawn(move || {
        apply(&mut store, &[delete_all(), Command::Compact(DELETED_AT)]);
        while reclaim_step(&mut store) {}
    });
    while !writer.is_finished() {
        let reader = state.v3();
        assert_eq!(read_all(&reader), if reader.revision() < DELETED_AT { KEYS } else { 0 });
    }
    writer.join().unwrap();
    assert_eq!(read_all(&state.v3()), 0);
}
