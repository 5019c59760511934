//! The protocols on virtual time, and every order of events in small worlds.

mod addresses;
mod bootstrap;
mod bugs;
mod caspaxos;
mod cluster_match;
mod environment;
mod exhaustive;
mod hosts;
#[path = "../it/support/plain_proposers.rs"]
mod plain_proposers;
mod raft;
mod scripts;
mod timing;

/// As in the programs; simulated clusters allocate much.
#[global_allocator]
static ALLOCATOR: os::allocator::Allocator = os::allocator::Allocator;
