//! The path of a write: from the member that receives it, through the leader's queue, into an
//! entry.

pub mod admission;
pub mod batch_delay;
pub mod batches;
pub mod entries;
pub mod forwarding;
pub mod leader;
pub mod queues;
pub mod raise;
pub mod restore;
mod revision_times;
pub mod revocations;
pub mod revoking;
