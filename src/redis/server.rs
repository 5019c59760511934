//! What the connections of a node, and of one thread, share.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use resp::Session;

use super::discovery::Identity;
use super::metrics::CommandMetrics;
use super::quorum::Quorum;
use crate::actors::RedisQueues;
use crate::config::Users;
use crate::http::{ClientState, Metrics};

/// A node's Redis API.
pub(crate) struct Api {
    pub(super) queues: Arc<RedisQueues>,
    pub(super) quorum: Arc<Quorum>,
    pub(super) identity: Identity,
    pub(super) metrics: Metrics,
    next_id: AtomicU64,
}

impl Api {
    /// Starts monitoring the quorum on the caller's event loop.
    pub fn start(state: &ClientState, identity: Identity) -> Arc<Api> {
        let (quorum, service) = (Arc::new(Quorum::new()), state.service.clone());
        actix::spawn(quorum.clone().monitor(async move || service.probe_registers().await));
        Arc::new(Api {
            queues: RedisQueues::new(state.service.clone()),
            quorum,
            identity,
            metrics: state.metrics.clone(),
            next_id: AtomicU64::new(1),
        })
    }

    /// Sends clients to other nodes. Commands in flight still get their replies.
    pub fn stop(&self) {
        self.quorum.stop();
    }

    pub(super) fn new_session(&self) -> Session {
        Session::new(self.next_id.fetch_add(1, Ordering::Relaxed), self.queues.scripts())
    }
}

/// The API on one connection thread.
pub(crate) struct Server {
    pub(super) api: Arc<Api>,
    /// `None` if everybody may do everything.
    pub(super) users: Option<Rc<RefCell<Users>>>,
    pub(super) metrics: CommandMetrics,
}

impl Server {
    pub fn new(api: Arc<Api>, users: Option<Rc<RefCell<Users>>>) -> Rc<Server> {
        Rc::new(Server { metrics: CommandMetrics::new(api.metrics.clone()), api, users })
    }
}
