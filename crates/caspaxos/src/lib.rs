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
//! # Rules
//!
//! These rules make the protocol safe. Comments and tests cite them as "rule N". B is a ballot,
//! and v a value.
//!
//! 1. An acceptor grants `prepare(B)` only if B is higher than every ballot that it has promised or
//!    accepted for that key.
//! 2. `accept(B, v, next)` stores v, and promises the ballot `next`. B must be at least the
//!    promised ballot, and higher than the last accepted one. A repeat of the last accept succeeds,
//!    but the same B with another value raises an alarm.
//! 3. Nothing is acknowledged before it is on disk. The process exits if fsync fails.
//! 4. For each key, an acceptor checks the ballot, writes and replies as one atomic step.
//! 5. A ballot consists of a counter, the proposer's name and an *incarnation* of 64 random bits,
//!    which is new at each start. So no ballot is used twice.
//! 6. The proposer applies the commands to the value with the highest accepted ballot in a prepare
//!    quorum. It runs the accept phase even if they leave the value unchanged.
//! 7. The proposer may skip its next prepare, and use `next` with the value that it wrote, if the
//!    acceptors that stored the write form a prepare quorum. Otherwise, or if the write did not
//!    complete, it discards `next`. A prepare that has run ahead of its write yields such a promise
//!    too.
//! 8. An accept without a quorum may still take effect. The proposer applies its commands again
//!    only after it has proof that the first attempt had no effect.
//! 9. All commands that are waiting for one key are applied, in order, in one round.
//! 10. A read needs no write if a prepare quorum has replied, and an accept quorum holds the newest
//!     value under the same ballot. That value is committed, and no newer one is.
//! 11. Every prepare quorum has an acceptor in common with every accept quorum (Howard, Malkhi and
//!     Spiegelman, *Flexible Paxos*).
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
//! Each part uses only those listed before it.
//!
//! | part | job |
//! |---|---|
//! | `ballot`, `register` | ballots, and the register of a key: its value, lineage and TTL |
//! | [`configuration`] | the lists of acceptors, their quorums, the steps that change them, and the record of a repair |
//! | [`address_book`] | where the other acceptors' nodes serve clients |
//! | `fence`, `store_version` | the numbers that reveal an outdated proposer or a stale store |
//! | `message` | requests and replies |
//! | [`acceptor`] | prepare and accept (rules 1 and 2), and the checks that reject foreign clusters, outdated proposers and stale stores |
//! | `proposer` | rounds, listings, TTLs and watches, reconfiguration and garbage collection |
//! | [`repair`] | self-repair of one acceptor, or of a cluster after a power cut or a restore from copies |
//!
//! The same code runs in the server and in the simulator (`tests/sim/caspaxos`).

pub mod acceptor;
pub mod address_book;
mod ballot;
pub mod configuration;
mod fence;
mod message;
mod proposer;
mod register;
pub mod repair;
mod store_version;

pub use acceptor::MemoryAcceptor;
pub use acceptor::membership::{MAX_LEAP, Membership};
pub use acceptor::page_builder::PageBuilder;
pub use acceptor::registers::{MemoryRegisters, Registers};
pub use ballot::{BadProposerId, Ballot, Incarnation, ProposerId};
pub use configuration::age::Age;
pub use configuration::{
    AcceptorAddress, AcceptorId, Configuration, ConfigurationStep, Epoch, MAX_ACCEPTORS, Quorum,
    UnsafeConfiguration,
};
pub use fence::{CollectedKeys, Fence, TombstoneFloor};
pub use identity;
pub use kv;
pub use message::observe::{Coverage, FeedPosition, Hint, Observe, Observed};
pub use message::page::{KeyRange, ListEntry, ListKind, ListPage, ListRequest};
pub use message::{
    AcceptorStatus, Call, Caller, MembershipRequest, RegisterRequest, Reply, Request,
};
pub use proposer::error::{Failure, ReconfigurationError, Unidentified};
pub use proposer::event::{Collected, CommandId, Effect, Event, Instant, StaleStore, Token};
pub use proposer::listing::{Listing, ListingError};
pub use proposer::round::ballot_floor::WATERMARK_LEAP;
pub use proposer::{
    Countdown, Counts, Load, Notice, ObserverSettings, Proposer, Settings, WatcherId,
};
pub use register::RegisterValue;
pub use register::annotation::{Annotation, Lease, Leases, Lifetime, Version};
pub use register::change_function::ChangeFunction;
pub use register::lineage::{Ancestry, Change, Lineage};
pub use store_version::{StoreClaim, StoreVersion};
