//! gRPC over HTTP/2: connections, the framing of messages, and their limits.

pub(crate) mod authority;
mod concurrency;
pub(crate) mod deadline;
mod gzip;
pub(crate) mod http2;
pub(crate) mod keepalive;
pub(crate) mod requests;
mod responses;
pub(crate) mod slow_readers;
mod socket;
