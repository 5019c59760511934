//! Reads (`Bolt`) and writes (`Builder`) bbolt files: named B+trees, called buckets, in fixed-size
//! pages. Read `format.rs` first.
//!
//! Pages 0 and 1 each hold a meta record; the one with the later transaction names the root of the
//! tree of buckets. Only these two have a checksum. A large node continues on the following pages.

mod format;
mod read;
mod write;

pub use format::has_magic;
pub use read::{Bolt, last_transaction};
pub use write::{Builder, Layout};
