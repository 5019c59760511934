//! The actors of a node, and the threads they run on.
//!
//! The proposer and the replica share the node's consensus loop with the peer listener and the
//! links to other nodes: a message between them is a push onto a queue, never a system call.
//! Handlers call [`Service`] from that loop or, if the node has them, from connection threads,
//! which hand their requests over once per turn. Watch hubs run on the threads of their watchers.
//! An acceptor has a thread of its own, which waits for its disk or for Redis. A proposer with
//! shards has an event loop, and links, for each but the first.
//!
//! ```text
//!  HTTP handler ─ Submit ──▶ Proposer ── call ──▶ Link ── batch ──▶ peer's listener
//!       ▲                     │    ▲               │ │                     │
//!       └────── answer ───────┘    └── Replies ────┘ └─ ServeAcceptor ─▶ Acceptor
//! ```
//!
//! | file | what it has |
//! |---|---|
//! | `service`, `local_view` | what HTTP handlers call, and the messages to the actor of either protocol |
//! | `handoff` | carries requests from connection threads to a consensus loop, in batches |
//! | `raft_loop` | the replica's requests, and the handle that sends them |
//! | `proposer`, `acceptor`, `replica` | the actors |
//! | `admin`, `acceptor_admin` | messages from operators to a proposer, and who sends them |
//! | `keyspace` | the interface of both protocols for TTLs, directories and watches |
//! | `registers` | the states and writes of single CASPaxos keys, for the Redis API |
//! | `watch_hub`, `subscription` | pass events to watchers, and end them |
//! | `quorum_monitor` | whether this node can serve |
//! | `redis` | the per-key queues that commit Redis requests, and where their scripts run |
//! | `v3` | the etcd v3 keyspace, its watch hub and its lessor |
//! | `upgrade` | raises the feature level and the index floor |
//! | `collector` | removes what acceptors hold of deleted keys |
//! | `health_checks`, `damage` | scrubs and comparisons of states; who repairs what they find |
//! | `pauses` | notices that the process was paused, so that old requests are not taken for new |
//! | `load` | starts the load generator that a deployment file asks for |
//! | `memory` | the budgets for requests, responses and events in transit |
//! | `admission_limit`, `permit`, `timers`, `location`, `store_problems` | what they need |
//!
//! Nothing here is unbounded: [`Service`] admits a bounded number of commands,
//! and each of them has at most one round under way, so every mailbox behind
//! it is bounded too; links and acceptors bound their own queues.

mod acceptor;
mod acceptor_admin;
mod admin;
mod admission_limit;
mod collector;
pub(crate) mod damage;
mod failed_proposals;
pub(crate) mod handoff;
pub(crate) mod health_checks;
mod keyspace;
mod load;
mod local_view;
mod location;
pub(crate) mod memory;
pub(crate) mod pauses;
mod permit;
mod proposer;
mod quorum_monitor;
mod raft_loop;
mod redis;
mod registers;
mod replica;
mod service;
mod store_problems;
mod subscription;
mod timers;
mod upgrade;
mod v3;
mod watch_hub;

pub use acceptor::{Acceptor, end_with_broken_disk};
pub use acceptor_admin::{AcceptorAdmin, AcceptorPage, RescanError, Rescanned, WipeError};
pub use admin::{ConfigurationKeeper, ProposerView, Siblings};
pub use collector::{Collector, CollectorStatus, CollectorView};
pub(crate) use load::start_load;
pub use location::Location;
pub(crate) use proposer::countdowns::Countdowns;
pub(crate) use proposer::keyspace::ProposerKeyspace;
pub(crate) use proposer::overhearing::overhear;
pub use proposer::{LinkTo, Preempted, Proposer};
pub(crate) use quorum_monitor::{OutageWatch, QuorumMonitor};
pub(crate) use redis::{Delivery, RedisQueues};
pub(crate) use replica::keyspace::{Feed, ReplicaKeyspace};
pub(crate) use replica::standby::track_learner;
pub use replica::{Replica, start_replica_storage};
pub use service::{ChangeMembers, List, LocalView, MemberView, Permit, Service, Submit, shard_of};
pub(crate) use store_problems::StoreProblems;
pub(crate) use subscription::{MAX_WATCHERS, Notification, Subscription};
pub(crate) use upgrade::Upgrader;
pub(crate) use v3::{COUNTERS, Login, Requirement, V3Feed, WatchStream};
pub use v3::{V3, v3_error};

pub use crate::aliases::actors::*;
