//! Proposers' requests to acceptors, and the acceptors' replies.
//!
//! An *epoch* is the version of a configuration, and an *age* is the number of a garbage
//! collection. An acceptor's *fence* is the lowest epoch and age that it serves. A *store version*
//! shows whether an acceptor runs on a stale copy of its data (`proposer/cluster/confirmation.rs`).

pub(crate) mod observe;
pub(crate) mod page;

use std::collections::BTreeMap;

use identity::{ClusterId, Nonce};
use kv::{ByteSize, Key, Record};
use serde::{Deserialize, Serialize};

use crate::ballot::Ballot;
use crate::configuration::age::Age;
use crate::configuration::{AcceptorId, Epoch};
use crate::fence::Fence;
use crate::message::observe::{Observe, Observed};
use crate::message::page::{ListEntry, ListPage, ListRequest};
use crate::register::RegisterValue;
use crate::store_version::{StoreClaim, StoreVersion};

/// One request to an acceptor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The proposer's cluster; `None` while the proposer is still discovering it.
    pub cluster: Option<ClusterId>,
    /// The configuration under which the proposer works.
    pub epoch: Epoch,
    /// The latest garbage collection that the proposer knows of.
    pub age: Age,
    /// The operation that the acceptor is asked to perform.
    pub request: Request,
}

/// The proposer's state that every call carries.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Caller {
    /// Its cluster, if it knows it.
    pub cluster: Option<ClusterId>,
    /// The configuration under which it works.
    pub epoch: Epoch,
    /// The latest garbage collection that it knows of.
    pub age: Age,
}

impl Caller {
    /// Wraps a request in a call from this proposer.
    pub fn call(self, request: Request) -> Call {
        let Caller { cluster, epoch, age } = self;
        Call { cluster, epoch, age, request }
    }
}

/// A proposer's request to an acceptor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Request {
    /// A step on the register of a key.
    Register(Key, RegisterRequest),
    /// Asks for registers under a prefix, in key order.
    List(ListRequest),
    /// Changes the acceptor's [`Membership`](crate::Membership).
    Membership(MembershipRequest),
    /// Asks for the acceptor's status. Every caller gets a reply.
    Status,
    /// Reads a change feed or scans registers, for expiry and watches. Needs feature level 2.
    Observe(Observe),
}

/// A request on one register. [`acceptor`](crate::acceptor) implements the steps.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RegisterRequest {
    /// Phase one (CASPaxos §2.2): promise `ballot`, and return the accepted value.
    Prepare {
        /// The ballot to promise.
        ballot: Ballot,
    },
    /// Phase two (CASPaxos §2.2), with the promise of §2.2.1 for the next
    /// change piggybacked on it.
    Accept {
        /// The ballot of the value.
        ballot: Ballot,
        /// The value to accept.
        value: RegisterValue,
        /// The ballot to promise along with it; at least `ballot`.
        next: Ballot,
    },
    /// Asks for the accepted value and changes nothing.
    Read,
    /// Removes a register whose deletion all acceptors hold (CASPaxos §3.1,
    /// step 2.d).
    Remove {
        /// The ballot of the tombstone.
        accepted: Ballot,
        /// The register is kept if it has promised a ballot counter above this one.
        floor: u64,
    },
}

/// A request that concerns the acceptor as a whole.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MembershipRequest {
    /// Raises the lowest epoch and age that the acceptor serves, which shuts out older proposers.
    RaiseFence {
        /// The new fence.
        fence: Fence,
    },
    /// Adds an empty acceptor to the caller's cluster, and raises its fence. Unlike `AdmitStore`,
    /// it admits whichever store receives it. Proposers before wire version 11 send this.
    Admit {
        /// The new fence.
        fence: Fence,
        /// The proposer's ballot counter.
        counter: u64,
        /// Whether the cluster is being bootstrapped. Every proposer then admits all acceptors, so
        /// an acceptor may already be serving another proposer.
        is_founding: bool,
    },
    /// Records another acceptor's store version.
    Note {
        /// The other acceptor.
        of: AcceptorId,
        /// The admission epoch and generation that the other acceptor reports for its store.
        claim: StoreClaim,
    },
    /// Confirms that the acceptor's store is not a stale copy, so that it starts serving.
    Confirm {
        /// The store version that the other acceptors have recorded.
        store_version: StoreVersion,
        /// A random tag for the store's next generation, in which the acceptor serves.
        tag: u64,
    },
    /// Advances the store's generation, so that copies made before now can be detected as stale.
    Mark {
        /// A random number that identifies the new generation.
        tag: u64,
    },
    /// Removes all registers; from then on the acceptor belongs to no cluster.
    Wipe,
    /// Like [`MembershipRequest::Admit`], but only the store with this nonce obeys. Any other store
    /// responds with [`Reply::NotAMember`].
    AdmitStore {
        /// The nonce of the store, from its [`AcceptorStatus`].
        nonce: Nonce,
        /// The new fence.
        fence: Fence,
        /// The proposer's ballot counter.
        counter: u64,
        /// Whether the cluster is being bootstrapped.
        is_founding: bool,
    },
}

/// An upper bound on a message's size in bytes, excluding its keys and values. It covers
/// ballots, indices and a full lineage.
const FRAME_BYTES: usize = 1024;

/// An upper bound on a fence's size in bytes, including the cluster's configuration.
const FENCE_BYTES: usize = 8 << 10;

/// Accepts with a higher index or version are rejected. Reaching it would take 146,000 years at a
/// million changes a second.
const MAX_CHANGES: u64 = 1 << 62;

impl Request {
    /// The key, if this is a request on a register.
    pub fn key(&self) -> Option<&Key> {
        match self {
            Request::Register(key, _) => Some(key),
            Request::List(_) | Request::Membership(_) | Request::Status | Request::Observe(_) => {
                None
            }
        }
    }

    /// The key, and the ballot that its register has promised once the request is served.
    pub fn promise(&self) -> Option<(&Key, Ballot)> {
        match self {
            Request::Register(key, request) => Some((key, request.promise()?)),
            Request::List(_) | Request::Membership(_) | Request::Status | Request::Observe(_) => {
                None
            }
        }
    }

    /// Whether a full acceptor may reject the request (`Acceptor::has_space_for` decides). All
    /// other requests change nothing, or are rare and small.
    pub fn needs_space(&self) -> bool {
        match self {
            Request::Register(key, request) => {
                !key.is_reserved() && !matches!(request, RegisterRequest::Read)
            }
            Request::Membership(request) => matches!(request, MembershipRequest::Mark { .. }),
            Request::List(_) | Request::Status | Request::Observe(_) => false,
        }
    }

    /// Whether the request removes all registers, which each store implements in its own way.
    pub fn is_wipe(&self) -> bool {
        matches!(self, Request::Membership(MembershipRequest::Wipe))
    }

    /// An upper bound on the request's size in a message, in bytes.
    pub fn size_bytes(&self) -> usize {
        FRAME_BYTES
            + match self {
                Request::Register(key, RegisterRequest::Accept { value, .. }) => {
                    key.as_str().len() + value.size_bytes()
                }
                Request::Register(key, _) => key.as_str().len(),
                Request::List(ListRequest { prefix, after, .. })
                | Request::Observe(Observe::Scan(_, ListRequest { prefix, after, .. })) => {
                    prefix.len() + after.as_ref().map_or(0, |after| after.as_str().len())
                }
                Request::Membership(request) => request.size_bytes(),
                Request::Status | Request::Observe(Observe::Feed(..)) => 0,
            }
    }
}

impl RegisterRequest {
    /// The ballot that the register has promised once this is served.
    pub fn promise(&self) -> Option<Ballot> {
        match self {
            RegisterRequest::Prepare { ballot } => Some(*ballot),
            RegisterRequest::Accept { ballot, next, .. } => Some(*ballot.max(next)),
            RegisterRequest::Read | RegisterRequest::Remove { .. } => None,
        }
    }

    /// Whether an accept's numbers are plausible: the value descends from no ballot later than its
    /// own, and its index and version are at most `MAX_CHANGES`.
    pub fn is_consistent(&self) -> bool {
        let RegisterRequest::Accept {
            ballot, value: RegisterValue { record, lineage, .. }, ..
        } = self
        else {
            return true;
        };
        let newest = lineage.last().map_or(0, |change| change.ballot.counter);
        let changes = record.modified_index.max(lineage.version());
        newest <= ballot.counter && changes <= MAX_CHANGES
    }
}

impl MembershipRequest {
    fn size_bytes(&self) -> usize {
        match self {
            MembershipRequest::RaiseFence { .. }
            | MembershipRequest::Admit { .. }
            | MembershipRequest::AdmitStore { .. } => FENCE_BYTES,
            MembershipRequest::Note { claim, .. } => claim.size_bytes(),
            MembershipRequest::Confirm { .. }
            | MembershipRequest::Mark { .. }
            | MembershipRequest::Wipe => 0,
        }
    }
}

/// An acceptor's reply. The state that it reports is durable before it is sent.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Reply {
    /// The ballot is promised.
    Prepared {
        /// The ballot of the accepted value; zero when there is none.
        accepted: Ballot,
        /// The accepted value.
        value: RegisterValue,
    },
    /// The value is accepted and the next ballot promised.
    Accepted,
    /// The ballot is too low.
    Conflict {
        /// The highest ballot that the register has seen.
        seen: Ballot,
    },
    /// The result of a read.
    WasRead {
        /// The ballot of the accepted value; zero when there is none.
        accepted: Ballot,
        /// The part of the accepted value that clients see.
        record: Record,
    },
    /// One page of accepted records.
    Listed(ListPage),
    /// The proposer's epoch or age is below the acceptor's fence.
    Fenced(Fence),
    /// The fence is raised.
    FenceRaised {
        /// Whether this request raised the acceptor's age (its garbage collection number).
        is_aged: bool,
        /// The resulting fence.
        fence: Fence,
    },
    /// The acceptor belongs to no cluster: it lost its data, or was never admitted.
    NotAMember,
    /// The acceptor belongs to another cluster.
    OtherCluster {
        /// The acceptor's cluster.
        held: ClusterId,
    },
    /// The acceptor has not received the configuration of the proposer's epoch.
    Behind,
    /// A number in the request is implausibly far above the value that the acceptor knows.
    TooHigh,
    /// The acceptor's store may be a stale copy, and awaits confirmation of the enclosed version.
    Unconfirmed(StoreClaim),
    /// The reply to `Note`: the newest store version that is recorded for the acceptor in question.
    Noted(StoreVersion),
    /// The acceptor serves, with this store version.
    Confirmed(StoreVersion),
    /// The store has begun its next generation, and has this version.
    Marked(StoreVersion),
    /// The acceptor holds registers of an earlier membership.
    NotEmpty,
    /// The result of a removal.
    Removed {
        /// Whether the acceptor holds no register of the key.
        is_gone: bool,
    },
    /// All registers are removed.
    Wiped,
    /// The acceptor's status.
    Status(AcceptorStatus),
    /// The acceptor has no space for a change; it has made none.
    Full,
    /// A reply with feed hints or TTL annotations. Needs feature level 2.
    Observed(Observed),
}

impl Reply {
    /// The reply to a read of this value.
    pub fn was_read(accepted: Ballot, value: &RegisterValue) -> Reply {
        let record = value.record.clone();
        match value.lineage.annotation() {
            None => Reply::WasRead { accepted, record },
            Some(annotation) => Reply::Observed(Observed::WasRead(accepted, record, annotation)),
        }
    }

    /// An upper bound on the reply's size in a message, in bytes.
    pub fn size_bytes(&self) -> usize {
        FRAME_BYTES
            + match self {
                Reply::Prepared { value, .. } => value.size_bytes(),
                Reply::WasRead { record, .. } => record.size_bytes(),
                Reply::Listed(page) => page.entries.iter().map(ListEntry::size_bytes).sum(),
                Reply::Fenced(_) | Reply::FenceRaised { .. } => FENCE_BYTES,
                Reply::Status(status) => {
                    let known = status.known.keys().map(|id| id.0.len() + StoreVersion::MAX_BYTES);
                    FENCE_BYTES + status.claim.size_bytes() + known.sum::<usize>()
                }
                Reply::Observed(observed) => observed.size_bytes(),
                Reply::Unconfirmed(claim) => claim.size_bytes(),
                Reply::Accepted
                | Reply::Conflict { .. }
                | Reply::NotAMember
                | Reply::Noted(_)
                | Reply::Confirmed(_)
                | Reply::Marked(_)
                | Reply::OtherCluster { .. }
                | Reply::Behind
                | Reply::TooHigh
                | Reply::NotEmpty
                | Reply::Removed { .. }
                | Reply::Wiped
                | Reply::Full => 0,
            }
    }
}

/// An acceptor's report about its membership and its store.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AcceptorStatus {
    /// Determines which proposers the acceptor serves.
    pub fence: Fence,
    /// The acceptor's cluster, if it has one.
    pub cluster: Option<ClusterId>,
    /// A random number that was generated when the store was created.
    pub nonce: Nonce,
    /// The epoch in which the acceptor was admitted, and the generation of its store.
    pub claim: StoreClaim,
    /// Whether the store is known not to be a stale copy, so that the acceptor serves.
    pub is_confirmed: bool,
    /// The store versions that it has recorded for the other acceptors.
    pub known: BTreeMap<AcceptorId, StoreVersion>,
    /// How many registers it holds. Some stores can only estimate this.
    pub registers: u64,
    /// How many of the registers hold no live record, and so await garbage collection.
    pub dead: u64,
}
