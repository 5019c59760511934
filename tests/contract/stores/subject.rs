//! The stores under test, behind one face, and short words for calls.

use std::assert_matches;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

use acceptor_store::{AcceptorIdentity, AcceptorStore, EmbeddedStore, RedisStore, StoreError};
use caspaxos::{
    AcceptorId, Age, Ballot, Call, Configuration, Epoch, Fence, Incarnation, Lineage, ListKind,
    ListPage, ListRequest, Membership, MembershipRequest, MemoryAcceptor, MemoryRegisters,
    RegisterRequest, RegisterValue, Reply, Request,
};
use config::RedisAddress;
use identity::ClusterId;
use kv::{Command, Key, Record, RequestId, RequestTable, Submission, apply_once};
use tempfile::TempDir;

use crate::redis_server::{PATIENCE, SharedServer};

/// A store that can crash.
pub trait Subject {
    /// The store.
    fn store(&mut self) -> &mut dyn AcceptorStore;

    /// Crashes whatever keeps the registers and starts it again on what is on
    /// its disk.
    fn crash(&mut self);

    /// Serves one batch, which must succeed.
    fn serve(&mut self, calls: &[Call]) -> Vec<Reply> {
        let replies = self.store().serve(calls).unwrap();
        assert_eq!(replies.len(), calls.len());
        replies
    }

    /// Serves one call, which must succeed.
    fn ask(&mut self, call: Call) -> Reply {
        self.serve(&[call]).remove(0)
    }
}

/// The cluster of all subjects.
pub const OURS: Option<ClusterId> = ClusterId::new(7);

/// Makes a new store that of an acceptor of the cluster.
pub fn admitted<S: AcceptorStore>(mut store: S) -> S {
    let admit = Request::Membership(MembershipRequest::Admit {
        fence: Fence::default(),
        counter: 0,
        is_founding: true,
    });
    let replies = store.serve(&[in_epoch(0, admit)]).unwrap();
    assert_matches!(replies[..], [Reply::FenceRaised { .. }], "{replies:?}");
    confirmed(store)
}

/// Has an acceptor serve whose store was opened, if it is admitted.
pub fn confirmed<S: AcceptorStore>(mut store: S) -> S {
    confirm(&mut store);
    store
}

/// The same, of a store that is kept elsewhere.
pub fn confirm(store: &mut dyn AcceptorStore) {
    let status = store.serve(&[in_epoch(0, Request::Status)]).unwrap();
    let [Reply::Status(status)] = &status[..] else { panic!("{status:?}") };
    if status.cluster == OURS {
        let confirm = Request::Membership(MembershipRequest::Confirm {
            store_version: status.claim.store_version(),
            tag: 1,
        });
        let call = of_age(status.fence.age.0, in_epoch(status.fence.epoch.0, confirm));
        let replies = store.serve(&[call]).unwrap();
        assert_matches!(replies[..], [Reply::Confirmed(_)], "{replies:?}");
    }
}

pub struct MemorySubject(MemoryAcceptor);

impl MemorySubject {
    pub fn new() -> Self {
        let membership = Membership { id: Some(identity().acceptor), ..Membership::default() };
        MemorySubject(admitted(MemoryAcceptor::new(membership, MemoryRegisters::default())))
    }
}

impl Subject for MemorySubject {
    fn store(&mut self) -> &mut dyn AcceptorStore {
        &mut self.0
    }

    fn crash(&mut self) {
        unreachable!("memory does not survive a crash")
    }
}

pub struct EmbeddedSubject {
    directory: TempDir,
    store: EmbeddedStore,
}

pub fn identity() -> AcceptorIdentity {
    AcceptorIdentity { cluster: "test".into(), acceptor: AcceptorId::from("a1") }
}

impl EmbeddedSubject {
    pub fn new() -> Self {
        let directory = crate::directory();
        let store = admitted(EmbeddedStore::open(directory.path(), identity()).unwrap());
        EmbeddedSubject { directory, store }
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

impl Subject for EmbeddedSubject {
    fn store(&mut self) -> &mut dyn AcceptorStore {
        &mut self.store
    }

    fn crash(&mut self) {
        let directory = crash_image(self.path());
        self.store = confirmed(EmbeddedStore::open(directory.path(), identity()).unwrap());
        self.directory = directory;
    }
}

/// What a crash at this moment would leave of a directory.
pub fn crash_image(directory: &Path) -> TempDir {
    fn copy(from: &Path, to: PathBuf) {
        std::fs::create_dir_all(&to).unwrap();
        for entry in std::fs::read_dir(from).unwrap() {
            let entry = entry.unwrap();
            let target = to.join(entry.file_name());
            match entry.file_type().unwrap().is_dir() {
                true => copy(&entry.path(), target),
                false => drop(std::fs::copy(entry.path(), target).unwrap()),
            }
        }
    }
    let image = crate::directory();
    copy(directory, image.path().into());
    image
}

/// A store that waits for a server on a loaded machine.
pub fn redis_store(
    address: RedisAddress,
    cluster: &str,
    acceptor: &AcceptorId,
    is_transient: bool,
) -> RedisStore {
    let mut store = RedisStore::new(address, cluster, acceptor, is_transient);
    store.set_timeout(PATIENCE);
    store
}

pub struct RedisSubject {
    server: SharedServer,
    pub store: RedisStore,
}

impl RedisSubject {
    /// On a server that others use too: each subject is a cluster of its own.
    pub fn new(server: SharedServer) -> Self {
        static CLUSTERS: AtomicU32 = AtomicU32::new(0);
        let cluster = format!("test-{}", CLUSTERS.fetch_add(1, Ordering::Relaxed));
        let address = server.lock().unwrap().address();
        let store = admitted(redis_store(address, &cluster, &"a1".into(), false));
        RedisSubject { server, store }
    }
}

impl Subject for RedisSubject {
    fn store(&mut self) -> &mut dyn AcceptorStore {
        &mut self.store
    }

    fn crash(&mut self) {
        let mut server = self.server.lock().unwrap();
        server.kill();
        server.restart();
        // The next call would find the old connection dead.
        self.store.check().unwrap();
        confirm(&mut self.store);
    }
}

pub fn key(text: &str) -> Key {
    Key::try_from(text).unwrap()
}

pub fn ballot(counter: u64) -> Ballot {
    ballot_of(counter, "p1")
}

pub fn ballot_of(counter: u64, proposer: &str) -> Ballot {
    Ballot { counter, proposer: proposer.parse().unwrap(), incarnation: Incarnation(7) }
}

/// A value as a change under `ballot` leaves it.
pub fn value(bytes: impl Into<Vec<u8>>, ballot: Ballot) -> RegisterValue {
    let record = Record {
        value: Some(bytes.into().into()),
        created_index: 1,
        modified_index: ballot.counter,
    };
    let mut requests = RequestTable::default();
    let request_id = RequestId::numbered("c", ballot.counter).ok();
    let submission = Submission::new(Command::Delete, request_id);
    apply_once(&record, &mut requests, &submission, ballot.counter + 1);
    RegisterValue { record, lineage: Lineage::default().extended(ballot), requests }
}

/// What deletion leaves.
pub fn tombstone(ballot: Ballot) -> RegisterValue {
    let mut value = value("", ballot);
    value.record.value = None;
    value
}

pub fn prepare(key_text: &str, ballot: Ballot) -> Call {
    in_epoch(0, Request::Register(key(key_text), RegisterRequest::Prepare { ballot }))
}

pub fn accept(key_text: &str, ballot: Ballot, value: RegisterValue, next: Ballot) -> Call {
    in_epoch(0, Request::Register(key(key_text), RegisterRequest::Accept { ballot, value, next }))
}

/// An accept of a text, without a promise for more.
pub fn put(key_text: &str, counter: u64, text: &str) -> Call {
    accept(key_text, ballot(counter), value(text, ballot(counter)), ballot(counter))
}

pub fn read(key_text: &str) -> Call {
    in_epoch(0, Request::Register(key(key_text), RegisterRequest::Read))
}

pub fn list(prefix: &str, after: Option<&str>, limit_bytes: u32) -> Call {
    let after = after.map(key);
    let kind = ListKind::Accepted;
    in_epoch(0, Request::List(ListRequest { kind, prefix: prefix.into(), after, limit_bytes }))
}

/// The registers without a live record.
pub fn list_dead(prefix: &str, after: Option<&str>, limit_bytes: u32) -> Call {
    let (kind, after) = (ListKind::Dead, after.map(key));
    in_epoch(0, Request::List(ListRequest { kind, prefix: prefix.into(), after, limit_bytes }))
}

pub fn remove(key_text: &str, accepted: Ballot, floor: u64) -> Call {
    in_epoch(0, Request::Register(key(key_text), RegisterRequest::Remove { accepted, floor }))
}

pub fn of_age(age: u64, call: Call) -> Call {
    Call { age: Age(age), ..call }
}

pub fn in_epoch(epoch: u64, request: Request) -> Call {
    Call { cluster: OURS, epoch: Epoch(epoch), age: Age(0), request }
}

pub fn status() -> Call {
    in_epoch(0, Request::Status)
}

/// A fence of an epoch, with a configuration that has it.
pub fn fence(epoch: u64) -> Fence {
    let configuration = Some(Configuration::uniform(Epoch(epoch), &["a1".into()], 1, 1));
    Fence { epoch: Epoch(epoch), configuration, ..Fence::default() }
}

/// Raises the fence of a subject, which may have missed steps and is confirmed then.
pub fn raise(subject: &mut dyn Subject, fence: Fence) {
    let call =
        in_epoch(fence.epoch.0, Request::Membership(MembershipRequest::RaiseFence { fence }));
    assert_matches!(subject.ask(call), Reply::FenceRaised { .. } | Reply::Unconfirmed(_));
    confirm(subject.store());
}

pub fn conflict(seen: Ballot) -> Reply {
    Reply::Conflict { seen }
}

pub fn was_read(accepted: Ballot, value: RegisterValue) -> Reply {
    Reply::WasRead { accepted, record: value.record }
}

pub fn page(reply: Reply) -> ListPage {
    match reply {
        Reply::Listed(page) => page,
        other => panic!("not a page: {other:?}"),
    }
}

pub fn is_unreachable<T>(result: &Result<T, StoreError>) -> bool {
    matches!(result, Err(StoreError::Unreachable { .. }))
}
