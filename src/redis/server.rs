//! The state that Redis connections share, per node and per thread.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use config::{RedisOrder, Users};
use os::Throttle;
use redis_commands::Session;
use redis_commands::pipeline::Node;
use service::Service;
use service::redis::RedisQueues;

use super::discovery::{Discovery, Identity};
use super::metrics::CommandMetrics;
use super::peers::Peers;
use super::scan::Scans;
use crate::frontend::{ClientState, Metrics};
use crate::operations::AcceptorAdmin;

pub(crate) struct Api {
    pub(super) service: Service,
    pub(super) queues: Arc<RedisQueues>,
    pub(super) discovery: Discovery,
    pub(super) scans: Scans,
    pub(super) metrics: Metrics,
    /// The number of connections since the node started.
    pub(super) sessions: AtomicU64,
    pub(super) node: Arc<Node>,
    pub(super) warnings: Throttle,
    pub(super) script_warnings: Throttle,
    acceptors: Option<AcceptorAdmin>,
}

impl Api {
    /// Starts monitoring the other nodes on the caller's event loop.
    pub fn start(state: &ClientState, identity: Identity, order: RedisOrder) -> Arc<Api> {
        let queues = RedisQueues::new(state.service.registers(), Arc::default());
        let peers = Peers::start(state);
        Arc::new(Api {
            service: state.service.clone(),
            discovery: Discovery::new(identity, peers, state.service.clone()),
            scans: Scans::new(state.service.clone()),
            metrics: state.metrics.clone(),
            sessions: AtomicU64::new(0),
            node: queues.pipelines(order == RedisOrder::Key),
            queues,
            warnings: Throttle::default(),
            script_warnings: Throttle::default(),
            acceptors: state.acceptors().cloned(),
        })
    }

    /// Sends clients to other nodes. Commands in flight still get their replies.
    pub fn stop(&self) {
        self.service.quorum.stop();
    }

    /// The minimum number of acceptors that hold an acknowledged write.
    pub(super) fn write_quorum(&self) -> usize {
        let Some(acceptors) = &self.acceptors else { return 0 };
        let configuration = acceptors.configuration();
        configuration.held.iter().map(|it| it.size).fold(configuration.accept.size, usize::min)
    }

    pub(super) fn new_session(&self, id: u64) -> Session {
        self.sessions.fetch_add(1, Ordering::Relaxed);
        let mut session = Session::new(id, self.queues.scripts());
        session.set_script_clock(self.queues.registers.admitter.context.environment.thread_clock());
        session
    }
}

/// The API on one connection thread.
pub(crate) struct Server {
    pub(super) api: Arc<Api>,
    /// `None` if the node has no users file.
    pub(super) users: Option<Rc<RefCell<Users>>>,
    pub(super) metrics: CommandMetrics,
}

impl Server {
    pub fn new(api: Arc<Api>, users: Option<Rc<RefCell<Users>>>) -> Rc<Server> {
        Rc::new(Server { metrics: CommandMetrics::new(api.metrics.clone()), api, users })
    }
}
