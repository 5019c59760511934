//! `gryadkactl v3`: reads, writes and watches the etcd v3 keyspace.

mod commands;
mod format;
mod nodes;
mod watch;

pub use commands::V3Keys;
