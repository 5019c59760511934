//! Calls between nodes: how one travels, and what its sender learns of it.
//!
//! 1. An actor gives its **call** to the [`Link`] to the call's **destination**, with a
//!    **call id** by which it will know the **reply**.
//! 2. The link sends what came in one turn of the event loop as one **batch**. While
//!    its window is full, the next one collects.
//! 3. [`PeerClient`] posts the batch to the peer listener of the other node. There,
//!    `http/peer.rs` decodes it and sends [`ServeAcceptor`] or [`ServeReplica`] to
//!    the actor that is meant. The HTTP answer has the replies, in the order of the
//!    calls. To an acceptor of its own node a link sends [`ServeAcceptor`] at once.
//! 4. The link gives its actor each reply with its call id.
//!
//! A call without a reply ends in one of two ways ([`RpcError`]), on which its
//! sender may depend:
//!
//! - `NotSent`: it certainly was not served. It waited too long for a batch, no connection was
//!   made, or it reached another node than it was meant for. It may be sent again.
//! - `MaybeDelivered`: it may have been served, or may be yet.
//!
//! A third one is silence: where the [connection matrix](crate::chaos) drops a call or
//! its reply, the link tells nobody, and who waits learns it by its own time-out.

mod acceptor;
mod batch;
pub(crate) mod call_error;
mod client;
mod discovery;
mod http1;
mod inquiries;
mod large_values;
mod latency;
mod link;
mod pool;
mod replica;
mod resending;
mod responder;
mod schemes;
mod session;
mod stall;
mod timeouts;
mod traffic;
mod window;

pub use acceptor::{
    AcceptorDestination, AcceptorLink, AcceptorRoute, CallId, Replies, ServeAcceptor,
};
pub(crate) use batch::MAX_OVERSIZED_BYTES;
pub use batch::{
    BATCH_BYTES, BATCH_CONTENT_TYPE, BATCH_PATH, Batch, BatchCalls, BatchReplies,
    FORMER_WIRE_VERSION, Held, MAX_BATCH_CALLS, MAX_REPLY_BYTES, MAX_REQUEST_BYTES, WIRE_HEADER,
    WIRE_VERSION, WireError, decode, decode_batch, encode, encode_in, encode_replies,
};
pub use client::PeerClient;
#[doc(hidden)]
pub use discovery::{FOUNDING_PATH, Inquirer, MEMBERS_PATH, discover};
pub(crate) use inquiries::{
    COUNTDOWNS_PATH, CountdownPage, InquiryClient, MEMORY_PATH, REACH_PATH, ROOM_PATH,
};
pub(crate) use large_values::LargeValueLink;
pub use link::{Link, LinkLoad};
pub use replica::{OtherReplicas, ReplicaLinks, ServeReplica};
pub use requests::RepeatedWarning;
pub(crate) use responder::{CHECK_DEPLOYMENTS, TOO_SLOW, WRONG_NODE_HEADER};
#[doc(hidden)]
pub use schemes::prefer_tls;
pub(crate) use session::{Arrival, SESSION_HEADER, Sessions, Ticket};
pub(crate) use timeouts::raised;
#[doc(hidden)]
pub use timeouts::wait_at_least;
pub(crate) use traffic::TRAFFIC;

// Replicas define it, since they know nothing of this module.
pub use crate::raft::RpcError;
