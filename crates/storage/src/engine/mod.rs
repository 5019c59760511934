//! The storage engine: a key-value store that is one append-only log.
//!
//! Whatever was once durable is present when the log is reopened, or else opening fails and reports
//! what is missing and where. Quorum-based consensus depends on this: a node that silently forgets
//! data breaks the promises that it made to others.
//!
//! The main types are `Log`, `Change` and `View`. Start reading at `log/mod.rs`.
//!
//! # Format
//!
//! A log is a directory of *segments*, which are numbered files of equal size. They are filled with
//! zeros and synced ahead of the appends, so their space is already allocated and a sync only has
//! to write data. All changes that become durable together form one *frame*: one write and one
//! sync. A frame is not written until the previous one is durable, so only the last can be
//! incomplete. Each frame has a sequence number, its own checksum and the previous frame's. The
//! *manifest* lists the segments that must exist.
//!
//! An index in memory knows where the newest record of each key is (Sheehy and Smith,
//! *Bitcask: A Log-Structured Hash Table for Fast Key/Value Data*, which calls it keydir).
//! Values are read from their segment, each with a checksum. Keys belong to *spaces*, which are
//! ordered maps identified by number.
//!
//! # Threads
//!
//! Writers and cleaning take turns on one mutex, which readers never take. Readers share a lock
//! on the index, which a commit takes exclusively only to enter its keys. Neither is held while a
//! file is read, written or synced.
//!
//! # Recovery
//!
//! Opening reads every segment, or the index file of a full segment. It distinguishes corruption
//! from a write that was torn by a power cut and never acknowledged. The disk writes sectors
//! atomically and the segment was zero before, so a torn frame lacks whole sectors. The `recovery`
//! module has the table of cases.
//!
//! # Cleaning
//!
//! *Cleaning* compacts a segment when there is too much garbage: its live records are written again
//! at the end. The file is then filled with zeros and becomes a later segment. Writers are slowed
//! while cleaning is behind.
//!
//! # Layouts
//!
//! A new log has the original on-disk layout, which old builds (commit f643916) can read, and in
//! which only the oldest segment can be cleaned. [`Log::upgrade`] allows cleaning in any order, a
//! manifest that survives a torn 4 KiB sector, and [shared values](Log::commit_sharing).
//!
//! # What it does not protect against
//!
//! - A directory that is replaced as a whole by an older copy of itself. Only the other nodes can
//!   detect that.
//! - A last frame whose sectors turn to zeros after it was durable. It is mistaken for a torn
//!   write, unless the manifest already records it as durable. While the log is open, the manifest
//!   catches up within a second.
//! - A disk that acknowledges a sync and forgets it.
//!
//! # Contents of a node's store
//!
//! | space | contents |
//! |---|---|
//! | 1 | the member that the store belongs to |
//! | 2, 3 | a replica's metadata, and its Raft log |
//! | 4 to 6 | an acceptor's metadata, its keys, and its deleted keys |
//! | 16 and above | a replica's applied state |
//!
//! `frame.rs`, `record.rs`, `reference.rs`, `manifest.rs` and `segment_index.rs` document the
//! bytes. In the applied state, keys that start with `0xf5` to `0xfa` are v3's (see `mvcc`'s
//! `rows`). `0xfb` marks a v2 directory, `0xfc` a key's TTL, and `0xfd` a directory's TTL.
//!
//! Store format 6 added the `.deletes` files, shared values, TTLs, directories and v3 keys. Format
//! 7 added users, alarms and the marks of restores, and format 8 the entries for repairs. Format 9
//! added the IDs of forwarded writes, and format 10 the times of revisions. Format 11 has the same
//! records, and keeps 0.9.0 out of a cluster whose members hash their data in another order.

mod append;
mod error;
mod file_system;
mod format;
mod index;
mod log;
mod maintenance;
mod offline;
mod read;
mod recovery;

pub use append::{Durability, Pair, Work};
pub use error::{Corruption, Error};
pub use file_system::nonblocking::without_waiting;
pub use file_system::real::RealDirectory;
pub use file_system::simulated::{RandomSource, SimulatedDirectory};
pub use file_system::{Directory, File, FileId};
pub use format::record::Change;
pub use index::IndexMemory;
pub use log::loader::Loader;
pub use log::{Log, Usage};
pub use maintenance::RESERVE_BYTES;
pub use offline::{Contents, destroy, dump, verify};
pub use read::view::View;
pub use recovery::TornTail;
