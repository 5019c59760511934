//! Every kind of request to an acceptor.

use std::assert_matches;
use std::collections::BTreeMap;

use acceptor_store::{AcceptorIdentity, AcceptorStore, EmbeddedStore};
use caspaxos::{
    AcceptorId, AcceptorStatus, Age, Ballot, Call as AcceptorCall, Configuration, Coverage, Epoch,
    Fence, ListKind, ListRequest, MAX_LEAP, MembershipRequest, Observe, Quorum, RegisterRequest,
    RegisterValue, Reply as AcceptorReply, Request, StoreClaim, StoreVersion, TombstoneFloor,
};
use identity::generation::Generation;
use kv::Record;
use peer::{BatchCalls, BatchReplies};

use super::{OTHER, assert_serves, cluster_id, key, post, stop};
use crate::support::{Cluster, Protocol, get, wait_until, write};

fn ballot(counter: u64) -> Ballot {
    Ballot { counter, proposer: "p9".parse().unwrap(), ..Ballot::ZERO }
}

fn value(index: u64) -> RegisterValue {
    let record = Record { value: Some("stranger".into()), created_index: 1, modified_index: index };
    RegisterValue { record, ..RegisterValue::default() }
}

fn configuration(epoch: u64) -> Configuration {
    Configuration::uniform(Epoch(epoch), &["a1".into(), "a2".into(), "a3".into()], 2, 2)
}

fn fence(epoch: u64) -> Fence {
    let configuration = Some(configuration(epoch));
    Fence { epoch: Epoch(epoch), configuration, ..Fence::default() }
}

fn store_version(epoch: u64, count: u64) -> StoreVersion {
    StoreVersion { epoch: Epoch(epoch), generation: Generation { count, tag: 1 } }
}

/// One request of each kind.
fn requests() -> Vec<Request> {
    let (prefix, after, limit_bytes) = (String::new(), None, u32::MAX);
    let list = ListRequest { kind: ListKind::Accepted, prefix, after, limit_bytes };
    let first = Request::Register(key(), RegisterRequest::Prepare { ballot: ballot(1 << 20) });
    let mut all = vec![first.clone()];
    loop {
        // A new kind is put in here.
        let next = match all.last().unwrap_or(&first) {
            Request::Register(_, RegisterRequest::Prepare { .. }) => {
                let (ballot, next) = (ballot(1 << 20), ballot(1 << 20));
                Request::Register(key(), RegisterRequest::Accept { ballot, value: value(9), next })
            }
            Request::Register(_, RegisterRequest::Accept { .. }) => {
                Request::Register(key(), RegisterRequest::Read)
            }
            Request::Register(_, RegisterRequest::Read) => Request::List(list.clone()),
            Request::List(_) => {
                Request::Membership(MembershipRequest::RaiseFence { fence: fence(CURRENT + 1) })
            }
            Request::Membership(MembershipRequest::RaiseFence { .. }) => {
                Request::Membership(MembershipRequest::Admit {
                    fence: fence(CURRENT + 1),
                    counter: 0,
                    is_founding: true,
                })
            }
            Request::Membership(MembershipRequest::Admit { .. }) => {
                Request::Membership(MembershipRequest::AdmitStore {
                    nonce: identity::Nonce(1),
                    fence: fence(CURRENT + 1),
                    counter: 0,
                    is_founding: true,
                })
            }
            Request::Membership(MembershipRequest::AdmitStore { .. }) => Request::Register(
                key(),
                RegisterRequest::Remove { accepted: ballot(1), floor: u64::MAX },
            ),
            Request::Register(_, RegisterRequest::Remove { .. }) => {
                Request::Membership(MembershipRequest::Note {
                    of: "a2".into(),
                    claim: store_version(1, 1).into(),
                })
            }
            Request::Membership(MembershipRequest::Note { .. }) => {
                Request::Membership(MembershipRequest::Confirm {
                    store_version: store_version(1, 1),
                    tag: 1,
                })
            }
            Request::Membership(MembershipRequest::Confirm { .. }) => {
                Request::Membership(MembershipRequest::Mark { tag: 1 })
            }
            Request::Membership(MembershipRequest::Mark { .. }) => {
                Request::Membership(MembershipRequest::Wipe)
            }
            Request::Membership(MembershipRequest::Wipe) => Request::Status,
            Request::Status => Request::Observe(Observe::Feed(Coverage::All, None)),
            Request::Observe(_) => return all,
        };
        all.push(next);
    }
}

/// The epoch that the acceptors stand at.
const CURRENT: u64 = 2;

/// How an acceptor answers whom it does not serve.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Refused {
    OtherCluster,
    Fenced,
    Behind,
    TooHigh,
    /// The admission is for another store.
    NotAMember,
    /// Anybody may know it.
    Status,
    /// It serves already.
    Confirmed,
}

fn kind(reply: &AcceptorReply) -> Option<Refused> {
    match reply {
        AcceptorReply::OtherCluster { .. } => Some(Refused::OtherCluster),
        AcceptorReply::Fenced(_) => Some(Refused::Fenced),
        AcceptorReply::NotAMember => Some(Refused::NotAMember),
        AcceptorReply::Behind => Some(Refused::Behind),
        AcceptorReply::TooHigh => Some(Refused::TooHigh),
        AcceptorReply::Status(_) => Some(Refused::Status),
        AcceptorReply::Confirmed(_) => Some(Refused::Confirmed),
        AcceptorReply::Prepared { .. }
        | AcceptorReply::Accepted
        | AcceptorReply::Conflict { .. }
        | AcceptorReply::WasRead { .. }
        | AcceptorReply::Listed(_)
        | AcceptorReply::FenceRaised { .. }
        | AcceptorReply::Unconfirmed(_)
        | AcceptorReply::Noted(_)
        | AcceptorReply::Marked(_)
        | AcceptorReply::NotEmpty
        | AcceptorReply::Removed { .. }
        | AcceptorReply::Wiped
        | AcceptorReply::Observed(_)
        | AcceptorReply::Full => None,
    }
}

/// What is answered to a request from a proposer of no cluster, of another one,
/// of an epoch that is over, and of one that nobody made.
fn answers(request: &Request) -> [Refused; 4] {
    use Refused::{Behind, Confirmed, Fenced, OtherCluster, Status};
    match request {
        Request::Register(_, RegisterRequest::Prepare { .. })
        | Request::Register(_, RegisterRequest::Accept { .. })
        | Request::Register(_, RegisterRequest::Read)
        | Request::List(_)
        | Request::Observe(_)
        | Request::Membership(MembershipRequest::RaiseFence { .. })
        | Request::Membership(MembershipRequest::Admit { .. })
        | Request::Register(_, RegisterRequest::Remove { .. })
        | Request::Membership(MembershipRequest::Note { .. })
        | Request::Membership(MembershipRequest::Mark { .. })
        | Request::Membership(MembershipRequest::Wipe) => {
            [OtherCluster, OtherCluster, Fenced, Behind]
        }
        Request::Membership(MembershipRequest::Confirm { .. }) => {
            [OtherCluster, OtherCluster, Fenced, Confirmed]
        }
        Request::Membership(MembershipRequest::AdmitStore { .. }) => {
            [OtherCluster, OtherCluster, Fenced, Refused::NotAMember]
        }
        Request::Status => [Status; 4],
    }
}

/// The same request with numbers that nobody comes to by counting; none where
/// there is no number in it.
fn absurd(request: &Request) -> Vec<Request> {
    let raised = |change: fn(&mut Fence)| {
        let mut fence = fence(CURRENT);
        change(&mut fence);
        fence
    };
    let fences = [
        raised(|fence| fence.age = Age(u64::MAX)),
        raised(|fence| fence.floor = TombstoneFloor { counter: u64::MAX, index: 0 }),
        raised(|fence| fence.floor = TombstoneFloor { counter: 0, index: u64::MAX }),
        fence(u64::MAX),
        Fence {
            configuration: Some(Configuration { prepare: none(), ..configuration(3) }),
            ..fence(3)
        },
    ];
    let far = [MAX_LEAP * 2, (1 << 62) - 1, u64::MAX];
    match request {
        Request::Register(_, RegisterRequest::Prepare { .. }) => far
            .map(|counter| {
                Request::Register(key(), RegisterRequest::Prepare { ballot: ballot(counter) })
            })
            .into(),
        Request::Register(_, RegisterRequest::Accept { .. }) => {
            let accept = |counter, next| {
                let (ballot, next) = (ballot(counter), ballot(next));
                Request::Register(key(), RegisterRequest::Accept { ballot, value: value(9), next })
            };
            let mut all: Vec<Request> =
                far.iter().flat_map(|far| [accept(*far, 1), accept(1, *far)]).collect();
            // More changes than a register ever sees.
            let (ballot, value) = (ballot(1 << 20), value(u64::MAX));
            all.push(Request::Register(
                key(),
                RegisterRequest::Accept { ballot, value, next: ballot },
            ));
            all
        }
        Request::Membership(MembershipRequest::RaiseFence { .. }) => {
            fences.map(|fence| Request::Membership(MembershipRequest::RaiseFence { fence })).into()
        }
        Request::Membership(MembershipRequest::Admit { .. }) => {
            let admit = |fence| {
                Request::Membership(MembershipRequest::Admit {
                    fence,
                    counter: 0,
                    is_founding: true,
                })
            };
            fences.map(admit).into()
        }
        Request::Membership(MembershipRequest::Note { .. }) => {
            let told = [store_version(1, u64::MAX), store_version(CURRENT + 1, 1)];
            told.map(|told| {
                Request::Membership(MembershipRequest::Note { of: "a2".into(), claim: told.into() })
            })
            .into()
        }
        Request::Register(_, RegisterRequest::Read)
        | Request::List(_)
        | Request::Membership(MembershipRequest::AdmitStore { .. })
        | Request::Membership(MembershipRequest::Confirm { .. })
        | Request::Membership(MembershipRequest::Mark { .. })
        | Request::Register(_, RegisterRequest::Remove { .. })
        | Request::Membership(MembershipRequest::Wipe)
        | Request::Observe(_)
        | Request::Status => Vec::new(),
    }
}

fn none() -> Quorum {
    Quorum { acceptors: Vec::new(), size: 0 }
}

/// What an acceptor keeps, while its node is down; how far ballots count it shows to
/// nobody, and its unit tests look at that.
fn acceptor_on_disk(cluster: &Cluster) -> Vec<AcceptorReply> {
    let directory = cluster.dir.path().join("data/p1/store");
    let identity = AcceptorIdentity { cluster: "test".into(), acceptor: "a1".into() };
    let mut store = EmbeddedStore::open(&directory, identity).expect("the store opens");
    let mut ask = |cluster, epoch, age, request| {
        store.serve(&[AcceptorCall { cluster, epoch, age, request }]).expect("it serves").remove(0)
    };
    let status = ask(None, Epoch(0), Age(0), Request::Status);
    let AcceptorReply::Status(it) = status else { panic!("{status:?}") };
    let (cluster, epoch, age) = (it.cluster, it.fence.epoch, it.fence.age);
    // It rises each time that the store is opened, and with marks.
    let mut shown =
        AcceptorStatus { claim: StoreClaim::default(), known: BTreeMap::new(), ..it.clone() };
    // Each start of a proposer adds 2^24, and its next mark adds the few ballots that it has used.
    shown.fence.floor.counter = (it.fence.floor.counter % (1 << 24)) >> 10;
    assert!(it.fence.floor.counter < 1 << 27, "{it:?}");
    let mut found = vec![AcceptorReply::Status(shown)];
    let confirm = Request::Membership(MembershipRequest::Confirm {
        store_version: it.claim.store_version(),
        tag: 1,
    });
    let reply = ask(cluster, epoch, age, confirm);
    assert_matches!(reply, AcceptorReply::Confirmed(_));
    for kind in [ListKind::Accepted, ListKind::Dead] {
        let (prefix, after, limit_bytes) = (String::new(), None, u32::MAX);
        let list = ListRequest { kind, prefix, after, limit_bytes };
        let reply = ask(cluster, epoch, age, Request::List(list));
        assert_matches!(reply, AcceptorReply::Listed(_));
        found.push(reply);
    }
    // How far its ballots have come: the next one is asked for and refused.
    found.push(ask(
        cluster,
        epoch,
        age,
        Request::Register(key(), RegisterRequest::Prepare { ballot: Ballot::ZERO }),
    ));
    found
}

fn ask_acceptor(cluster: &Cluster, index: usize, calls: Vec<AcceptorCall>) -> Vec<AcceptorReply> {
    let to = AcceptorId::from(format!("a{}", index + 1).as_str());
    match post(cluster, index, BatchCalls::Acceptor { to, calls }) {
        BatchReplies::Acceptor(replies) => replies,
        BatchReplies::Replica(_) => panic!("a replica answered"),
    }
}

fn wait_confirmed(cluster: &Cluster, status: AcceptorCall) {
    let is_confirmed = || match &ask_acceptor(cluster, 0, vec![status.clone()])[..] {
        [AcceptorReply::Status(status)] => status.is_confirmed,
        other => panic!("{other:?}"),
    };
    wait_until("the acceptor is confirmed", is_confirmed);
}

#[test]
fn acceptors_turn_away_whom_they_do_not_serve_and_keep_what_they_had() {
    let mut cluster = Cluster::start(Protocol::Caspaxos, 3);
    write(&format!("{}/k", cluster.url(0)), b"kept");
    let ours = Some(cluster_id(&cluster));
    let call = |cluster, epoch, request| AcceptorCall {
        cluster,
        epoch: Epoch(epoch),
        age: Age(0),
        request,
    };
    // Whoever works under the first epoch is a proposer of the past from here on.
    for index in 0..3 {
        let raise = Request::Membership(MembershipRequest::RaiseFence { fence: fence(CURRENT) });
        let replies = ask_acceptor(&cluster, index, vec![call(ours, CURRENT, raise)]);
        assert_matches!(replies[..], [AcceptorReply::FenceRaised { .. }], "{replies:?}");
    }
    assert_serves(&cluster);
    stop(&mut cluster, 0);
    let before = acceptor_on_disk(&cluster);
    cluster.launch(0);
    cluster.wait_ready(0);
    wait_confirmed(&cluster, call(None, 0, Request::Status));
    let mut rows = Vec::new();
    for request in requests() {
        let callers = [(None, CURRENT), (OTHER, CURRENT), (ours, 1), (ours, 99)];
        for ((cluster, epoch), expected) in callers.into_iter().zip(answers(&request)) {
            rows.push((call(cluster, epoch, request.clone()), expected));
        }
        let absurd = absurd(&request).into_iter();
        rows.extend(absurd.map(|request| (call(ours, CURRENT, request), Refused::TooHigh)));
    }
    let calls: Vec<AcceptorCall> = rows.iter().map(|(call, _)| call.clone()).collect();
    let replies = ask_acceptor(&cluster, 0, calls);
    assert_eq!(replies.len(), rows.len());
    for ((call, expected), reply) in rows.iter().zip(&replies) {
        assert_eq!(kind(reply), Some(*expected), "{call:?}: {reply:?}");
    }
    println!("{} calls", rows.len());
    stop(&mut cluster, 0);
    assert_eq!(acceptor_on_disk(&cluster), before);
    cluster.launch(0);
    cluster.wait_ready(0);
    assert_eq!(get(&format!("{}/k", cluster.url(0))).text(), "kept");
    assert_serves(&cluster);
}
