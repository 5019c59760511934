#![doc = include_str!("../README.md")]
//!
//! # The protocol
//!
//! A **proposer** changes a register in two phases. It picks a **ballot**
//! above all it knows and asks the **acceptors** to *prepare* it: each
//! promises to refuse lower ones and answers the value that it has accepted
//! last. From a **quorum** of promises the proposer takes the value of the
//! highest ballot, applies the clients' commands to it, and asks the acceptors
//! to *accept* the result. A quorum of acceptances means that it is chosen: no
//! later ballot can miss it, because every prepare quorum meets every accept
//! quorum (§2.2 and the proof in appendix A of the paper).
//!
//! Along with an accept the proposer asks for the promise of its next ballot,
//! so that its next change of the same key takes one round trip (§2.2.1).
//!
//! Beyond the paper: commands on one key share a round; reads that need no
//! write (rule 10); and a [`Lineage`] in each value, by which a
//! proposer settles whether a refused accept took effect.
//!
//! "Rule N" in comments is one of the rules in `docs/architecture.md`.
//!
//! # The cluster
//!
//! A configuration changes step by step while the cluster serves
//! ([`Event::Reconfigure`], §2.3), and deleted registers are removed from all
//! acceptors ([`Event::Collect`], §3.1). Both rest on the [`Fence`], by which
//! acceptors turn away proposers that missed them. Two questions that the paper
//! leaves open are asked before an acceptor serves: is it one of this cluster, and does
//! nobody who answers know a later state of its store? Its [`Membership`] has the
//! answers.
//!
//! # Where to read on
//!
//! | file | what it has |
//! |---|---|
//! | `ballot`, `configuration`, `lineage`, `register` | what a register holds, and who keeps it |
//! | `message`, `event`, `error` | what is said |
//! | [`acceptor`], `registers` | the steps of a register (rules 1 and 2), and where it is kept |
//! | `membership`, `fence`, `store_version` | whom an acceptor serves |
//! | `proposer` and below | rounds, and the four tasks of the cluster |
//! | `repair` | how a damaged acceptor returns by itself |
//! | `change_function` | commands that are computed from the current value |
//! | `listing`, `page` | the keys of a prefix |
//! | `annotation`, `feed`, `proposer/observer` | TTLs, expiry and watches |
//!
//! The same code runs in the server and in the simulator (`tests/sim/caspaxos`).

pub mod acceptor;
mod annotation;
mod ballot;
#[doc(hidden)]
pub mod bootstrap_guard;
mod change_function;
mod configuration;
mod error;
mod event;
mod feed;
mod fence;
mod lineage;
mod listing;
mod membership;
mod message;
mod page;
mod planted;
mod proposer;
mod register;
mod registers;
#[doc(hidden)]
pub mod repair;
mod store_version;

pub use {identity, kv};

pub use acceptor::MemoryAcceptor;
pub use annotation::{Annotation, Lease, Leases, Lifetime, Version};
pub use ballot::{BadProposerId, Ballot, Incarnation, ProposerId};
#[doc(hidden)]
pub use change_function::ChangeFunction;
pub use configuration::{
    AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Epoch, MAX_ACCEPTORS, Quorum,
    UnsafeConfiguration,
};
pub use error::{Failure, ReconfigurationError, Unidentified};
pub use event::{Collected, CommandId, Effect, Event, Instant, OldCopy, Token};
pub use feed::{Coverage, FeedPosition, Hint, Observe, Observed};
pub use fence::{Age, CollectedKeys, Fence, TombstoneFloor};
pub use lineage::{Change, Fate, Lineage};
pub use listing::{Listing, ListingError};
pub use membership::{MAX_LEAP, Membership};
pub use message::{
    AcceptorStatus, Call, Caller, MembershipRequest, RegisterRequest, Reply, Request,
};
pub use page::{KeyRange, ListEntry, ListKind, ListPage, ListRequest, PageBuilder};
pub use planted::Bug;
#[doc(hidden)]
pub use proposer::Countdown;
pub use proposer::{Counts, Load, Notice, ObserverSettings, Proposer, Settings, WatcherId};
pub use register::RegisterValue;
pub use registers::{MemoryRegisters, Registers};
pub use store_version::{StoreClaim, StoreVersion};
