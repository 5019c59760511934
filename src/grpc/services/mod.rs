//! The v3 handlers, one file per service. Each takes a `Call` and a request. Read `kv.rs` first.

pub mod auth;
pub mod cluster;
pub mod election;
pub mod health;
pub mod history;
pub mod kv;
pub mod lease;
pub mod lock;
pub mod maintenance;
pub mod range_stream;
pub mod snapshot;
pub mod watch;
mod watchers;
