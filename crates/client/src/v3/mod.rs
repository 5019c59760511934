//! A gRPC client for the etcd v3 API, as served by gryadka or etcd.
//!
//! A [`Client`] is one HTTP/2 connection to one node. It never reconnects or retries, because only
//! the caller knows whether repeating a request is safe. Read `calls.rs` first.

mod calls;
mod counted;
mod methods;
mod transport;

pub use calls::{Client, Duplex};
pub use methods::{Bidirectional, Unary, prefix_range};
pub use tonic::{Code, Status};
