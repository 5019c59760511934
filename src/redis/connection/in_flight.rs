//! A connection's state for the commands that have no reply yet.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::task::Poll;

use futures::FutureExt;
use redis_commands::Protocol;
use service::redis::Delivery;
use tokio::sync::oneshot;

use crate::redis::accounting::Subject;

/// The data needed to record and encode a command's reply.
pub(super) struct Tag {
    /// The command's name and key, for the metrics and logs. `None` if nothing is left to record.
    pub subject: Option<Subject>,
    /// The RESP version for the reply. `HELLO` may change it in the middle of a pipeline.
    pub protocol: Protocol,
}

type Pending = (u64, oneshot::Receiver<Delivery>);

/// The concurrent requests whose results have not reached the pipeline yet, with their numbers.
#[derive(Default)]
pub(super) struct InFlight {
    /// The started groups. Only the result of the oldest is of use.
    groups: VecDeque<Pending>,
    /// The few requests that are tried ahead of their turn.
    attempts: Vec<Pending>,
}

impl InFlight {
    pub fn push(&mut self, number: u64, receiver: oneshot::Receiver<Delivery>) {
        self.groups.push_back((number, receiver));
    }

    pub fn push_attempt(&mut self, number: u64, receiver: oneshot::Receiver<Delivery>) {
        self.attempts.push((number, receiver));
    }

    /// Waits for the result of the oldest group or of any attempt, or forever if there is no
    /// request. Cancel-safe.
    pub async fn next(&mut self) -> (u64, Delivery) {
        poll_fn(|context| {
            let mut poll = |(number, receiver): &mut Pending| match receiver.poll_unpin(context) {
                Poll::Ready(result) => {
                    Some((*number, result.unwrap_or_else(|_| Delivery::stopped())))
                }
                Poll::Pending => None,
            };
            if let Some(next) = self.groups.front_mut().and_then(&mut poll) {
                self.groups.pop_front();
                return Poll::Ready(next);
            }
            let Some(next) = self.attempts.iter_mut().find_map(poll) else { return Poll::Pending };
            self.attempts.retain(|(number, _)| *number != next.0);
            Poll::Ready(next)
        })
        .await
    }

    /// Forgets the groups numbered below `awaited`, or all groups if it is `None`.
    pub fn skip_to(&mut self, awaited: Option<u64>) {
        let is_obsolete = |(number, _): &(u64, _)| awaited.is_none_or(|first| *number < first);
        self.groups.drain(..self.groups.partition_point(is_obsolete));
    }
}
