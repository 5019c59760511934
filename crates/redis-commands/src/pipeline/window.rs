//! Flow control: bounds the work that a connection has in flight.
//!
//! Work is measured as *weight*: 1 per command, plus 1 per 4 KiB that it sends or may return. A
//! *group* is a run of commands on one key. Most commands, such as `EXPIRE`, also transfer the
//! stored value, whose size is estimated from recent values. Until there is an estimate, only a few
//! such commands start, and their number then doubles with each round trip, as in TCP's slow start.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use super::node::{Ended, Node};
use crate::{Reply, Request};

const BYTES_PER_WEIGHT: usize = 4 << 10;
/// The most work that one connection may have in flight, in units of one small command.
const MAX_WEIGHT: usize = 1024;
/// The most work that a connection may have in flight while the whole node is at its load limit.
const MIN_WEIGHT: usize = 16;
/// A command that may return a value counts as at least this many small commands.
const READ_WEIGHT: usize = 4;
/// The initial limit on "movers": groups in flight that transfer a stored value of unknown size.
const FIRST_MOVERS: usize = 16;
/// After this long without commands, slow start begins again, because value sizes may differ.
const IDLE_TIME: Duration = Duration::from_secs(1);

/// The load that a group adds to its connection's window, in units of one small command.
#[derive(Clone, Copy, Default)]
pub(super) struct Weight {
    own: usize,
    moves_value: bool,
    /// The amount that was added to the node's total load when the group started.
    on_node: usize,
}

impl Weight {
    pub fn add_request(&mut self, request: &Request, is_first: bool) {
        let least = if request.may_return_value() { READ_WEIGHT } else { 1 };
        self.own += least + request.size_bytes() / BYTES_PER_WEIGHT;
        self.moves_value |= is_first && request.moves_stored_value();
    }

    pub fn add_reply(&mut self, reply: &Reply) {
        self.own += 1 + reply.size_bytes() / BYTES_PER_WEIGHT;
    }

    pub fn is_full(self) -> bool {
        self.own >= MAX_WEIGHT
    }
}

/// The groups of one connection that have started and have no reply yet.
pub(super) struct Window {
    node: Arc<Node>,
    own: usize,
    on_node: usize,
    /// How many groups in flight transfer a stored value. `max_movers` is the limit on that number.
    movers: usize,
    max_movers: usize,
    /// The estimated size of a stored value. It rises immediately and falls gradually.
    value_bytes: usize,
    ended_at: Duration,
}

impl Window {
    pub fn new(node: Arc<Node>) -> Window {
        Window {
            node,
            own: 0,
            on_node: 0,
            movers: 0,
            max_movers: FIRST_MOVERS,
            value_bytes: 0,
            ended_at: Duration::ZERO,
        }
    }

    /// Whether a group may start alongside the groups in flight.
    pub fn takes(&self, weight: Weight) -> bool {
        let movers = self.movers + usize::from(weight.moves_value);
        let total = self.own + weight.own + movers * (self.value_bytes / BYTES_PER_WEIGHT);
        let is_node_busy = || self.node.weight.load(Relaxed) >= self.node.max_weight;
        movers <= self.max_movers && (total <= MIN_WEIGHT || total <= MAX_WEIGHT && !is_node_busy())
    }

    pub(crate) fn on_started(&mut self, weight: &mut Weight, now: Duration) {
        if self.own == 0 && now.saturating_sub(self.ended_at) >= IDLE_TIME {
            self.max_movers = FIRST_MOVERS;
        }
        let movers = usize::from(weight.moves_value);
        weight.on_node = weight.own + movers * (self.value_bytes / BYTES_PER_WEIGHT);
        self.own += weight.own;
        self.movers += movers;
        // Skip the node's total if keys commit one at a time: updates contend, and it then counts
        // only the attempts of `queue.rs`.
        if self.node.is_key_order {
            self.on_node += weight.on_node;
            self.node.weight.fetch_add(weight.on_node, Relaxed);
        }
    }

    pub fn on_ended(&mut self, weight: Weight, ended: &Ended, now: Duration) {
        if weight.moves_value {
            if let Some(Ok(_)) | None = ended.result {
                self.learn(ended);
            }
            self.movers -= 1;
        }
        self.own -= weight.own;
        self.ended_at = now;
        if self.node.is_key_order {
            self.on_node -= weight.on_node;
            self.node.weight.fetch_sub(weight.on_node, Relaxed);
        }
    }

    fn learn(&mut self, ended: &Ended) {
        let reply = ended.result.as_ref().and_then(|result| result.as_ref().ok());
        let bytes = ended.value_bytes.max(reply.map_or(0, Reply::size_bytes));
        self.value_bytes = bytes.max(self.value_bytes - self.value_bytes / 8);
        // Raise the limit only if over half of it is in use, since an unused limit is untested.
        if 2 * self.movers > self.max_movers {
            self.max_movers += 1;
        }
    }
}

impl Drop for Window {
    fn drop(&mut self) {
        self.node.weight.fetch_sub(self.on_node, Relaxed);
    }
}
