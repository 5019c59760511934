//! The messages with which the garbage collector has a proposer remove deleted keys' tombstones.

use std::time::Duration;

use actix::{Context, Handler, Message};
use caspaxos::{Collected, TombstoneFloor};
use kv::Key;
use tokio::sync::oneshot;

use super::{Operator, Proposer};

/// Raises the *watermark*, the lowest ballot that acceptors serve, to at least `floor`. Once a
/// watermark has stood for `retain`, tombstones below it may go. A failure drops `answer`.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RaiseWatermark {
    pub floor: TombstoneFloor,
    pub retain: Duration,
    pub timeout: Duration,
    pub answer: oneshot::Sender<Raised>,
}

/// The response to `RaiseWatermark`, sent once all acceptors have raised the watermark.
pub struct Raised {
    /// The highest ballot counter and index of the tombstones that may be removed now, if any.
    pub due: Option<TombstoneFloor>,
}

/// Removes the tombstones of these keys, if they are old enough to be removed safely.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Sweep {
    pub keys: Vec<Key>,
    pub timeout: Duration,
    pub answer: oneshot::Sender<Collected>,
}

impl Handler<RaiseWatermark> for Proposer {
    type Result = ();

    fn handle(&mut self, message: RaiseWatermark, ctx: &mut Context<Self>) {
        let RaiseWatermark { floor, retain, timeout, answer } = message;
        let id = self.next_serial();
        self.operators.insert(id, Operator::Watermark(answer));
        self.core.raise_watermark(self.now(), id, floor, retain, timeout, &mut self.effects);
        self.handle_events([], ctx);
    }
}

impl Handler<Sweep> for Proposer {
    type Result = ();

    fn handle(&mut self, Sweep { keys, timeout, answer }: Sweep, ctx: &mut Context<Self>) {
        let id = self.next_serial();
        self.operators.insert(id, Operator::OfCollection(answer));
        self.core.sweep(self.now(), id, keys, timeout, &mut self.effects);
        self.handle_events([], ctx);
    }
}
