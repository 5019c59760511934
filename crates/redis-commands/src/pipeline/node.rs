//! A pipeline's inputs from its node: the time, the load, and the results of requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use kv::RequestError;

use crate::Reply;
use crate::execution::origin::Origins;

/// The clock by which a pipeline detects late writes. Threads that evaluate requests call it too.
pub trait Clock: Send + Sync {
    /// The time since any fixed moment. It also passes while the process is paused.
    fn now(&self) -> Duration;

    /// The latest pause of the whole process, as of `now`.
    fn latest_pause(&self, now: Duration) -> Option<Pause>;

    /// How long a request of this size may take.
    fn timeout_for(&self, bytes: usize) -> Duration;
}

/// A time during which the process did not run.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    /// When the pause ended.
    pub resumed_at: Duration,
    /// The time by which the operating system has delivered all input sent during the pause.
    pub settled_at: Duration,
}

/// The state shared by all connections of a node.
pub struct Node {
    pub(super) clock: Box<dyn Clock>,
    /// Whether a connection's commands on different keys commit concurrently.
    pub(super) is_key_order: bool,
    /// The load of all requests in flight, in units of one small command (see `window.rs`).
    pub(super) weight: AtomicUsize,
    /// At or above this total load, each connection may have only a minimal amount in flight.
    pub(super) max_weight: usize,
    /// How many connections there have been, which also provides the next connection's ID.
    pub(super) connections: AtomicU64,
    pub(super) origins: Arc<Origins>,
}

impl Node {
    /// Creates a node that admits `max_commands` small commands concurrently.
    pub fn new(clock: impl Clock + 'static, is_key_order: bool, max_commands: usize) -> Arc<Node> {
        let clock = Box::new(clock);
        Arc::new(Node {
            clock,
            is_key_order,
            weight: 0.into(),
            max_weight: max_commands,
            connections: 0.into(),
            origins: Arc::default(),
        })
    }
}

/// The outcome of a request.
pub struct Ended {
    /// The reply or the error. `None` if the request ran, but there was no memory for its reply.
    pub result: Option<Result<Reply, RequestError>>,
    /// The size of the value that the request found.
    pub value_bytes: usize,
}

impl From<Result<Reply, RequestError>> for Ended {
    fn from(result: Result<Reply, RequestError>) -> Ended {
        Ended { result: Some(result), value_bytes: 0 }
    }
}
