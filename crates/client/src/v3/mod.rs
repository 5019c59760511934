//! A gRPC client for the etcd v3 API, as served by gryadka or etcd.
//!
//! A [`Client`] is one HTTP/2 connection to one node. It never reconnects or retries, because only
//! the caller knows whether repeating a request is safe. Read `calls.rs` first.

mod bulk;
mod calls;
mod codec;
mod counted;
mod methods;
mod pager;
mod transport;

#[doc(hidden)]
pub use bulk::{CONCURRENT_READS, read_page, read_sized_page, read_snapshot};
#[doc(hidden)]
pub use calls::etcd_error;
pub use calls::{Client, Duplex};
pub use methods::{Bidirectional, Unary, prefix_range};
#[doc(hidden)]
pub use pager::{PAGE_BYTES, Pager, pair_bytes};
pub use tonic::{Code, Status};
