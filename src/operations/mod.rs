//! Work that takes several messages to the actors: operators' commands, and background tasks.
//! Read `acceptor_admin` first: the other CASPaxos operations build on its `AcceptorAdmin`.
//!
//! | file | job |
//! |---|---|
//! | `acceptor_admin`, `location` | inspects, rescans, repairs and changes the acceptors |
//! | `keyspace` | CASPaxos's keys, with the listings and deletions that span many of them |
//! | `garbage_collector` | garbage-collects the tombstones of deleted keys on the acceptors |
//! | `node_list` | learns the addresses of CASPaxos nodes that were added later |
//! | `replica_status`, `standby`, `election_timeout` | a replica's status and lag |
//! | `timings` | a node's recent sync time and round trips |
//! | `scrub` | scrubs of the store, and comparisons of Raft states |
//! | `chaos` | injects faults into all nodes |
//! | `upgrade` | raises the feature level and the index floor |

mod acceptor_admin;
pub mod chaos;
mod election_timeout;
mod garbage_collector;
mod keyspace;
mod location;
mod node_list;
mod replica_status;
pub(crate) mod scrub;
mod standby;
mod timings;
mod upgrade;

pub use acceptor_admin::{AcceptorAdmin, RescanError, WipeError};
pub use garbage_collector::{Collector, CollectorView};
pub use keyspace::ProposerKeyspace;
pub use location::Location;
pub use node_list::NodeList;
pub use replica_status::replica_status;
pub(crate) use standby::track_learner;
pub(crate) use timings::timings;
pub(crate) use upgrade::Upgrader;
