//! Bounds the calls that one connection runs at a time. The others wait in their order of arrival.
//!
//! A client may open as many streams as the server advertises, so a burst of that size must not
//! fail. The member's request timeout starts only when a call has its turn.

use std::time::Duration;

use etcd_proto::Error;
use service::clients;
use service::limits::admission::MAX_COMMANDS;
use service::node::context::Context;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

use super::deadline::Deadline;
use crate::grpc::method::Shape;

/// The per-connection limit on concurrent calls that may never end, such as watches.
pub const MAX_LONG_CALLS: u32 = 10_000;

/// One connection's limits on concurrent calls. A *turn* is the permit to run one.
pub struct CallLimits {
    /// Limits unary calls to the number that the member admits, so that a burst cannot overload it.
    unary: Semaphore,
    long: Semaphore,
}

impl Default for CallLimits {
    fn default() -> Self {
        CallLimits {
            unary: Semaphore::new(MAX_COMMANDS),
            long: Semaphore::new(MAX_LONG_CALLS as usize),
        }
    }
}

impl CallLimits {
    /// Waits for a turn. The call counts as running until the returned permit is dropped.
    pub async fn take(
        &self,
        context: &Context,
        shape: Shape,
        deadline: Deadline,
    ) -> Result<SemaphorePermit<'_>, Error> {
        let turns = if shape == Shape::Unary { &self.unary } else { &self.long };
        match turns.try_acquire() {
            Ok(turn) => Ok(turn),
            // Boxed to keep the futures of ordinary requests small.
            Err(_) => Box::pin(deadline.limit(wait(turns, shape, context.timeout()))).await,
        }
    }
}

/// Waits for a permit. Only long calls time out, because the calls ahead of them may never end.
async fn wait(
    turns: &Semaphore,
    shape: Shape,
    limit: Duration,
) -> Result<SemaphorePermit<'_>, Error> {
    let turn = async { turns.acquire().await.expect("it is never closed") };
    if shape == Shape::Unary {
        return Ok(turn.await);
    }
    timeout(limit, turn).await.map_err(|_| {
        clients::note_rejection("streams of a connection");
        Error::TooManyRequests
    })
}
