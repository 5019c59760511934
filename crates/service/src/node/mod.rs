//! What a node knows about itself and its peers.
//!
//! | module | job |
//! |---|---|
//! | `context` | holds all per-node state, including its limits; read it first |
//! | `environment` | supplies clocks, randomness and threads; a simulator has its own |
//! | `quorum_monitor`, `health_facts` | whether the node has a quorum; its other health inputs |
//! | `clocks`, `round_trips`, `pauses` | peers' clocks, round-trip times and process pauses |
//! | `warning` | reports an unreachable peer at a limited rate |

pub mod clocks;
pub mod context;
pub mod environment;
mod health_facts;
pub mod pauses;
pub mod quorum_monitor;
pub mod round_trips;
pub(crate) mod warning;
