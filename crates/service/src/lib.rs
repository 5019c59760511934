//! Request handling between a node's sockets and its consensus protocol. Read `service/mod.rs`
//! first.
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
//! | `clients` | who the clients are, their fair shares, and the audit log |
//! | `limits` | admission control, and the account of memory, disk and quota |
//! | `memory` | the memory budgets of requests, responses and events in transit |
//! | `node` | the `Context`, and what a node knows about itself and its peers |

pub mod clients;
pub mod consensus;
pub mod limits;
pub mod memory;
pub mod node;
pub mod redis;
pub mod service;
pub mod v2;
pub mod v3;

pub use limits::permit::Permit;
pub use node::warning::RepeatedWarning;
pub use service::{Backend, MemberView, RaftBackend, Service};
pub use v3::{V3, try_another_member, v3_error};
