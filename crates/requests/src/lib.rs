//! What a node does with a request between its socket and its consensus protocol.
//!
//! The crate opens no socket, and takes its limits, time and randomness from a node's `Context`.
//! So the simulators run several nodes of it on one thread.
//!
//! | module | job |
//! |---|---|
//! | `context`, `environment` | what belongs to one node; its clocks, randomness and threads |
//! | `clients`, `memory`, `admission` | who sends a request, and whether there is room for it |
//! | `accountant`, `survey` | who may still add data; filling in the account of room |
//! | `service`, `keyspace`, `subscription` | the raw and v2 keys on either protocol, and their watchers |
//! | `v3` | etcd v3's keys, watches, leases, locks and logins |
//! | `redis`, `registers` | the queues of Redis requests, and the CASPaxos commands that they become |
//! | `raft_loop`, `raft_keyspace` | the messages to the replica actor, and the v2 keys on top of them |
//! | `handoff` | carries messages from connection threads to a consensus loop, in batches |
//! | `quorum_monitor`, `health_facts` | whether the node has a quorum; what else its health depends on |
//! | `clocks`, `distances`, `pauses` | what is known of peers' clocks, of their distance, and of pauses |
//!
//! Only the items that `gryadka` re-exports are a public API.

#[doc(hidden)]
pub mod accountant;
#[doc(hidden)]
pub mod admission;
mod admission_limit;
#[doc(hidden)]
pub mod clients;
#[doc(hidden)]
pub mod clocks;
#[doc(hidden)]
pub mod context;
#[doc(hidden)]
pub mod distances;
#[doc(hidden)]
pub mod environment;
mod failed_proposals;
#[doc(hidden)]
pub mod handoff;
mod health_facts;
#[doc(hidden)]
pub mod keyspace;
mod local_view;
#[doc(hidden)]
pub mod memory;
#[doc(hidden)]
pub mod pauses;
mod permit;
#[doc(hidden)]
pub mod quorum_monitor;
#[doc(hidden)]
pub mod raft_keyspace;
#[doc(hidden)]
pub mod raft_loop;
#[doc(hidden)]
pub mod redis;
#[doc(hidden)]
pub mod registers;
#[doc(hidden)]
pub mod service;
#[doc(hidden)]
pub mod subscription;
#[doc(hidden)]
pub mod survey;
#[doc(hidden)]
pub mod v3;
mod warning;
mod watch_hub;

pub use local_view::{LocalView, MemberView};
pub use permit::Permit;
pub use service::{ChangeMembers, List, Service, Submit, shard_of};
pub use v3::{V3, v3_error};
pub use warning::RepeatedWarning;
