//! The CASPaxos acceptor actor. It serves proposers' *calls* (such as prepare and accept) from its
//! store, and responds once they are durable. The store applies the protocol's rules; this actor
//! only batches the calls.
//!
//! It has its own thread, because it blocks on a disk or on Redis. This results in group commit:
//! while one group is written and synced, the next one collects in the mailbox.

use std::io;

use acceptor_store::{AcceptorStore, StoreError};
use actix::fut::{self, ActorFutureExt};
use actix::{Actor, Addr, Arbiter, AsyncContext, Context, Handler};
use caspaxos::{AcceptorId, Reply};
use peer::ServeAcceptor;
use service::RepeatedWarning;

use crate::actors::corruption::CorruptionHandler;

/// An acceptor that is embedded in this node, or stored in a Redis server that this node drives.
pub struct Acceptor {
    name: String,
    store: Box<dyn AcceptorStore>,
    /// The messages that arrived since the last group was written.
    group: Vec<ServeAcceptor>,
    group_calls: usize,
    /// Rate-limits the warning that the store is unreachable.
    unreachable: RepeatedWarning,
    /// Rate-limits the warning that the store rejects calls.
    refused: RepeatedWarning,
    corruption: CorruptionHandler,
}

impl Acceptor {
    /// The mailbox capacity. Further messages are rejected.
    const MAX_MESSAGES: usize = 4096;
    /// The collected calls are written to the store once there are this many.
    const MAX_GROUP_CALLS: usize = 512;

    /// Starts an acceptor on its own thread, which exits when the acceptor stops.
    pub fn start_over(
        id: &AcceptorId,
        store: Box<dyn AcceptorStore>,
        corruption: CorruptionHandler,
    ) -> io::Result<(Addr<Acceptor>, Arbiter)> {
        let (arbiter, name) = (Arbiter::try_new()?, format!("acceptor {id}"));
        let acceptor = Acceptor::start_in_arbiter(&arbiter.handle(), move |ctx| {
            ctx.set_mailbox_capacity(Self::MAX_MESSAGES);
            let (unreachable, refused) = Default::default();
            Acceptor {
                name,
                store,
                group: Vec::new(),
                group_calls: 0,
                unreachable,
                refused,
                corruption,
            }
        });
        Ok((acceptor, arbiter))
    }

    fn serve_group(&mut self) {
        if self.group.is_empty() {
            return;
        }
        self.group_calls = 0;
        let mut calls = Vec::new();
        let mut waiting = Vec::with_capacity(self.group.len());
        for mut message in self.group.drain(..) {
            // `held` is the batch's memory reservation, which is kept until the batch is served.
            waiting.push((message.calls.len(), message.answer, message.held));
            match calls.is_empty() {
                true => calls = message.calls,
                false => calls.append(&mut message.calls),
            }
        }
        match self.store.serve(&calls) {
            Ok(replies) => {
                self.unreachable.end(&self.name);
                if let Some(what) = replies.iter().find_map(|reply| rejection(reply, &*self.store))
                {
                    self.refused.say(&format_args!("{} refuses {what}", self.name));
                }
                let mut replies = replies.into_iter();
                for (count, answer, _held) in waiting {
                    // Ignore a closed channel: the caller has abandoned the round.
                    let _ = answer.send(replies.by_ref().take(count).collect());
                }
            }
            Err(error @ StoreError::Unreachable { .. }) => {
                // Dropping `waiting` shows the senders that no replies will come.
                self.unreachable.note(&self.name, &error);
            }
            Err(error @ StoreError::Broken { .. }) => self.corruption.exit(&self.name, &error),
        }
    }
}

impl Actor for Acceptor {
    type Context = Context<Self>;

    fn stopped(&mut self, _: &mut Context<Self>) {
        Arbiter::current().stop();
    }
}

impl Handler<ServeAcceptor> for Acceptor {
    type Result = ();

    fn handle(&mut self, message: ServeAcceptor, ctx: &mut Context<Self>) {
        // Skip a batch that its sender has abandoned, as it would delay all later batches.
        if message.answer.is_closed() {
            return;
        }
        if self.group.is_empty() {
            // An actor polls its futures only when its mailbox is empty, so all waiting messages
            // join this group.
            ctx.spawn(fut::ready(()).map(|(), acceptor: &mut Self, _| acceptor.serve_group()));
        }
        self.group_calls += message.calls.len();
        self.group.push(message);
        if self.group_calls >= Self::MAX_GROUP_CALLS {
            self.serve_group();
        }
    }
}

/// The log message for a rejected call, or `None` if the reply is a normal part of the protocol.
fn rejection(reply: &Reply, store: &dyn AcceptorStore) -> Option<String> {
    match reply {
        Reply::OtherCluster { held } => Some(format!(
            "calls from a proposer of another cluster; this acceptor belongs to cluster {held}: \
             stop the node that has the other cluster's data"
        )),
        Reply::Full => Some(format!("changes: {}", store.why_full())),
        Reply::TooHigh => Some(
            "a call with an implausibly high ballot or counter; check the proposers for corrupt \
             data, and that only cluster nodes can reach the peer port"
                .into(),
        ),
        _ => None,
    }
}
