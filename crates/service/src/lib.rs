//! Request handling between a node's sockets and its consensus protocol. Read `service/mod.rs` first.
//!
//! The crate opens no socket, and takes its limits, time and randomness from a node's `Context`.
//! So the simulators run several nodes of it on one thread.
//!
//! | folder | job |
//! |---|---|
//! | `service` | [`Service`], the entry point that the client APIs call |
//! | `v2` | etcd v2's keys and watchers, on either protocol |
//! | `v3` | etcd v3's decoding, keys, watches, leases, locks, logins and compaction |
//! | `redis` | the queues of Redis requests, and the CASPaxos commands that they become |
//! | `consensus` | passes requests to the consensus loop |
//! | `limits` | client identity, admission control and memory budgets |
//! | `node` | the `Context`, and what a node knows about itself and its peers |
//!
//! Other crates import these modules from the crate's root, such as `handoff` for
//! `consensus::handoff`.

pub mod clients;
pub mod consensus;
pub mod limits;
pub mod memory;
pub mod node;
pub mod redis;
pub mod service;
pub mod v2;
pub mod v3;

pub use consensus::local_view::{LocalView, MemberView};
pub use limits::permit::Permit;
pub use node::warning::RepeatedWarning;
pub use service::{ChangeMembers, List, Service, Submit, shard_of};
pub use v3::{V3, v3_error};
