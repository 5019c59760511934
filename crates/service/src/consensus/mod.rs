//! How connection threads send requests to the consensus loop (the thread that runs Raft or the
//! CASPaxos proposer). Read `raft_loop.rs` first.
//!
//! | module | job |
//! |---|---|
//! | `handoff` | carries messages to the consensus loop of either protocol, in batches |
//! | `raft_loop` | the messages to the replica actor |
//! | `failed_proposals` | counts failed writes |

pub(crate) mod failed_proposals;
pub mod handoff;
pub mod raft_loop;
