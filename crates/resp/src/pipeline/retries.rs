//! Keeps trying the `EXPIRE` commands that have failed after their client had gone.
//!
//! A client that gets an error can send its command again. One that has timed out cannot know that
//! it should, and its lock or counter would stay forever. A retry takes effect only if the key still
//! has no TTL, so it is safe after an unknown outcome too.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kv::Refusal;

use super::Node;
use crate::{Effect, Reply, Request, Verdict};

const MAX_REQUESTS: usize = 1024;
/// They are tried for this many timeouts after the latest failure on the connection.
const TIMEOUTS: u32 = 10;
/// The pause after a failure is this part of a timeout.
const PAUSE_FRACTION: u32 = 10;

/// The commands that outlive a connection.
pub struct Retries {
    node: Arc<Node>,
    requests: VecDeque<Request>,
    until: Duration,
}

impl Retries {
    pub(super) fn new(node: Arc<Node>) -> Retries {
        Retries { node, requests: VecDeque::new(), until: Duration::ZERO }
    }

    /// Takes a command if it may yet succeed, and then makes its outcome unknown.
    pub(super) fn take_over(&mut self, mut expire: Request, refusal: &mut Refusal) {
        if !is_temporary(refusal) || self.requests.len() == MAX_REQUESTS {
            return;
        }
        self.until = self.node.clock.now() + self.node.clock.timeout_for(0) * TIMEOUTS;
        expire.decide_with(|effect| match effect {
            Effect::AddsTtl => Verdict::Run,
            _ => Verdict::Withdraw,
        });
        self.requests.push_back(expire);
        *refusal = Refusal::Unknown("the node will try again to give the key a TTL".into());
    }

    /// The request to commit now. `None` means that nothing is left to do.
    pub fn current(&self) -> Option<Request> {
        self.requests.front().filter(|_| self.node.clock.now() < self.until).cloned()
    }

    /// Whether the time ran out before all requests had succeeded.
    pub fn has_given_up(&self) -> bool {
        !self.requests.is_empty() && self.node.clock.now() >= self.until
    }

    /// Takes the result of that request, and returns how long to wait before the next.
    pub fn on_ended(&mut self, result: &Result<Reply, Refusal>) -> Duration {
        if result.as_ref().is_err_and(is_temporary) {
            return self.node.clock.timeout_for(0) / PAUSE_FRACTION;
        }
        self.requests.pop_front();
        Duration::ZERO
    }
}

fn is_temporary(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::Unknown(_) | Refusal::Failed(_) | Refusal::Overloaded)
}
