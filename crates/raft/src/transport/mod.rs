//! How messages reach the other replicas.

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
