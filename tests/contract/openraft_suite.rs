//! openraft's own tests of a log and a state machine, on simulated and on real files, and
//! one of what the embedded one needs.

use std::path::Path;

use identity::{ClusterId, Nonce, OwnCluster};
use kv::{Command, Key};
use openraft::raft::AppendEntriesRequest;
use openraft::storage::IOFlushed;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::{EntryPayload, RaftLogReader, StorageError};
use peer::{Batch, BatchCalls, decode_batch, encode};
use raft::{
    Blocking, Call, Entry, Job, Jobs, LogId, LogStore, Message, Request, Runtime, Snapshots,
    StateMachine, Store, Types, Vote,
};
use storage::{Disk, SimulatedDirectory};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio::task::LocalSet;

/// Makes stores on new disks.
struct Builder(fn(&Path) -> Disk);

impl StoreBuilder<Types, LogStore, StateMachine, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, StateMachine), StorageError<Types>> {
        let directory = crate::directory();
        let store = Store::open((self.0)(&directory.path().join("disk")), Nonce(1)).unwrap();
        let snapshots = Snapshots::new(OwnCluster::new(ClusterId::new(7)), Blocking::OnThreads);
        let (jobs, queue) = Jobs::queue();
        let log = LogStore::new(store.log().clone(), jobs.clone());
        let machine = StateMachine::new(store.state().clone(), jobs, snapshots);
        std::thread::spawn(|| run(store, queue));
        Ok((directory, log, machine))
    }
}

/// Writes in groups, until nobody is left who could send a job.
fn run(mut store: Store, mut queue: mpsc::Receiver<Job>) {
    while let Some(job) = queue.blocking_recv() {
        let mut group = vec![job];
        while let Ok(job) = queue.try_recv() {
            group.push(job);
        }
        store.run(group).unwrap();
    }
}

fn passes(new_disk: fn(&Path) -> Disk) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let suite = Suite::test_all(Builder(new_disk));
    LocalSet::new().block_on(&runtime, Runtime::scope(1, suite)).unwrap();
}

#[test]
fn in_memory() {
    passes(|_| Disk::simulated(&SimulatedDirectory::default(), 64 << 10));
}

#[test]
fn on_files() {
    passes(|path| Disk::open(path).unwrap());
}

/// A leader that was started again reads the log from its disk, where small commands
/// take far less than a message that holds them is counted for.
#[test]
fn entries_from_the_disk_fit_in_a_message() {
    let directory = crate::directory();
    let disk = Disk::open(directory.path()).unwrap();
    let commands = vec![(Key::try_from("k").unwrap(), Command::Delete.into()); 256];
    let entry = |index| Entry {
        log_id: LogId::new_term_index(1, index),
        payload: EntryPayload::Normal(Request::Submit(commands.clone())),
    };
    let mut store = Store::open(disk.clone(), Nonce(1)).unwrap();
    store.run(vec![Job::Append((0..1000).map(entry).collect(), IOFlushed::noop())]).unwrap();
    let store = Store::open(disk, Nonce(2)).unwrap();
    let (jobs, queue) = Jobs::queue();
    let mut log = LogStore::new(store.log().clone(), jobs);
    std::thread::spawn(|| run(store, queue));
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let entries = runtime.block_on(log.limited_get_log_entries(0, 1000)).unwrap();
    assert!(entries.len() > 1);
    let append = AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: None,
        entries,
        leader_commit: None,
    };
    let calls = vec![Message { cluster: ClusterId::new(7), call: Call::Append(append) }];
    let batch = Batch {
        cluster: "test".into(),
        sender: "p1".into(),
        timeout_ms: 1000,
        calls: BatchCalls::Replica { from: 1, to: 2, calls },
    };
    decode_batch(&encode(&batch)).unwrap();
}
