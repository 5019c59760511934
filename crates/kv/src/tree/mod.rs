//! etcd v2's tree of keys and directories, for a protocol that orders all changes.
//!
//! The caller provides storage through [`Nodes`] and [`NodesMut`], and passes the time to
//! [`Timers`]. Each change takes the next index and emits one event. Start reading at `write.rs`.
//!
//! # Directories
//!
//! Keys are flat records that other APIs also write, so there are three kinds of directory:
//!
//! | kind | origin | outlives its keys | a key may take its name |
//! |---|---|---|---|
//! | implicit | a key below it, written by [`submit()`] | no | yes |
//! | automatic | a [`write()`] below it | yes | yes |
//! | explicit | a [`write()`] that creates or updates it | yes | only by [`submit()`] |
//!
//! Once stored directories reach a size limit, further parents stay implicit. A write that asks for
//! implicit parents stores none, and removes the automatic directories that it leaves empty.
//!
//! Unlike in etcd, `a` and `a/b` may therefore both be keys. A name that is both a key and a
//! directory means the key, unless the request says `dir` or `recursive`.
//!
//! # Expiry
//!
//! A [`Lease`] stores a duration, never a point in time. Each replica counts it down on its own
//! monotonic clock from the moment it applies it, which is after the client sent the write. So
//! any replica may propose the [`Countdown`] that removes the node, and none does so early. A
//! countdown names the index of its lease and has no effect once that lease was replaced.

mod expiry;
mod nodes;
mod once;
mod read;
mod timers;
mod write;

pub use expiry::{Countdown, count_down};
pub use nodes::{Directory, Kind, Lease, Nodes, NodesMut};
pub use once::{is_blind, submit, write, write_with};
pub use read::{directory, get, not_found};
pub use timers::Timers;
pub use write::Parents;
