//! Locks and elections: their queue, and the calls that wait in it.

pub(crate) mod contenders;
pub mod queue;
mod withdrawal;
