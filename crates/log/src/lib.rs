//! A key-value store that is one append-only log.
//!
//! What it promises: whatever was durable once is there when the log is opened again,
//! or opening it fails and says what is missing, and where. A system that agrees by
//! quorums stands on that: a node that forgets in silence breaks promises that it gave
//! to others.
//!
//! # Format
//!
//! A log is a directory of *segments*: files of one size, numbered in their order. They
//! are filled with zeros, and synced, ahead of what is appended: the disk has given the
//! space then, and a sync has nothing to write but the data. All changes that
//! become durable together are one *frame*: one write and one sync. The next frame is
//! not written before this one is durable, so at most the last one can be incomplete.
//! Each frame has a sequence number, the checksum of the frame before and one of its own.
//! The *manifest* says which segments there must be.
//!
//! An index in memory knows where the newest record of each key is (Sheehy and Smith,
//! *Bitcask: A Log-Structured Hash Table for Fast Key/Value Data*, which calls it keydir).
//! Values are read from their segment, with a checksum for each. Keys lie in *spaces*, ordered
//! maps by number.
//!
//! # Threads
//!
//! Writers and cleaning take turns on one mutex, which readers never take. Readers share a lock
//! on the index, which a commit takes exclusively only to enter its keys. Neither is held while a
//! file is read, written or synced.
//!
//! # Recovery
//!
//! Opening reads all segments, or what index files say of those that are full. It tells
//! a write that the power cut, which nobody was promised, from damage: the disk writes
//! sectors whole, and the segment was zero before, so a frame that was cut lacks whole
//! sectors. The `recovery` module has the table of cases.
//!
//! # Cleaning
//!
//! When the log holds too much garbage, a segment is emptied: its live records are written again
//! at the end. The file is then filled with zeros and becomes a later segment. Writers are slowed
//! while cleaning is behind.
//!
//! # Layouts
//!
//! A new log has the layout that release f643916 reads, in which only the oldest segment can be
//! cleaned. [`Log::upgrade`] allows cleaning in any order, a manifest that survives a torn 4 KiB
//! sector, and [shared values](Log::commit_sharing).
//!
//! # What it does not protect against
//!
//! - A directory that is replaced as a whole by an older copy of itself. Others may know
//!   better; ask them.
//! - A last frame that loses sectors to zeros after it was durable: it is taken for one that
//!   was cut off, unless the manifest says already that it was durable. It does so within a
//!   second while the log is open.
//! - A disk that acknowledges a sync and forgets it.

mod cold;
mod deletes;
mod error;
mod files;
mod frame;
mod index;
mod key;
mod log;
mod lookup;
mod manifest;
mod planted;
mod readable;
mod reading;
mod record;
mod recovery;
mod reference;
mod removals;
mod scrub;
mod segment;
mod segment_index;
mod shared;
mod sharing;
mod simulated;
mod stopped;
mod tail_guard;
mod throttle;
mod upkeep;
mod view;
mod worker;

#[doc(hidden)]
pub use cold::without_waiting;
pub use error::{Damage, Error};
pub use files::{Directory, File, RealDirectory, create_private, inherit_owner};
#[doc(hidden)]
pub use index::IndexMemory;
#[doc(hidden)]
pub use log::loader::Loader;
pub use log::{Log, Usage};
pub use planted::Bug;
pub use record::Change;
pub use recovery::TornTail;
pub use shared::{Durability, Pair, Work};
pub use simulated::{Dice, SimulatedDirectory};
pub use stopped::{Contents, destroy, dump, verify};
pub use upkeep::RESERVE_BYTES;
pub use view::View;
