//! The actors of a node, and their messages. Start reading at `proposer/mod.rs` or
//! `replica/mod.rs`.
//!
//! | actor | from clients | from other nodes | from operators |
//! |---|---|---|---|
//! | [`Acceptor`] | | `ServeAcceptor` | |
//! | [`Proposer`] | `Submit`, `List`, and the others in `proposer/messages.rs` | `Replies` | those in `admin.rs` |
//! | [`Replica`] | `Request::Execute`, `Request::CatchUp`, `Renew` | `ServeReplica` | `Request::Task` |
//! | the load generator, in `load.rs` | | | |
//!
//! ```text
//!  handler ── Submit ──▶ Proposer ── call ──▶ Link ── batch ──▶ peer's listener
//!     ▲                   │    ▲               │ │                     │
//!     └───── answer ──────┘    └── Replies ────┘ └─ ServeAcceptor ─▶ Acceptor
//! ```
//!
//! The proposer and the replica share the node's consensus loop with the peer listener and the
//! links to other nodes: a message between them is a push onto a queue, never a system call.
//! An acceptor has its own thread, which blocks on its disk or on Redis. If the proposer is
//! sharded, each shard except the first has its own event loop and links.
//!
//! Clients' messages come from the [`service`] crate. It admits a bounded number of commands, and
//! each has at most one round in flight, so every mailbox downstream is bounded too. Links
//! and acceptors bound their own queues.

mod acceptor;
pub(crate) mod admin;
pub(crate) mod corruption;
mod load;
pub(crate) mod proposer;
mod replica;
mod store_problems;

pub use acceptor::Acceptor;
pub use admin::{ConfigurationKeeper, ProposerView, Siblings};
pub use corruption::CorruptionHandler;
pub(crate) use load::start_load;
pub(crate) use proposer::countdowns::Countdowns;
pub(crate) use proposer::rival_calls::overhear;
pub use proposer::{LinkTo, Proposer};
pub use replica::Replica;
pub use replica::storage::start_replica_storage;
pub(crate) use store_problems::StoreProblems;
