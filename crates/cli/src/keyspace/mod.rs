//! Access to a cluster's two keyspaces, on which the key commands and the backups build.
//!
//! `v3` has the keys of etcd's v3 API, with their history. `v2` has the keys of the v2 API, among
//! which are the Redis keys. `hints` looks for a missing key in the other keyspace.

pub mod hints;
pub mod v2;
pub mod v3;
