//! Name resolution for all outgoing connections of a process.
//!
//! The system's resolver blocks, sometimes for many seconds, so lookups run on threads of their
//! own and outlive the connection attempt that started them. The addresses of a name are kept
//! until a later lookup succeeds. A name server that is slow or down therefore delays only the
//! first connection to a name.
//!
//! Only the caller knows whether a connection reached the right server. It reports that with
//! [`report`], which decides the order in which addresses are tried.
//!
//! - `name.rs` holds what is known about one name, and has no clock or thread. Read it first.
//! - `cache.rs` holds the names of the process, and runs the lookups.
//! - `connect.rs` tries the addresses of a name.

mod cache;
mod connect;
mod name;

pub use cache::{Unresolved, keep_fresh, problems, report, resolve, resolve_blocking, resolves_to};
pub use connect::{ConnectError, connect};
pub use name::Responder;
