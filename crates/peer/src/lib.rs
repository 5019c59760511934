//! Batched calls between nodes, for both Raft and CASPaxos. Read `link/mod.rs` first, then
//! `client.rs` for the transport and `batch/mod.rs` for the wire format. A call takes this path:
//!
//! 1. An actor passes a *call* (one request), and an ID for its reply, to the [`Link`] for the
//!    call's destination.
//! 2. The link sends the calls of one event loop turn as one *batch*. It limits the batches in
//!    flight (its *window*); at that limit, further calls collect for the next batch.
//! 3. [`PeerClient`] posts the batch to the other node's peer listener. There, `src/http/peer/mod.rs`
//!    decodes it and sends [`ServeAcceptor`] or [`ServeReplica`] to the addressed actor. The HTTP
//!    response has the replies in call order. A local acceptor gets [`ServeAcceptor`] directly.
//! 4. The link passes each reply, with its call's ID, back to the calling actor.
//!
//! A call that gets no reply fails with an [`RpcError`], which says whether it may have run:
//!
//! - `NotSent`: the call was certainly not served, and may be sent again. It waited too long in the
//!   queue, no connection could be made, or it reached the wrong node.
//! - `MaybeDelivered`: the call may have been served, or may still be.
//!
//! If [fault injection](net::chaos) drops a call or its reply, the link reports nothing, and the
//! caller finds out through its own timeout.

mod acceptor;
mod batch;
mod discovery;
mod former_errors;
mod inquiries;
mod link;
mod metrics;
mod replica;
mod session;
mod timeouts;
pub mod transport;

pub use acceptor::large_values::LargeValueLink;
pub use acceptor::{
    AcceptorDestination, AcceptorLink, AcceptorRoute, CallId, Replies, ServeAcceptor,
};
pub use batch::{
    BATCH_BYTES, BATCH_CONTENT_TYPE, BATCH_PATH, Batch, BatchCalls, BatchReplies, BatchReservation,
    MAX_BATCH_CALLS, MAX_OVERSIZED_BYTES, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, WIRE_HEADER,
    WIRE_VERSION, WireError, decode, decode_batch, encode, encode_in, encode_replies,
};
pub use discovery::{DiscoveryClient, FOUNDING_PATH, MEMBERS_PATH, discover};
pub use former_errors::{TYPED_ERRORS_HEADER, erase_error_kinds};
pub use inquiries::{
    COUNTDOWNS_PATH, ClientListener, CountdownPage, INTRODUCTION_PATH, InquiryClient, REACH_PATH,
    ROOM_PATH, TIMINGS_PATH,
};
pub use link::{Link, LinkLoad};
pub use metrics::TRAFFIC;
// The Raft crate defines this error, because it must not depend on this module.
pub use raft::RpcError;
pub use replica::{OtherReplicas, ReplicaLinks, ServeReplica};
pub use session::{Arrival, SESSION_HEADER, Sessions, Ticket};
pub use timeouts::raised;
pub use transport::client::PeerClient;
pub use transport::responder::{TOO_SLOW, WRONG_NODE_HEADER};
pub use transport::schemes::peer_url;
