//! A connection's state for the commands that have no reply yet.

use std::collections::VecDeque;
use std::future::pending;

use requests::redis::Delivery;
use resp::Protocol;
use tokio::sync::oneshot;

use crate::redis::accounting::Subject;

/// The data needed to record and encode a command's reply.
pub(super) struct Tag {
    /// The command's name and key, for the metrics and logs. `None` if nothing is left to record.
    pub subject: Option<Subject>,
    /// The RESP version for the reply. `HELLO` may change it in the middle of a pipeline.
    pub protocol: Protocol,
}

/// The concurrent requests whose results have not reached the pipeline yet, with their numbers.
#[derive(Default)]
pub(super) struct InFlight(VecDeque<(u64, oneshot::Receiver<Delivery>)>);

impl InFlight {
    pub fn push(&mut self, number: u64, receiver: oneshot::Receiver<Delivery>) {
        self.0.push_back((number, receiver));
    }

    /// Waits for the oldest request's result, or forever if there is no request. Cancel-safe.
    pub async fn next(&mut self) -> (u64, Delivery) {
        let Some((number, receiver)) = self.0.front_mut() else { return pending().await };
        let next = (*number, receiver.await.unwrap_or_else(|_| Delivery::stopped()));
        self.0.pop_front();
        next
    }

    /// Forgets the requests numbered below `awaited`, or all requests if it is `None`.
    pub fn skip_to(&mut self, awaited: Option<u64>) {
        let is_obsolete = |(number, _): &(u64, _)| awaited.is_none_or(|first| *number < first);
        self.0.drain(..self.0.partition_point(is_obsolete));
    }
}
