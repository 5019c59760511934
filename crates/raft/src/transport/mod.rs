//! Sends Raft messages to the other replicas. Read `peers.rs` first: the `Peers` trait abstracts
//! the network. `Network` adapts it to openraft, `Pipeline` streams entries to a follower, and
//! `Reachability` tracks which members can call each other.

pub mod connections;
pub mod lag;
mod moves;
pub mod network;
pub mod peers;
pub mod pipeline;
pub mod precedence;
pub mod reachability;
pub mod sending;
mod sizing;
pub mod thrifty;
