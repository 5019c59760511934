//! Reads and writes etcd's files, in the formats of releases 3.4 to 3.7. Read `directory.rs` first.
//!
//! | file | contents | module |
//! |---|---|---|
//! | `member/snap/db` | the v3 state, in bbolt's format | `bolt`, `database` |
//! | `member/wal/*.wal` | the Raft log | `wal`, `entry` |
//! | `member/snap/*.snap` | v2 keys and, before 3.6, the members | `v2_store`, `members` |
//! | a snapshot | the database and its SHA-256 | `snapshot`, `provenance` |
//!
//! `directory` reads a member's files, and `restore` writes new ones. Readers trust no length or
//! pointer, and report corruption as [`InvalidData`](std::io::ErrorKind::InvalidData).
//!
//! bbolt is implemented here because its Rust port maps the file and follows unchecked pointers,
//! and neither that port nor the read-only parsers can write a database to a stream.

mod bolt;
mod database;
mod directory;
mod entry;
mod history;
mod members;
pub(crate) mod metadata;
mod provenance;
mod restore;
mod snapshot;
mod source;
#[cfg(test)]
mod tests;
mod v2_store;
mod wal;

pub use database::Database;
pub use directory::DataDirectory;
pub use entry::Change;
pub use history::{History, RaftState};
pub use members::{Member, Members};
pub use provenance::{Listed, Provenance};
pub use restore::NewMember;
pub use snapshot::{Fit, Snapshot, is_snapshot, verify_hash};
pub use source::Source;
