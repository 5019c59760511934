//! Sends Raft messages to the other replicas. Read `peers.rs` first: the `Peers` trait abstracts
//! the network. `Network` adapts it to openraft, `Pipeline` streams entries to a follower, and
//! `Reachability` tracks which members can call each other.

pub mod connections;
pub mod election_order;
pub mod lag;
mod message_size;
pub mod network;
pub mod peers;
pub mod pipeline;
pub mod quorum_check;
pub mod reachability;
pub mod snapshot_sender;
pub mod thrifty;
mod url_changes;
