//! Redis's protocol, commands and scripts for single keys.
//!
//! A [`Parser`] splits a connection's bytes into words (a command's name and arguments), and a
//! [`Session`] turns them into a reply or a [`Request`] on one key. Requests wait in [`Queues`].
//! One key's requests form a [`Batch`], which is evaluated in order on a copy of the value;
//! [`commit()`] stores the result with one write. Read `session.rs` first.
//!
//! Replies and errors are those of Redis 7.0. Only strings exist, and a command, script or
//! transaction touches at most one key. Nothing here opens a socket. Only a session that is not given
//! its clocks reads the system's, to convert an absolute deadline to a TTL or to limit a script.

mod batch;
mod command;
mod commit;
mod draft;
pub mod glob;
mod handshake;
mod inspection;
mod key;
mod limits;
mod observer;
mod origin;
mod parser;
pub mod pipeline;
mod planted;
mod queues;
mod reply;
mod request;
mod scan;
mod script;
mod session;
mod subscriptions;
mod syntax;
#[cfg(test)]
mod tests;

pub use batch::{Batch, Evaluation, TooLong, WITHDRAWN};
pub use commit::{Committed, Failed, Register, Swap, commit};
pub use draft::{Effect, Lifetime, State, Write, deadline_of};
pub use handshake::{Login, REDIS_VERSION, Sentinel};
pub use inspection::{ClientFilter, Inspection};
pub use key::{KEY_PREFIX, escape_key, locate_key, unescape_key};
pub use limits::{Budget, MAX_REPLY_BYTES, MAX_REQUEST_BYTES};
pub use observer::{KeyChange, Observer};
pub use parser::{Parser, ProtocolError};
pub use planted::Bug;
pub use queues::Queues;
pub use reply::{Protocol, Reply};
pub use request::{Request, Verdict};
pub use scan::Scan;
pub use script::cache::ScriptCache;
pub use script::interpreter::Interpreter;
pub use session::{Action, Session, Task};
