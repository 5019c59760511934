//! The vocabulary of etcd's v2 keys API, shared by both protocols: writes, nodes, events,
//! errors and watches. Start reading at `write.rs`, then `event.rs`.
//!
//! A *name* is a key or a directory without the leading slash. The root's name is empty.

mod error;
mod event;
mod history;
mod page;
mod watch;
mod write;

pub use error::{Error, ErrorCode, Failure};
pub use event::{Action, Cursor, Event, Indexed, Listing, Node, Ttl};
pub use history::History;
pub use page::{Page, PageBuilder, PageRequest};
pub use watch::{Since, Watch};
pub use write::{MAX_TTL_SECONDS, Operation, Write};
