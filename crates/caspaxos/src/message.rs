//! What proposers ask of acceptors, and what these answer.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{
    AcceptorId, Age, Ballot, Epoch, Fence, ListEntry, ListPage, ListRequest, Observe, Observed,
    RegisterValue, StoreClaim, StoreVersion,
};
use identity::{ClusterId, Nonce};
use kv::{Key, Record, Weighed};

/// One request to an acceptor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The cluster of the proposer; unknown to one that still asks for it.
    pub cluster: Option<ClusterId>,
    /// The configuration under which the proposer works.
    pub epoch: Epoch,
    /// Up to where it knows of collected registers.
    pub age: Age,
    /// What it wants.
    pub request: Request,
}

/// As whom a proposer calls: what all of its calls carry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Caller {
    /// Its cluster, if it knows it.
    pub cluster: Option<ClusterId>,
    /// The configuration under which it works.
    pub epoch: Epoch,
    /// Up to where it knows of collected registers.
    pub age: Age,
}

impl Caller {
    /// A call of this proposer.
    pub fn call(self, request: Request) -> Call {
        let Caller { cluster, epoch, age } = self;
        Call { cluster, epoch, age, request }
    }
}

/// What a proposer wants of an acceptor.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Request {
    /// A step on the register of a key.
    Register(Key, RegisterRequest),
    /// Asks for registers under a prefix, in key order.
    List(ListRequest),
    /// Changes the acceptor's [`Membership`](crate::Membership).
    Membership(MembershipRequest),
    /// Asks how the acceptor stands; answered to every caller.
    Status,
    /// Reads what expiry and watches need. Needs feature level 2.
    Observe(Observe),
}

/// What is asked of one register; [`acceptor`](crate::acceptor) has the steps.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RegisterRequest {
    /// Phase one (CASPaxos §2.2): promise `ballot`, answer what was accepted.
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
        /// No promise may count higher: it would be forgotten.
        floor: u64,
    },
}

/// What concerns the acceptor as a whole.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum MembershipRequest {
    /// Raises the fence.
    RaiseFence {
        /// What to raise it to.
        fence: Fence,
    },
    /// Makes an empty acceptor one of the caller's cluster, and raises its
    /// fence. Proposers before wire version 11 send this; it admits whichever store gets it.
    Admit {
        /// What to raise it to.
        fence: Fence,
        /// How far the proposer has counted its ballots.
        counter: u64,
        /// Whether the cluster is being founded. Then each proposer admits all
        /// acceptors, and one may serve another proposer by then.
        is_founding: bool,
    },
    /// Takes note of another acceptor's store version.
    Note {
        /// The other one.
        of: AcceptorId,
        /// As it has told it.
        claim: StoreClaim,
    },
    /// Makes the acceptor serve: its store is no old copy.
    Confirm {
        /// The store version that the others have taken note of.
        store_version: StoreVersion,
        /// A random number: it serves in the next generation of its store.
        tag: u64,
    },
    /// Begins the next generation of the store, with a random tag.
    Mark {
        /// The tag.
        tag: u64,
    },
    /// Removes all registers; from then on the acceptor belongs to no cluster.
    Wipe,
    /// [`MembershipRequest::Admit`] for one store. Any other responds with [`Reply::NotAMember`].
    AdmitStore {
        /// The nonce of the store, from its [`AcceptorStatus`].
        nonce: Nonce,
        /// What to raise its fence to.
        fence: Fence,
        /// How far the proposer has counted its ballots.
        counter: u64,
        /// Whether the cluster is being bootstrapped.
        is_founding: bool,
    },
}

/// No less than what a message takes besides its keys and values, in bytes:
/// ballots, indices and a full lineage.
const FRAME_BYTES: usize = 1024;

/// No less than what a fence takes, in bytes, with the configuration of a cluster.
const FENCE_BYTES: usize = 8 << 10;

/// No register is changed so often: a million changes a second take 146,000 years.
const MAX_CHANGES: u64 = 1 << 62;

impl Request {
    /// The register that is meant, if it is one.
    pub fn key(&self) -> Option<&Key> {
        match self {
            Request::Register(key, _) => Some(key),
            Request::List(_) | Request::Membership(_) | Request::Status | Request::Observe(_) => {
                None
            }
        }
    }

    /// The register, and the ballot that it has promised once this is served.
    pub fn promise(&self) -> Option<(&Key, Ballot)> {
        match self {
            Request::Register(key, request) => Some((key, request.promise()?)),
            Request::List(_) | Request::Membership(_) | Request::Status | Request::Observe(_) => {
                None
            }
        }
    }

    /// Whether an acceptor that is full refuses it, unless it is part of a delete. The rest
    /// changes nothing, or is rare and small.
    pub fn needs_space(&self) -> bool {
        match self {
            Request::Register(key, request) => {
                !key.is_reserved() && !matches!(request, RegisterRequest::Read)
            }
            Request::Membership(request) => matches!(request, MembershipRequest::Mark { .. }),
            Request::List(_) | Request::Status | Request::Observe(_) => false,
        }
    }

    /// Whether it removes all registers, which stores do in their own way.
    pub fn is_wipe(&self) -> bool {
        matches!(self, Request::Membership(MembershipRequest::Wipe))
    }

    /// No less than what it takes in a message, in bytes.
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

    /// Whether a proposer can have come to the numbers of a value: it descends from
    /// no later ballot than its own, and was changed as often as can be.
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

/// What an acceptor answers. Every reply is durable before it is sent.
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
        /// The highest ballot that the register has met.
        seen: Ballot,
    },
    /// What a read found.
    WasRead {
        /// The ballot of the accepted value; zero when there is none.
        accepted: Ballot,
        /// What clients see of the accepted value.
        record: Record,
    },
    /// One page of accepted records.
    Listed(ListPage),
    /// The proposer's epoch or age is lower than what is served.
    Fenced(Fence),
    /// The fence is raised.
    FenceRaised {
        /// Whether the age that was asked for is higher than the one before.
        is_aged: bool,
        /// The fence as it stands.
        fence: Fence,
    },
    /// The acceptor belongs to no cluster: it lost its memory, or was never
    /// admitted.
    NotAMember,
    /// The acceptor belongs to another cluster.
    OtherCluster {
        /// To this one.
        held: ClusterId,
    },
    /// The acceptor was not told of the proposer's epoch by a configuration.
    Behind,
    /// A number of the request is further above what the acceptor knows than
    /// any proposer comes by counting.
    TooHigh,
    /// Nobody has made sure yet that the acceptor's store is no old copy. With
    /// its store version.
    Unconfirmed(StoreClaim),
    /// The newest store version of the other acceptor that this one knows.
    Noted(StoreVersion),
    /// The acceptor serves, with this store version.
    Confirmed(StoreVersion),
    /// The store version with the next generation.
    Marked(StoreVersion),
    /// The acceptor holds registers of an earlier membership.
    NotEmpty,
    /// What a removal came to.
    Removed {
        /// Whether the acceptor holds no register of the key.
        is_gone: bool,
    },
    /// All registers are removed.
    Wiped,
    /// How the acceptor stands.
    Status(AcceptorStatus),
    /// The acceptor has no space for a change; it has made none.
    Full,
    /// A reply of feature level 2.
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

    /// No less than what it takes in a message, in bytes.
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

/// How an acceptor stands.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AcceptorStatus {
    /// Whom it serves.
    pub fence: Fence,
    /// The cluster that it is an acceptor of.
    pub cluster: Option<ClusterId>,
    /// Drawn when its store was created.
    pub nonce: Nonce,
    /// When it was admitted, and the generation of its store.
    pub claim: StoreClaim,
    /// Whether it is known to be no old copy, so that it serves.
    pub is_confirmed: bool,
    /// What it was told of the stores of other acceptors.
    pub known: BTreeMap<AcceptorId, StoreVersion>,
    /// How many registers it holds, roughly where the store cannot tell.
    pub registers: u64,
    /// How many of them hold no live record.
    pub dead: u64,
}
