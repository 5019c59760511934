//! The v2 tree on a store with a simulated disk and a paused clock.

use std::collections::BTreeSet;
use std::time::Duration;

use identity::Nonce;
use kv::v2::Operation::{Create, CreateInOrder, Delete, Set, Update};
use kv::v2::{ErrorCode, Event, Failure, Operation, Write};
use kv::{Key, RequestError, RequestId, Scope, Submission};
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use storage::SimulatedDirectory;
use tokio::time::advance;

use super::*;
use crate::state_machine::transaction::Transaction;
use crate::types::command::LogCommand;
use crate::types::{Payload, Request};

/// No commit can be larger.
const SEGMENT_BYTES: u32 = 2 << 20;

fn open(files: &SimulatedDirectory) -> Store {
    let clock = crate::Clock::with_rate(1.0);
    Store::open_with_clock(Disk::simulated(files, SEGMENT_BYTES), Nonce(1), clock).unwrap()
}

fn key(name: &str) -> Key {
    Key::try_from(name).unwrap()
}

/// A write with options such as `dir ttl=5 id=a`.
fn request(operation: Operation, name: &str, options: &str) -> Write {
    let value = |name| options.split(' ').find_map(|option| option.strip_prefix(name));
    let mut write = Write::new(name, operation, value("value=").unwrap_or("").to_owned().into());
    [write.dir, write.recursive, write.refresh] =
        ["dir", "recursive", "refresh"].map(|name| value(name).is_some());
    write.ttl_seconds = value("ttl=").map(|ttl| ttl.parse().unwrap());
    write.request_id = value("id=").map(|id| RequestId::try_from(id).unwrap());
    write
}

fn write(operation: Operation, name: &str, options: &str) -> LogCommand {
    LogCommand::Write(request(operation, name, options))
}

fn raw_put(name: &str) -> LogCommand {
    LogCommand::Submit(key(name), kv::Command::Set("raw".into()).into())
}

/// Applies commands in entries of `per_entry`, as one job.
fn try_apply(
    store: &mut Store,
    commands: &[LogCommand],
    per_entry: usize,
) -> Result<(), StoreError> {
    let first = store.state.summary().applied.index().map_or(0, |index| index + 1);
    let entries = commands.chunks(per_entry).zip(first..).map(|(commands, index)| {
        let payload = Payload::Normal(Request::of(commands.into()));
        (Entry { log_id: LogId::new_term_index(1, index), payload }, None)
    });
    store.apply(entries.collect())?;
    store.disk.commit(Writes::default(), Durability::Now)
}

fn apply(store: &mut Store, commands: &[LogCommand]) {
    commands.chunks(256).for_each(|entry| try_apply(store, entry, 256).unwrap());
}

/// Applies a write and returns what a leader would respond.
fn ask(store: &mut Store, write: &Write) -> Result<Event, Failure> {
    let mut resident = CachedRows::load(&store.disk, 0).unwrap();
    let mut rows = Transaction::new(&store.state, &store.state.summary(), &mut resident);
    let result = kv::tree::write(&mut rows, write, true).unwrap();
    apply(store, &[LogCommand::Write(write.clone())]);
    result
}

fn due(store: &Store) -> Vec<LogCommand> {
    store.state.due_countdowns(usize::MAX).into_iter().map(LogCommand::CountDown).collect()
}

fn names(store: &Store, recursive: bool) -> String {
    let nodes = store.state.list_nodes("", recursive).unwrap().value.nodes.into_iter();
    let names = nodes.map(|node| format!("{}{}", node.key, if node.dir { "/" } else { "" }));
    Vec::from_iter(BTreeSet::from_iter(names)).join(" ")
}

#[test]
fn directories_follow_etcd_and_keys_may_lie_below_keys() {
    use ErrorCode::{DirectoryNotEmpty, KeyNotFound, NodeExists, NotADirectory, NotAFile};
    let mut store = open(&SimulatedDirectory::default());
    apply(&mut store, &[raw_put("a"), raw_put("a/b")]);
    let steps = [
        (Set, "a/c", "", Ok("a a/ a/b a/c")),
        (Set, "a/b/c", "dir", Err((NotADirectory, "/a/b"))),
        (Delete, "a", "dir", Err((DirectoryNotEmpty, "/a"))),
        (Delete, "a", "recursive", Ok("")),
        (Update, "x/y/z", "", Err((KeyNotFound, "/x"))),
        (Set, "x/y", "", Ok("x/ x/y")),
        (Delete, "x/y", "", Ok("x/")),
        (Delete, "x", "", Err((NotAFile, "/x"))),
        (Update, "x", "", Ok("x/")),
        (Create, "x", "", Ok("x")),
        (Set, "x", "dir", Ok("x/")),
        (Set, "x", "", Err((NotAFile, "/x"))),
        (Create, "x", "dir", Err((NodeExists, "/x"))),
        (CreateInOrder, "x", "", Ok("x/ x/00000000000000000011")),
        (Set, "x.y/z", "", Ok("x.y/ x.y/z x/ x/00000000000000000011")),
    ];
    for (operation, name, options, expected) in steps {
        let (write, before) = (request(operation, name, options), store.state.hash().unwrap().hash);
        match ask(&mut store, &write) {
            Ok(_) => assert_eq!(Ok(names(&store, true).as_str()), expected, "{write:?}"),
            Err(Failure::Rejected(error)) => {
                assert_eq!(Err((error.code, error.cause.as_str())), expected, "{write:?}");
                assert_eq!(store.state.hash().unwrap().hash, before);
            }
            Err(other) => panic!("{other:?}"),
        }
    }
    apply(&mut store, &[raw_put("x0"), raw_put("x.z")]);
    assert_eq!(names(&store, false), "x.y/ x.z x/ x0");
}

#[test]
fn retries_get_their_first_result_even_after_a_recursive_delete() {
    let mut store = open(&SimulatedDirectory::default());
    let long = "v".repeat(960);
    let writes = [
        request(Set, "d/k", &format!("value={long} id=a")),
        request(Update, "d/k", "refresh ttl=9 id=b"),
        request(CreateInOrder, "d", "value=1 ttl=9 id=c"),
        request(CreateInOrder, "", "dir id=d"),
        request(Delete, "d", "recursive id=e"),
    ];
    let first = writes.each_ref().map(|write| ask(&mut store, write).unwrap());
    assert_eq!(writes.each_ref().map(|write| ask(&mut store, write).unwrap()), first);
    let other_ttl = request(Update, "d/k", "refresh ttl=8 id=b");
    assert_eq!(ask(&mut store, &other_ttl), Err(RequestError::IdReused.into()));
    let as_command = Submission::new(writes[0].command(), writes[0].request_id.clone());
    apply(&mut store, &[LogCommand::Submit(key("d/k"), as_command)]);
    assert_eq!(store.state.summary().applied.changes, 5);
}

#[tokio::test(start_paused = true)]
async fn only_the_lease_that_was_counted_expires() {
    let mut store = open(&SimulatedDirectory::default());
    apply(&mut store, &["gone", "plain", "raw", "renewed"].map(|name| write(Set, name, "ttl=5")));
    apply(&mut store, &[write(Set, "d", "dir ttl=5"), write(Set, "d/e/k", "ttl=50")]);
    advance(Duration::from_secs(5)).await;
    assert_eq!(due(&store), []);
    advance(Duration::from_millis(6)).await;
    let late = due(&store);
    assert_eq!(late.len(), 5);
    let refresh = write(Update, "renewed", "refresh ttl=5");
    apply(&mut store, &[write(Set, "plain", ""), raw_put("raw"), refresh]);
    apply(&mut store, &late);
    assert_eq!(names(&store, true), "plain raw renewed");
    assert_eq!((store.state.ttl_count(), store.state.expired_count()), (1, 2));
}

#[tokio::test(start_paused = true)]
async fn a_restart_resumes_from_the_checkpoint_and_an_export_has_the_time_left() {
    let files = SimulatedDirectory::default();
    let mut store = open(&files);
    apply(&mut store, &[write(Set, "a/k", "ttl=500"), write(Set, "d", "dir ttl=400")]);
    advance(Duration::from_millis(60_500)).await;
    let checkpoints = due(&store);
    apply(&mut store, &checkpoints);
    assert_eq!(due(&store), []);
    let mut exported = Vec::new();
    let mut take = |nodes: Vec<kv::v2::Node>| {
        exported.extend(nodes.into_iter().map(|it| (it.key, it.dir, it.ttl.unwrap().seconds())));
        true
    };
    open(&files.kill()).state.export_with_v3(&mut take).unwrap();
    assert_eq!(exported, [(key("d"), true, 340), (key("a/k"), false, 440)]);
}

#[test]
fn the_rows_do_not_depend_on_batching_or_restarts() {
    let mut random = SmallRng::seed_from_u64(1);
    let draw = |number| {
        let name = ["a", "a/b", "a/b/c", "a/d", "a.b", "e/f"].choose(&mut random).unwrap();
        let operation = [Set, Create, Update, CreateInOrder, Delete].choose(&mut random).unwrap();
        let option = ["", "dir", "ttl=5", "dir ttl=5", "recursive"].choose(&mut random).unwrap();
        match random.random_range(0..5) {
            0 => raw_put(name),
            1 => write(operation.clone(), name, &format!("{option} id={number}")),
            _ => write(operation.clone(), name, option),
        }
    };
    let commands: Vec<LogCommand> = (0..3_000).map(draw).collect();
    let [mut batched, mut restarted, mut single] = [(); 3].map(|()| open(&Default::default()));
    for commands in commands.chunks(60) {
        try_apply(&mut batched, commands, 20).unwrap();
        for entry in commands.chunks(20) {
            apply(&mut restarted, entry);
            restarted = Store::open(restarted.disk, Nonce(1)).unwrap();
        }
        commands.chunks(1).for_each(|command| apply(&mut single, command));
        assert_eq!(batched.state.hash().unwrap(), restarted.state.hash().unwrap());
        assert_eq!(batched.state.ttl_count(), restarted.state.ttl_count());
        assert_eq!(batched.resident.directory_bytes, restarted.resident.directory_bytes);
        assert_eq!(names(&batched, true), names(&single, true));
    }
}

const LARGE_KEYS: usize = 1_200;

/// A store whose directory `d` has names of more than two segments.
fn with_large_directory(files: &SimulatedDirectory) -> Store {
    let mut store = open(files);
    let put = |n| write(Set, &format!("d/{n:04000}"), if n % 50 == 0 { "ttl=9 id=a" } else { "" });
    apply(&mut store, &Vec::from_iter((0..LARGE_KEYS).map(put)));
    store
}

#[test]
fn a_power_cut_during_a_large_delete_leaves_all_or_nothing() {
    let entry = [write(Delete, "d", "recursive"), write(Set, "d/new", "ttl=9")];
    let (mut hashes, mut resumed) = (BTreeSet::new(), 0);
    for calls in (0..).step_by(3) {
        let files = SimulatedDirectory::default();
        let mut store = with_large_directory(&files);
        files.fail_after(calls, false);
        let is_done = try_apply(&mut store, &entry, 2).is_ok();
        let disk = Disk::simulated(&files.cut_power(&mut |_| 0), SEGMENT_BYTES);
        resumed += usize::from(disk.get(Space::Meta, fact::SWEEP.as_bytes()).unwrap().is_some());
        let state = Store::open(disk, Nonce(1)).unwrap().state;
        let hash = state.hash().unwrap();
        hashes.insert((hash.keys, state.ttl_count(), hash.applied.changes, hash.hash));
        if is_done {
            break;
        }
    }
    let outcomes = Vec::from_iter(hashes.iter().map(|it| (it.0, it.1, it.2)));
    assert_eq!(outcomes, [(1, 1, 1_202), (1_200, 24, 1_200)]);
    assert!(resumed > 0, "no power cut interrupted the sweep");
}

#[test]
fn readers_see_a_large_delete_at_one_index() {
    let mut store = with_large_directory(&SimulatedDirectory::default());
    let (state, first) = (store.state.clone(), key(&format!("d/{:04000}", 0)));
    let deleting =
        std::thread::spawn(move || apply(&mut store, &[write(Delete, "d", "recursive")]));
    while !deleting.is_finished() {
        let (one, all) = (state.get(&first).unwrap(), state.list("d/", Scope::All).unwrap());
        assert_eq!(one.outcome.after.is_live(), one.index == 1_200);
        assert_eq!(all.records.len(), if all.index == 1_200 { LARGE_KEYS } else { 0 });
    }
    deleting.join().unwrap();
    assert_eq!(state.hash().unwrap().keys, 0);
}

#[test]
fn the_highest_index_covers_unapplied_writes() {
    let mut store = open(&SimulatedDirectory::default());
    apply(&mut store, &[raw_put("a"), raw_put("a/b")]);
    let payload = Payload::Normal(Request::of(vec![write(Delete, "a", "recursive")]));
    let (entry, mut writes) =
        (Entry { log_id: LogId::new_term_index(1, 1), payload }, Writes::default());
    store.put_entry(&mut writes, &entry).unwrap();
    store.disk.commit(writes, Durability::Now).unwrap();
    let highest = store.highest_index().unwrap();
    store.apply(vec![(entry, None)]).unwrap();
    assert_eq!((highest, store.state.summary().applied.changes), (4, 4));
}

#[test]
fn abandoned_parents_stay_within_their_budget() {
    let mut store = open(&SimulatedDirectory::default());
    for number in 0..100 {
        let name = format!("{number:04000}{}", "/x".repeat(16));
        apply(&mut store, &[write(Set, &name, ""), write(Delete, &name, "")]);
    }
    assert_eq!(store.resident.directory_bytes >> 20, 4);
    apply(&mut store, &[write(Set, "a/b", "")]);
    assert!(store.state.get_node(&key("a")).unwrap().value.dir);
}

#[tokio::test(start_paused = true)]
async fn an_extended_row_is_hashed_and_is_neither_listed_nor_deleted_with_the_tree() {
    let files = SimulatedDirectory::default();
    let mut store = open(&files);
    apply(&mut store, &[write(Set, "dir/key", "ttl=100")]);
    let before = store.state.hash().unwrap();
    let row = [crate::state_machine::rows::EXTENDED, 0, b'd'];
    let mut writes = Writes::default();
    writes.put(Space::State(0), row, b"anything".to_vec());
    store.disk.commit(writes, Durability::Now).unwrap();
    drop(store);

    let mut store = open(&files);
    let after = store.state.hash().unwrap();
    assert!(after.hash != before.hash && after.keys == before.keys);
    assert_eq!(store.state.restore_mark(), identity::RestoreMark::default());
    apply(&mut store, &[write(Delete, "dir", "recursive")]);
    assert_eq!(store.state.hash().unwrap().keys, 0);
    assert!(store.disk.get(Space::State(0), &row).unwrap().is_some());
}
