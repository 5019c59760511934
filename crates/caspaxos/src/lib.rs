#![doc = include_str!("../README.md")]
//!
//! # The protocol
//!
//! A **proposer** changes a register in two phases:
//!
//! 1. **Prepare.** It picks a **ballot** higher than any it has seen, and sends it to the
//!    **acceptors**. Each acceptor promises to reject lower ballots, and returns the value that
//!    it accepted last.
//! 2. **Accept.** Once a **quorum** has promised, the proposer takes the value with the highest
//!    ballot, applies the clients' commands to it, and asks the acceptors to accept the result.
//!
//! The result is *chosen* when a quorum has accepted it. No later ballot can miss it, because
//! every prepare quorum intersects every accept quorum (§2.2 and appendix A of the paper).
//!
//! An accept request also carries the prepare request for the proposer's next ballot, so its
//! next change to the same key takes one round trip (§2.2.1).
//!
//! This crate adds three things to the paper. Concurrent commands on one key share a round. Most
//! reads need no write (rule 10). And each value carries a [`Lineage`], a record of its recent
//! changes, from which a proposer learns whether a partly rejected accept took effect.
//!
//! "Rule N" in comments refers to the numbered rules in `docs/internals/architecture.md`.
//!
//! # The cluster
//!
//! The set of acceptors changes in steps while the cluster serves ([`Event::Reconfigure`], §2.3).
//! Garbage collection removes deleted registers from all acceptors
//! (`proposer/garbage_collection/mod.rs`, §3.1). Both rely on the [`Fence`], with which an acceptor
//! rejects proposers that missed such a step.
//!
//! The paper assumes that acceptors never lose data. Here an acceptor serves only after two
//! checks: it must belong to this cluster, and no responding member may know a later version of
//! its store. [`Membership`] holds the state for these checks.
//!
//! # Where to start
//!
//! Read [`acceptor`] first, then `proposer/round/mod.rs`.
//!
//! | module | responsibility |
//! |---|---|
//! | `ballot`, `value` | ballots, and what a value carries: its lineage and its TTL |
//! | `configuration` | the lists of acceptors, their quorums, and the steps that change them |
//! | `message` | requests and replies |
//! | [`acceptor`] | prepare and accept (rules 1 and 2), and the checks that reject foreign clusters, outdated proposers and stale stores |
//! | `proposer` | rounds, listings, TTLs and watches, reconfiguration and garbage collection |
//! | `repair` | self-repair of one acceptor, or of a cluster after a power cut or a restore from copies |
//!
//! The same code runs in the server and in the simulator (`tests/sim/caspaxos`).

pub mod acceptor;
mod ballot;
pub mod configuration;
mod message;
mod planted;
mod proposer;
pub mod repair;
mod value;

pub use acceptor::MemoryAcceptor;
pub use acceptor::feed::{Coverage, FeedPosition, Hint, Observe, Observed};
pub use acceptor::fence::{Age, CollectedKeys, Fence, TombstoneFloor};
pub use acceptor::membership::{MAX_LEAP, Membership};
pub use acceptor::page::{KeyRange, ListEntry, ListKind, ListPage, ListRequest, PageBuilder};
pub use acceptor::register::RegisterValue;
pub use acceptor::registers::{MemoryRegisters, Registers};
pub use acceptor::store_version::{StoreClaim, StoreVersion};
pub use ballot::{BadProposerId, Ballot, Incarnation, ProposerId};
pub use configuration::{
    AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Epoch, MAX_ACCEPTORS, Quorum,
    UnsafeConfiguration,
};
pub use identity;
pub use kv;
pub use message::{
    AcceptorStatus, Call, Caller, MembershipRequest, RegisterRequest, Reply, Request,
};
pub use planted::{Bug, Planted};
pub use proposer::error::{Failure, ReconfigurationError, Unidentified};
pub use proposer::event::{Collected, CommandId, Effect, Event, Instant, StaleStore, Token};
pub use proposer::listing::{Listing, ListingError};
pub use proposer::round::ballot_floor::WATERMARK_LEAP;
pub use proposer::{
    Countdown, Counts, Load, Notice, ObserverSettings, Proposer, Settings, WatcherId,
};
pub use value::annotation::{Annotation, Lease, Leases, Lifetime, Version};
pub use value::change_function::ChangeFunction;
pub use value::lineage::{Ancestry, Change, Lineage};
