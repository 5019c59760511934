//! `gryadkactl acceptors`: shows and changes the acceptors of a CASPaxos cluster.
//!
//! The nodes, not this tool, make changes of acceptors safe. They reject a step that could lose a
//! value, and a proposer that missed a step learns it when the acceptors reject its requests. This
//! tool only takes the steps in order and reports progress.
//!
//! It keeps no state between runs. The progress of an interrupted operation is in the cluster's
//! configuration, where the next run finds it.

pub(crate) mod change;
mod configurations;
mod contents;
pub(crate) mod dump;
pub(crate) mod layout;
pub mod plan;
mod rescan;
pub mod single_step;
