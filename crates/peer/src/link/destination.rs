//! `Destination`, the part of a link that differs between acceptors and replicas.

use std::time::Duration;

use raft::RpcError;

/// A call's ID, and its reply or error.
pub type CallResult<CallId, Reply> = (CallId, Result<Reply, RpcError>);

/// The other end of a link: its message types, its transport, and the delivery of results.
pub trait Destination: 'static {
    /// The ID by which the caller matches a reply to its call.
    type CallId: 'static;
    /// A request.
    type Call: 'static;
    /// The response to a call.
    type Reply: 'static;

    /// Whether requests with large values get later deadlines if this destination is slow or far.
    const EXTENDS_DEADLINES: bool = false;

    /// The base URL of the destination's peer listener, or `None` if it is on this node.
    fn url(&self) -> Option<&str>;

    /// Whether the calls come from clients, so that waiting briefly for more is worthwhile.
    fn gathers(&self) -> bool;

    /// Whether batches wait for the destination's fsync, which later batches could share.
    fn awaits_syncs(&self) -> bool {
        false
    }

    /// Whether to avoid new connections, because their handshakes would worsen an overload.
    fn spares_handshakes(&self) -> bool {
        false
    }

    /// An upper bound on the call's size in a batch, in bytes.
    fn size_bytes(call: &Self::Call) -> usize;

    /// The batch timeout that a call needs after it has `waited` in the queue. `None` if the call
    /// has waited too long to be sent.
    fn timeout(&self, call_id: &Self::CallId, waited: Duration) -> Option<Duration>;

    /// Sends a batch of calls whose total size is `bytes`, and waits for the replies. They are in
    /// the order of the calls, and the last ones may be missing.
    fn exchange(
        &self,
        calls: Vec<Self::Call>,
        bytes: usize,
        timeout: Duration,
    ) -> impl Future<Output = Result<Vec<Self::Reply>, RpcError>>;

    /// Delivers the results to the callers.
    fn end(&self, ended: Vec<CallResult<Self::CallId, Self::Reply>>);

    /// Discards a call that fault injection has dropped, or whose reply it has dropped. The caller
    /// is not notified, and waits for its own timeout.
    fn forget(&self, call_id: Self::CallId);
}
