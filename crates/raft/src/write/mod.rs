//! The path of a write. The member that receives it runs the `Submitter`. On a follower, the
//! `Forwarder` sends it to the leader, whose `Appender` puts it into an entry.

pub mod batch_delay;
pub mod batches;
pub mod entries;
pub mod forwarding;
pub mod leader;
pub mod outputs;
pub mod queues;
pub mod raise;
pub mod restore;
mod revision_times;
pub mod revocations;
pub mod revoking;
pub mod single_member;
pub mod submitter;
