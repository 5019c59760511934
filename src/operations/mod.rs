//! Work that takes several messages to the actors: operators' commands, and background tasks.
//!
//! | file | job |
//! |---|---|
//! | `acceptor_admin`, `location` | inspects, rescans, repairs and changes the acceptors |
//! | `keyspace` | CASPaxos's keys, with the listings and deletions that span many of them |
//! | `collector` | removes what acceptors hold of deleted keys |
//! | `replica_view`, `standby`, `election_timeout` | what can be read from a replica |
//! | `health_checks` | scrubs of the store, and comparisons of Raft states |
//! | `upgrade` | raises the feature level and the index floor |

mod acceptor_admin;
mod collector;
mod election_timeout;
pub(crate) mod health_checks;
mod keyspace;
mod location;
mod replica_view;
mod standby;
mod upgrade;

pub use acceptor_admin::{AcceptorAdmin, AcceptorPage, RescanError, Rescanned, WipeError};
pub use collector::{Collector, CollectorStatus, CollectorView};
pub(crate) use keyspace::ProposerKeyspace;
pub use location::Location;
pub(crate) use standby::track_learner;
pub(crate) use upgrade::Upgrader;
