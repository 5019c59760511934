//! **gryadka**: a replicated key-value server built from actix actors.
//!
//! A node is one process, and its deployment file says which actors it runs. Start reading at
//! [`node`], which assembles them. `docs/internals/architecture.md` lists the job of each module and
//! crate, and follows a request through them.
//!
//! This library exists for the programs in `src/bin`. Applications use the crate [`client`].

pub use operations::Location;

pub mod actors;
pub mod demo;
mod frontend;
pub mod grpc;
pub mod http;
mod log_output;
pub mod node;
pub mod operations;
pub mod process;
pub mod recovery;
pub mod redis;
