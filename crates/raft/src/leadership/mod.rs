//! Who leads: election timing, quorum checks, failover and transfers of leadership.

mod callbacks;
pub mod check_quorum;
pub mod election_timing;
pub(crate) mod failover;
mod flapping;
pub mod leader_contact;
pub(crate) mod placement;
pub mod status;
pub mod step_down;
