//! `gryadka-migrate` on single stores, written with fjall as release 900dea8 did. Whole
//! clusters of that release are tested in `tests/it/releases` of the main package.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use caspaxos::acceptor::Register;
use caspaxos::{Ballot, Incarnation, Membership};
use fjall::{Database, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use storage::{Space, StoppedStore, decode, encode_behind};
use tempfile::TempDir;

const ID: &str = "00000000000000ab";

type Row = (&'static str, Vec<u8>, Vec<u8>);

fn row(keyspace: &'static str, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Row {
    (keyspace, key.as_ref().into(), value.as_ref().into())
}

/// A data directory with these rows in the journal and, if `is_flushed`, in tables and blobs.
fn old_directory(rows: Vec<Row>, is_flushed: bool) -> TempDir {
    let directory = TempDir::new().unwrap();
    let database = Database::builder(directory.path().join("store")).open().unwrap();
    let options = || {
        KeyspaceCreateOptions::default().with_kv_separation(Some(KvSeparationOptions::default()))
    };
    for (name, key, value) in rows {
        let keyspace = database.keyspace(name, options).unwrap();
        keyspace.insert(key, value).unwrap();
        if is_flushed {
            keyspace.rotate_memtable_and_wait().unwrap();
        }
    }
    database.persist(PersistMode::SyncAll).unwrap();
    drop(database);
    // Without most of the preallocated zeros, which only slow the tests down.
    let journal = fs::File::options().write(true).open(directory.path().join("store/0.jnl"));
    journal.unwrap().set_len(1 << 18).unwrap();
    directory
}

fn register(value: Option<Vec<u8>>) -> Register {
    let ballot =
        |counter| Ballot { counter, proposer: "p1".parse().unwrap(), incarnation: Incarnation(7) };
    let mut register =
        Register { promise: ballot(1 << 50), accepted: ballot(8), ..Register::default() };
    register.value.record.value = value.map(Into::into);
    register.value.record.modified_index = 41;
    register
}

/// An acceptor in epoch 4 that has collected tombstones up to index 900.
fn acceptor(is_enrolled: bool) -> Vec<Row> {
    let quorum = (vec!["a1"], 1u64);
    let places = vec![("a1", (0u8, "http://127.0.0.1:1"))];
    let configuration = Some((4u64, &quorum, &quorum, vec![&quorum], places));
    let standing = (4u64, configuration, 2u64, (30u64, 900u64), vec![5u64], is_enrolled);
    let mut without_request_table = encode_behind(1, &register(None), 0);
    without_request_table.pop();
    vec![
        row("meta", "format", "1"),
        row("meta", "cluster", "old"),
        row("meta", "acceptor", "a1"),
        row("meta", "standing", encode_behind(1, &standing, 0)),
        row("registers", "deleted", without_request_table),
        row("registers", "large", encode_behind(2, &register(Some(vec![0xfe; 50_000])), 0)),
    ]
}

fn migrate(directory: &Path, id: &str, code: i32, expected: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_gryadka-migrate"));
    let output = command.args(["--cluster-id", id]).arg(directory).output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(code) && text.contains(expected), "{text}");
}

fn stored(directory: &Path, wanted: Space) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let (store, mut rows) =
        (StoppedStore::open(&directory.join("store")).unwrap(), BTreeMap::new());
    let visit = |space, key: &[u8], value: &[u8]| {
        rows.extend((space == wanted).then(|| (key.to_vec(), value.to_vec())))
    };
    assert!(store.dump(visit).unwrap());
    rows
}

fn membership(directory: &Path) -> Membership {
    decode(&stored(directory, Space::Acceptor)[&b"membership"[..]]).unwrap()
}

fn files(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let (mut found, mut pending) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(path) = pending.pop() {
        if path.is_dir() {
            pending.extend(fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
        } else {
            found.insert(path.strip_prefix(root).unwrap().into(), fs::read(&path).unwrap());
        }
    }
    found
}

#[test]
fn migration_keeps_ballots_tombstones_the_fence_and_the_old_files() {
    let directory = old_directory(acceptor(true), true);
    let (path, before) = (directory.path(), files(&directory.path().join("store")));
    migrate(path, ID, 0, "acceptor a1 (2 registers)");
    assert!(files(&path.join("store.900dea8")) == before);
    let registers = stored(path, Space::Registers);
    let registers: Vec<Register> = registers.values().map(|it| decode(it).unwrap()).collect();
    assert!(registers == [register(None), register(Some(vec![0xfe; 50_000]))]);
    assert_eq!(Vec::from_iter(stored(path, Space::Dead).into_keys()), [b"deleted"]);
    let Membership { fence, cluster, counter, .. } = membership(path);
    assert_eq!((cluster, counter), (ID.parse().ok(), 1 << 50));
    assert_eq!((fence.epoch.0, fence.floor.counter, fence.floor.index), (4, 30, 900));
    let configuration = fence.configuration.unwrap();
    assert_eq!(configuration.held, [configuration.accept]);
    assert_eq!(&*configuration.addresses[&"a1".into()].0, "http://127.0.0.1:1");
    assert!(Database::builder(path.join("store")).open().is_err(), "900dea8 would start empty");

    migrate(path, "00000000000000cd", 1, ID);
    fs::remove_dir_all(path.join("store")).unwrap();
    migrate(path, ID, 1, "replace this member");
}

#[test]
fn migration_does_not_admit_an_acceptor_that_lost_its_data() {
    let directory = old_directory(acceptor(false), false);
    migrate(directory.path(), ID, 0, "not a cluster member");
    assert_eq!(membership(directory.path()).cluster, None);
}

#[test]
fn migration_keeps_the_vote_request_ids_and_only_the_current_state() {
    // Term 3, index 8, a request of the kind Once: delete "k" with the id "c:1".
    let entry = b"\x01\x03\x08\x01\x02\x01k\x05\x03c:1";
    let rows = vec![
        row("raft_identity", "format", "1"),
        row("raft_identity", "cluster", "old"),
        row("raft_identity", "replica", "2"),
        row("raft_meta", "vote", [1, 4, 2, 0]),
        row("raft_meta", "purged", [1, 3, 7]),
        row("raft_meta", "generation", [1, 5]),
        row("raft_log", 7u64.to_be_bytes(), [1, 3, 7, 0]),
        row("raft_log", 8u64.to_be_bytes(), entry),
        row("raft_state_5", "k", b"\x01\x01\x01v\x02\x06"),
        row("raft_state_5", b"\xff\xff", [1]),
        row("raft_state_6", "partly installed", b"\x01\x01\x01v\x09\x09"),
    ];
    let directory = old_directory(rows, false);
    migrate(directory.path(), ID, 0, "replica 2");
    let values = |space| Vec::from_iter(stored(directory.path(), space).into_values());
    assert_eq!(values(Space::Log), [b"\x03\x03\x08\x01\x00\x01\x01k\x05\x01\x03c:1"]);
    assert_eq!(values(Space::State(0)), [b"\x03\x01\x01v\x02\x06"]);
    assert_eq!(stored(directory.path(), Space::Meta)[&b"vote"[..]], [3, 4, 2, 0]);
}

#[test]
fn migration_resumes_after_an_interruption_at_each_rename() {
    for completed_renames in 0..=2 {
        let directory = old_directory(acceptor(true), false);
        let (path, before) = (directory.path(), files(&directory.path().join("store")));
        match completed_renames {
            1 => fs::rename(path.join("store"), path.join("store.900dea8")).unwrap(),
            2 => migrate(path, ID, 0, "migrated"),
            _ => {}
        }
        fs::create_dir_all(path.join("store.migrating/new")).unwrap();
        fs::write(path.join("store.migrating/new/manifest"), "partial").unwrap();
        migrate(path, ID, 0, if completed_renames == 2 { "nothing" } else { "migrated" });
        assert_eq!(stored(path, Space::Registers).len(), 2);
        assert!(files(&path.join("store.900dea8")) == before);
        assert!(!path.join("store.migrating").exists());
    }
}

#[test]
fn migration_rejects_bad_input_and_changes_nothing() {
    let rejects = |path: &Path, expected| {
        let before = files(path);
        migrate(path, ID, 1, expected);
        assert!(files(path) == before && !path.join("store.migrating").exists(), "{expected}");
    };
    rejects(TempDir::new().unwrap().path(), "no store found");
    for (bad, expected) in [
        (row("meta", "format", "3"), "format 3"),
        (row("registers", "bad", [2, 0xff]), "key bad: corrupt value"),
    ] {
        rejects(old_directory([acceptor(true), vec![bad]].concat(), false).path(), expected);
    }
    let directory = old_directory(acceptor(true), false);
    let (path, journal) = (directory.path(), directory.path().join("store/0.jnl"));
    migrate(path, "xyz", 2, "16 hexadecimal digits");
    let running = Database::builder(path.join("store")).open().unwrap();
    migrate(path, ID, 1, "in use");
    drop(running);
    let mut bytes = fs::read(&journal).unwrap();
    let second_batch = bytes.windows(4).position(|it| it == b"FJL\x03").unwrap() + 4;
    bytes[second_batch] = 0x7f;
    fs::write(&journal, bytes).unwrap();
    rejects(path, "is corrupt at byte");
    fs::remove_file(journal).unwrap();
    rejects(path, "is missing");
}
