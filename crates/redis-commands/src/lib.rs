//! Redis's protocol, commands and scripts for single keys.
//!
//! A [`Parser`] splits a connection's bytes into words (a command's name and arguments), and a
//! [`Session`] turns them into a reply or a [`Request`] on one key. Requests wait in [`Queues`].
//! One key's requests form a [`Batch`], which is evaluated in order on a copy of the value;
//! [`commit()`] stores the result with one write. Read `session/mod.rs` first.
//!
//! Replies and errors are those of Redis 7.0, or of 8.8 for the commands that are newer. Only
//! strings exist, and a command, script or transaction touches at most one key. Nothing here opens
//! a socket. Only a session that is not given its clocks reads the system's, to convert an absolute
//! deadline to a TTL or to limit a script.
//!
//! `INCR` and `KEEPTTL` leave a key's running timers alone. If they wrote the remaining time as a
//! new TTL, each write would add a small delay, and a busy key might never expire.

pub mod command;
mod execution;
mod key;
mod limits;
pub mod pipeline;
mod protocol;
mod script;
mod session;
#[cfg(test)]
mod tests;

pub use command::handshake::{Login, REDIS_VERSION, Sentinel};
pub use command::inspection::{ClientFilter, Inspection};
pub use command::scan::Scan;
pub use execution::batch::{Batch, Evaluation};
pub use execution::commit::{Committed, Failed, Register, Swap, commit};
pub use execution::draft::{Effect, Lifetime, State, Write, deadline_of};
pub use execution::observer::{KeyChange, Observer};
pub use execution::queues::Queues;
pub use execution::request::{Request, Verdict};
pub use execution::run::{TooLong, WITHDRAWN};
pub use key::{KEY_PREFIX, escape_key, locate_key, unescape_key};
pub use limits::{Budget, MAX_REPLY_BYTES, MAX_REQUEST_BYTES};
pub use protocol::parser::{Parser, ProtocolError};
pub use protocol::reply::{Protocol, Reply};
pub use script::cache::ScriptCache;
pub use script::interpreter::Interpreter;
pub use session::{Action, Session, Task};
