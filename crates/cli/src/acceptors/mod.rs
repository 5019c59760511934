//! `gryadkactl acceptors`: shows and changes the acceptors of a CASPaxos cluster.

pub(crate) mod change;
mod configurations;
pub(crate) mod dump;
pub(crate) mod layout;
pub mod plan;
mod rescan;
pub mod single_step;
