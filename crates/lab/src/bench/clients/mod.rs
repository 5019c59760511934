//! The load generators. Most are cheap ones, so that on a small machine a benchmark measures the
//! servers and not the client. `closed_loop` drives complete client libraries.

mod arrivals;
pub mod closed_loop;
pub mod http2;
pub mod pipeline;
pub mod redis;
pub mod requests;
pub mod wrk;
