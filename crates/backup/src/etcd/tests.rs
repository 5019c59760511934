//! Files that this crate writes, or that are built here. `tests/it/etcd/data` has etcd's own.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::{Config, RngSeed};
use prost::Message;

use crate::etcd::bolt::{Bolt, Builder, Layout};
use crate::etcd::entry::{Entry, V2Request};
use crate::etcd::wal::Metadata;
use crate::etcd::{DataDirectory, RaftState};

type Pairs = Vec<(Vec<u8>, Vec<u8>)>;

fn database(buckets: &[(&'static str, Pairs)]) -> Vec<u8> {
    let build = |out: &mut Vec<u8>, layout| {
        let mut builder = Builder::new(out, layout).unwrap();
        for (name, pairs) in buckets {
            pairs.iter().for_each(|(key, value)| builder.put(key, value).unwrap());
            builder.end_bucket(name).unwrap();
        }
        builder.finish().unwrap()
    };
    let (layout, mut file) = (build(&mut Vec::new(), Layout::default()), Vec::new());
    assert_eq!(build(&mut file, layout).size_bytes(), file.len() as u64);
    file
}

fn read(file: Vec<u8>) -> io::Result<Pairs> {
    let (file, mut pairs) = (Bytes::from(file), Vec::new());
    Bolt::open(&file)?.for_each("b", &mut |key, value| {
        pairs.push((key.into(), value.into()));
        Ok(())
    })?;
    Ok(pairs)
}

/// Long keys make a deep tree.
fn pairs(count: usize, key_bytes: usize) -> Pairs {
    let pair = |n: usize| (format!("{n:0key_bytes$}").into(), vec![n as u8; n * n % 5000]);
    (0..count).map(pair).collect()
}

#[test]
fn trees_of_every_shape_are_read_back_and_no_branch_has_one_child() {
    for (count, key_bytes) in
        (0..70).flat_map(|count| [(count, 1000), (count, 5000), (count * 9, 17)])
    {
        let file =
            database(&[("c", pairs(3, 8)), ("b", pairs(count, key_bytes)), ("a", Vec::new())]);
        let is_page = |(id, page): &(u64, &[u8])| page[..8] == id.to_le_bytes();
        let mut pages = (0..).zip(file.chunks(4096)).filter(is_page);
        assert!(pages.all(|(_, page)| page[8..12] != [1, 0, 1, 0]), "{count} of {key_bytes}");
        assert!(read(file).unwrap() == pairs(count, key_bytes), "{count} of {key_bytes}");
    }
}

#[test]
fn databases_that_differ_only_in_a_value_have_different_digests() {
    let digest = |value: &str| {
        let directory = tempfile::tempdir().unwrap();
        let key = vec![(b"k".to_vec(), value.into())];
        fs::create_dir_all(directory.path().join("member/snap")).unwrap();
        let file = database(&[("key", key), ("lease", Vec::new()), ("meta", Vec::new())]);
        fs::write(directory.path().join("member/snap/db"), file).unwrap();
        DataDirectory::open(directory.path(), None).unwrap().unwrap().digest().unwrap()
    };
    assert_eq!(digest("a"), digest("a"));
    assert_ne!(digest("a"), digest("b"));
}

#[test]
fn a_truncated_database_or_a_cycle_is_rejected() {
    let whole = database(&[("b", pairs(40, 17))]);
    for length in (0..whole.len()).step_by(1000) {
        assert_eq!(read(whole[..length].into()).unwrap_err().kind(), ErrorKind::InvalidData);
    }
    // The bucket's root precedes the last page. Its first child becomes itself.
    let (root, mut file) = (whole.len() / 4096 - 2, whole);
    file[root * 4096 + 24..][..8].copy_from_slice(&(root as u64).to_le_bytes());
    assert_eq!(read(file).unwrap_err().kind(), ErrorKind::InvalidData);
}

proptest! {
    #![proptest_config(Config { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..Config::default() })]

    /// No checksum covers keys and values, but a changed page header or element never hides one.
    #[test]
    fn a_mutated_tree_is_rejected_or_complete(edits in vec((any::<Index>(), 0..48_usize, any::<u8>()), 1..3)) {
        let mut file = database(&[("b", pairs(30, 1000))]);
        // The last page has the names of the buckets.
        let pages = file.len() / 4096 - 1;
        for (page, offset, byte) in edits {
            file[page.index(pages) * 4096 + offset] = byte;
        }
        if let Ok(found) = read(file) {
            prop_assert_eq!(found.len(), 30);
        }
    }
}

fn wal(records: &[(i64, Vec<u8>)]) -> Vec<u8> {
    let start = [(4, Vec::new()), (1, Metadata { member: 1, cluster: 9 }.encode_to_vec())];
    let mut file = crate::etcd::wal::encode(&[&start, records].concat());
    file.resize(file.len() + 1024, 0);
    file
}

fn entry(term: u64, index: u64, data: &[u8]) -> (i64, Vec<u8>) {
    (2, Entry { kind: 0, term, index, data: data.to_vec().into() }.encode_to_vec())
}

fn commit(index: u8) -> (i64, Vec<u8>) {
    (3, vec![3 << 3, index])
}

const PUT: &[u8] = b"\x22\x03\x0a\x01k";
const ADD_USER: &[u8] = b"\xe2\x44\x00";

/// With a database that reflects entry 1.
fn raft_state(log: &[u8]) -> io::Result<RaftState> {
    raft_state_of(None, log)
}

/// The database lists member `a`, and `b` as removed.
fn raft_state_of(storage_version: Option<&str>, log: &[u8]) -> io::Result<RaftState> {
    let directory = tempfile::tempdir().unwrap();
    let write = |path: &str, contents: &[u8]| {
        fs::create_dir_all(directory.path().join(Path::new(path).parent().unwrap())).unwrap();
        fs::write(directory.path().join(path), contents).unwrap();
    };
    let mut meta = vec![("consistent_index".into(), 1_u64.to_be_bytes().into())];
    meta.extend(storage_version.map(|version| ("storageVersion".into(), version.into())));
    let members = vec![("a".into(), r#"{"id":10,"peerURLs":["http://a:1"],"name":"a"}"#.into())];
    let removed = vec![("b".into(), "removed".into())];
    let buckets = [
        ("key", Vec::new()),
        ("lease", Vec::new()),
        ("meta", meta),
        ("members", members),
        ("members_removed", removed),
    ];
    write("member/snap/db", &database(&buckets));
    write("member/wal/0000000000000000-0000000000000000.wal", log);
    DataDirectory::open(directory.path(), None)?.unwrap().raft_state()
}

#[test]
fn entries_after_the_database_are_unrecorded_or_undecided() {
    let first = || entry(1, 1, PUT);
    let summary = |records: &[_]| {
        let it = raft_state(&wal(records)).unwrap();
        (
            it.commit_index,
            it.last_index,
            it.unrecorded.len(),
            it.lacks_changes,
            Vec::from_iter(it.undecided),
        )
    };
    assert_eq!(summary(&[first()]), (1, 1, 0, false, vec![]));
    assert_eq!(
        summary(&[first(), entry(2, 2, b""), commit(2), entry(2, 3, b"")]),
        (2, 3, 0, false, vec![])
    );
    assert_eq!(summary(&[first(), entry(1, 2, PUT), commit(2)]), (2, 2, 1, false, vec![]));
    assert_eq!(summary(&[first(), entry(1, 2, ADD_USER), commit(2)]), (2, 2, 0, true, vec![]));
    let tail = [first(), entry(1, 2, PUT), entry(1, 3, ADD_USER), entry(1, 4, PUT)];
    assert_eq!(summary(&tail), (1, 4, 0, false, vec![(1, 4)]));
    let replaced = [&tail[..], &[entry(2, 3, PUT)]].concat();
    assert_eq!(summary(&replaced), (1, 3, 0, false, vec![(1, 2), (2, 3)]));
    // A snapshot from the leader does not count before the commit index has been saved.
    assert_eq!(summary(&[first(), (5, vec![1 << 3, 9, 2 << 3, 5])]), (1, 1, 0, false, vec![]));
    for incomplete in [vec![], vec![first(), commit(2)], vec![first(), entry(1, 3, PUT)]] {
        assert_eq!(raft_state(&wal(&incomplete)).err().unwrap().kind(), ErrorKind::InvalidData);
    }
}

#[test]
fn no_changed_byte_of_a_record_hides_an_entry() {
    let whole = wal(&[entry(1, 1, PUT), entry(1, 2, PUT)]);
    // A wrong length can look like a torn write.
    let (mut frames, mut next) = (Vec::new(), 0);
    while whole[next] > 0 {
        frames.push(next..next + 8);
        next += 8 + usize::from(whole[next]).next_multiple_of(8);
    }
    let places = (0..next).filter(|at| !frames.iter().any(|it| it.contains(at)));
    for (at, byte) in places.flat_map(|at| [(at, 0), (at, whole[at] ^ 1), (at, 0xff)]) {
        let mut log = whole.clone();
        log[at] = byte;
        assert!(
            raft_state(&log).ok().is_none_or(|it| it.undecided == [(1, 2)].into()),
            "{byte} at {at}"
        );
    }
}

#[test]
fn a_torn_write_ends_the_log_unless_the_database_has_its_entry() {
    let put = [&b"\x22\xd6\x0f\x0a\x01k\x12\xd0\x0f"[..], &[7; 2000]].concat();
    let torn = |whole: Vec<u8>| {
        let mut holed = whole.clone();
        holed[1024..1536].fill(0);
        [whole[..1024].to_vec(), [&whole[..1024], &[0; 4096]].concat(), holed]
    };
    let whole = wal(&[entry(1, 1, PUT), entry(1, 2, &put)]);
    assert_eq!(raft_state(&whole).unwrap().last_index, 2);
    assert!(torn(whole).iter().all(|log| raft_state(log).unwrap().last_index == 1));
    assert!(torn(wal(&[entry(1, 1, &put)])).iter().all(|log| raft_state(log).is_err()));
}

#[test]
fn a_walk_continues_after_any_key() {
    let all = pairs(70, 1000);
    let file = Bytes::from(database(&[("b", all.clone())]));
    for (at, (after, _)) in all.iter().enumerate() {
        let mut rest = Vec::new();
        let visit = &mut |key: Bytes, value: Bytes| {
            rest.push((key.into(), value.into()));
            Ok(())
        };
        Bolt::open(&file).unwrap().for_each_after("b", after, visit).unwrap();
        assert!(rest == all[at + 1..], "after {at}");
    }
}

#[test]
fn v2_keys_count_until_they_are_certainly_deleted() {
    let mut records = Vec::new();
    for (method, path, previous_index, expected) in [
        ("PUT", "/0/version", 0, 0),
        ("PUT", "/1/a/b", 0, 1),
        ("POST", "/1/a", 0, 2),
        ("PUT", "/1/ab", 0, 3),
        ("QGET", "/1/c", 0, 3),
        ("DELETE", "/1/ab", 7, 3),
        ("DELETE", "/1/a", 0, 1),
        ("DELETE", "/1/ab", 0, 0),
    ] {
        let (method, path, index) = (method.into(), path.into(), records.len() as u8 / 2 + 1);
        let request =
            V2Request { method, path, previous_index, is_recursive: true, ..V2Request::default() };
        records.extend([entry(1, index.into(), &request.encode_to_vec()), commit(index)]);
        assert_eq!(raft_state(&wal(&records)).unwrap().v2_keys, expected, "{request:?}");
    }
}

#[test]
fn the_members_in_the_database_count_from_release_3_6_on() {
    let log = wal(&[entry(1, 1, PUT)]);
    for (version, expected) in [(None, 0), (Some("3.6.0"), 1), (Some("3.7.0"), 1)] {
        let members = raft_state_of(version, &log).unwrap().members;
        assert_eq!((members.current.len(), members.removed.len()), (expected, expected));
    }
    assert_eq!(raft_state_of(Some("3.8.0"), &log).err().unwrap().kind(), ErrorKind::Unsupported);
}
