//! The connections of the Redis listener. [`resp`] knows the protocol and the commands, and the
//! per-key queues in [`actors`](crate::actors) commit them; this layer moves the bytes, checks
//! users, and tells clients which node to use.
//!
//! | file | what it has |
//! |---|---|
//! | `server` | what the connections of a node, and of one thread, share |
//! | `connection` | reads a connection's commands in order, and decides when it ends |
//! | `connection::commands` | runs the commands that concern the connection or the node |
//! | `connection::requests` | runs the commands on keys, unless they were abandoned |
//! | `connection::pipeline` | the commands without a reply yet: their groups, order and bounds |
//! | `connection::backlog` | notices that commands wait long for their turn |
//! | `errors` | the replies for what fails |
//! | `socket` | buffers requests and replies within the memory budget |
//! | `login` | who the client is, and which keys it may use |
//! | `discovery`, `peers` | Sentinel's replies and announcements, and the other nodes that they name |
//! | `info`, `scan` | the replies to `INFO`, `SCAN` and `DBSIZE` |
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
