//! Who leads: election timing, quorum checks, failover and transfers of leadership.

pub mod callbacks;
pub mod check_quorum;
pub mod election_timing;
pub(crate) mod failover;
mod flapping;
pub(crate) mod placement;
mod stalls;
