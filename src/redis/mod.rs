//! The connections of the Redis listener. [`redis_commands`] knows the protocol and the commands,
//! and the per-key queues in [`actors`](crate::actors) commit them; this layer moves the bytes,
//! checks users, and tells clients which node to use. Read `connection` first.
//!
//! | file | what it has |
//! |---|---|
//! | `server` | `Api` and `Server`: the state that connections share, per node and per thread |
//! | `connection` | reads a connection's commands in order, and decides when it ends |
//! | `connection::commands` | runs the commands that concern the connection or the node |
//! | `connection::pipelining` | commits the commands on keys, and writes their replies in order |
//! | `connection::in_flight` | the commands that have no reply yet |
//! | `connection::read_ahead` | bounds the memory of commands that are read ahead of their turn |
//! | `connection::interruptions` | the events that end a connection's wait for input |
//! | `errors` | the error replies |
//! | `socket` | buffers requests and replies within the memory budget |
//! | `login` | authentication, and the keys that a client may use |
//! | `discovery`, `peers` | Sentinel's replies and announcements, and the nodes that they name |
//! | `info`, `scan` | the replies to `INFO`, `SCAN` and `DBSIZE` |
//! | `accounting`, `inspection` | record commands for clients and logs, and serve `CLIENT` and `SLOWLOG` |
//! | `metrics` | command latency and outcomes |
//!
//! Clients resend what a closed connection left unanswered. So the node closes a connection only
//! after replying to every command that it has run, unless the client has stopped reading or is no
//! longer trusted.

mod accounting;
mod connection;
mod discovery;
mod errors;
mod info;
mod inspection;
mod login;
mod metrics;
mod peers;
mod scan;
mod server;
mod socket;

pub(crate) use connection::serve;
pub(crate) use discovery::Identity;
pub(crate) use server::{Api, Server};
