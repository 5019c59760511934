//! Sets up etcd's v3 API. A node has one `Api`, which gives each thread a `Server`. A `Server` has
//! an `Endpoint` for each method, and the limits that the transports (gRPC and the JSON gateway)
//! apply.
//!
//! `Interrupts` ends long calls, such as watches, when the member cannot serve them. A member
//! *turns clients away* if its data directory is gone and the others can serve without it.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use config::Users;
use etcd_proto::{Code, Error};
use service::clients::Limit;
use service::node::context::Context;
use tokio_util::sync::CancellationToken;

use super::call::Node;
use super::endpoint::Endpoint;
use super::interrupts::Interrupts;
use super::method::Method;
use super::methods;
use super::transport::keepalive::Keepalive;
use crate::frontend::ClientState;

/// The v3 API of a node. Any thread may hold a clone.
#[derive(Clone)]
pub struct Api {
    state: ClientState,
    /// `None` on CASPaxos.
    interrupts: Option<Interrupts>,
    gateway_calls: Option<Limit>,
    stopping: CancellationToken,
}

impl Api {
    /// Starts the API. Must be called on the consensus loop, the event loop that runs the protocol.
    pub fn start(state: ClientState) -> Api {
        let stopping = CancellationToken::new();
        let start = |v3| Interrupts::start(v3, state.service.quorum.clone(), stopping.clone());
        let interrupts = state.service.v3().map(start);
        let gateway_calls = state.api().max_streams.map(|it| Limit::new(it as usize));
        Api { state, interrupts, gateway_calls, stopping }
    }

    /// Creates the `Server` for the calling thread. `users` is that thread's copy of the users.
    pub fn server(&self, users: Option<Rc<RefCell<Users>>>) -> Rc<Server> {
        // Each thread gets a child token, because connections poll it often and that takes a lock.
        let (mut endpoints, stopping) = (Vec::new(), self.stopping.child_token());
        let closing = Rc::new(RefCell::new(stopping.child_token()));
        if let Some((raft, interrupts)) =
            self.state.service.raft().cloned().zip(self.interrupts.as_ref())
        {
            if let Some(users) = &users {
                interrupts.follow_users(users.clone(), stopping.clone());
            }
            interrupts.close_while_away(closing.clone(), stopping);
            let node = Rc::new(Node { state: self.state.clone(), raft, users });
            let endpoint = |method| Endpoint::new(method, node.clone(), interrupts.clone());
            endpoints.extend(methods::all().into_iter().map(endpoint));
        }
        let write_bytes = self.state.service.v3().map_or(0, |v3| v3.request_limits().bytes);
        let max_message_bytes = write_bytes.max(mvcc::MAX_REQUEST_BYTES) + (512 << 10);
        let (max_streams, gateway_calls) =
            (self.state.api().max_streams, self.gateway_calls.clone());
        let keepalive = Keepalive::new(self.state.api());
        Rc::new(Server {
            context: self.state.context().clone(),
            endpoints,
            keepalive,
            max_streams,
            gateway_calls,
            max_message_bytes,
            closing,
        })
    }

    /// Ends all threads' streams, and sends GOAWAY on their connections. Unary calls may finish.
    pub fn stop(&self) {
        self.stopping.cancel();
    }
}

/// The v3 API on one thread.
pub struct Server {
    pub(super) context: Arc<Context>,
    /// The v3 methods that this thread serves. Empty on CASPaxos.
    endpoints: Vec<Rc<Endpoint>>,
    pub(super) keepalive: Option<Keepalive>,
    pub(super) max_streams: Option<u32>,
    /// The limit on concurrent gateway calls. As in etcd, they all share one `max_streams`.
    pub(super) gateway_calls: Option<Limit>,
    /// The largest request message: as in etcd, the limit on a write plus 512 KiB.
    pub(super) max_message_bytes: usize,
    /// Canceled while the node stops or turns clients away.
    pub(super) closing: Rc<RefCell<CancellationToken>>,
}

impl Server {
    /// Whether this node serves v3. On CASPaxos, every call gets an error that says v3 needs Raft.
    pub fn has_methods(&self) -> bool {
        !self.endpoints.is_empty()
    }

    /// Whether the node is stopping, or turns clients away.
    pub fn is_closing(&self) -> bool {
        self.closing.borrow().is_cancelled()
    }

    /// The endpoint with this gRPC or gateway path.
    pub(super) fn find(&self, path: &str) -> Result<&Rc<Endpoint>, Error> {
        if !self.has_methods() {
            let why = "the etcd v3 API needs a Raft cluster; this one runs CASPaxos, so use the v2 \
                       API at /v2/keys/";
            return Err(Error::new(Code::Unimplemented, why));
        }
        let matches = |it: &Method| it.path == path || it.gateway_paths.contains(&path);
        let found = self.endpoints.iter().find(|endpoint| matches(&endpoint.method));
        found.ok_or_else(|| methods::unimplemented(path))
    }
}
