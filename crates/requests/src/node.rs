//! What a node knows about itself and its peers.
//!
//! | module | job |
//! |---|---|
//! | `context` | holds all per-node state, including its limits; read it first |
//! | `environment` | supplies clocks, randomness and threads; a simulator has its own |
//! | `quorum_monitor`, `health_facts` | whether the node has a quorum; its other health inputs |
//! | `clocks`, `distances`, `pauses` | peers' clocks, round-trip times and process pauses |
//! | `warning` | reports an unreachable peer at a limited rate |

#[doc(hidden)]
pub mod clocks;
#[doc(hidden)]
pub mod context;
#[doc(hidden)]
pub mod distances;
#[doc(hidden)]
pub mod environment;
mod health_facts;
#[doc(hidden)]
pub mod pauses;
#[doc(hidden)]
pub mod quorum_monitor;
pub(crate) mod warning;
