//! The handlers, one file per service.

pub mod auth;
pub mod cluster;
pub mod election;
pub mod kv;
pub mod lease;
pub mod lock;
pub mod maintenance;
mod queue;
pub mod snapshot;
pub mod watch;
mod watchers;
