//! Notifies a node's proposers of the calls that other nodes make to its acceptor, so that they
//! learn early when a rival's ballot has preempted theirs.

use super::shards::shard_of;
use actix::{Addr, Context, Handler, Message};
use caspaxos::{Ballot, Call, RegisterRequest, Request};
use kv::Key;

use super::Proposer;

/// The prepares and accepts that other nodes have sent to this node's acceptor, for one shard.
#[derive(Message)]
#[rtype(result = "()")]
struct RivalCalls(Vec<RivalCall>);

struct RivalCall {
    key: Key,
    promise: Ballot,
    /// The size of the value, if the call is an accept.
    value_bytes: Option<usize>,
}

impl RivalCall {
    fn of(call: &Call) -> Option<RivalCall> {
        let (key, promise) = call.request.promise()?;
        let value_bytes = match &call.request {
            Request::Register(_, RegisterRequest::Accept { value, .. }) => Some(value.size_bytes()),
            _ => None,
        };
        Some(RivalCall { key: key.clone(), promise, value_bytes })
    }
}

/// Passes each prepare and accept to the shard that has its key.
pub(crate) fn overhear(calls: &[Call], shards: &[Addr<Proposer>]) {
    let mut parts = Vec::from_iter(shards.iter().map(|_| Vec::with_capacity(calls.len())));
    for call in calls.iter().filter_map(RivalCall::of) {
        parts[shard_of(&call.key, shards.len())].push(call);
    }
    for (shard, part) in shards.iter().zip(parts).filter(|(_, part)| !part.is_empty()) {
        shard.do_send(RivalCalls(part));
    }
}

impl Handler<RivalCalls> for Proposer {
    type Result = ();

    fn handle(&mut self, RivalCalls(calls): RivalCalls, ctx: &mut Context<Self>) {
        let now = self.now();
        self.withdraw_abandoned(now);
        for RivalCall { key, promise, value_bytes } in calls {
            self.core.overhear(now, key, promise, value_bytes, &mut self.effects);
        }
        self.handle_events([], ctx);
    }
}
