//! The etcd v3 API: gRPC and its JSON gateway, on the threads that serve the client listener.
//! Read `methods.rs` first, then `endpoint.rs`.
//!
//! ```text
//!  http2 (protobuf) ─┐
//!                    ├─▶ server ─▶ endpoint ─▶ methods ─▶ services ─▶ service::V3
//!  gateway (JSON) ───┘
//! ```
//!
//! | file | job |
//! |---|---|
//! | `transport`, `gateway` | gRPC over HTTP/2, and JSON over HTTP/1 |
//! | `server` | sets up each thread's endpoints, and finds a call's |
//! | `endpoint` | admits a call, runs its handler and encodes the result |
//! | `methods`, `method` | the table of methods, and the shape of a row |
//! | `services` | the handlers, which know nothing of transports |
//! | `call`, `identity` | a handler's context: the node, the caller and its permissions |
//! | `interrupts` | ends streams on shutdown, leader loss or revoked access |
//! | `codec`, `range` | the encoding of messages |
//! | `metrics` | counts calls by method and outcome |
//! | `error` | maps errors shared with the HTTP APIs to gRPC codes |

mod call;
mod codec;
mod endpoint;
mod error;
pub(crate) mod gateway;
mod identity;
mod interrupts;
mod method;
mod methods;
mod metrics;
mod range;
mod server;
mod services;
mod subjects;
pub(crate) mod transport;

pub(crate) use identity::{is_within, ranges_within};
pub(crate) use server::{Api, Server};
pub(crate) use transport::authority::authority_of;
