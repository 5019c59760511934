//! The handlers, one file per service.

pub mod auth;
pub mod cluster;
pub mod kv;
pub mod maintenance;
pub mod snapshot;
