//! The collector's messages to a proposer.

use std::time::Duration;

use actix::{Context, Handler, Message};
use tokio::sync::oneshot;

use super::{Operator, Proposer};
use crate::caspaxos::{Collected, TombstoneFloor};
use crate::kv::Key;

/// Raises a watermark. If that fails, `answer` is dropped.
#[derive(Message)]
#[rtype(result = "()")]
pub struct RaiseWatermark {
    pub floor: TombstoneFloor,
    pub retain: Duration,
    pub timeout: Duration,
    pub answer: oneshot::Sender<Raised>,
}

/// All acceptors have raised a watermark.
pub struct Raised {
    /// Covers the tombstones that may be removed now, if any.
    pub due: Option<TombstoneFloor>,
}

/// Removes those tombstones of these keys that are due for removal.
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
