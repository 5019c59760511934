//! The etcd v2 keys and their watchers, on either protocol. Read `keyspace.rs` first.
//!
//! | module | job |
//! |---|---|
//! | `keyspace` | the interface that each protocol implements |
//! | `raft_keyspace`, `watch_hub` | Raft's implementation; CASPaxos's is in the server crate |
//! | `subscription` | the bounded queue of each watcher |

pub mod keyspace;
pub mod raft_keyspace;
pub mod subscription;
mod watch_hub;
