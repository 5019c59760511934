//! The HTTP client that carries batches to a peer listener, and its connections.

pub(crate) mod client;
pub mod error;
mod http1;
pub(crate) mod pool;
pub(crate) mod responder;
pub(crate) mod schemes;
mod stream;
