//! The replica actor, which receives the requests of clients and of other replicas.
//!
//! Each request runs as its own task, because an actor polls all its futures when one is woken.

pub(crate) mod storage;

use std::sync::Arc;
use std::time::Duration;

use actix::{Actor, AsyncContext, Context, Handler, ResponseFuture, StreamHandler, WrapFuture};
use peer::ServeReplica;
use raft::Reply;
use service::Service;
use service::consensus::handoff::Inbox;
use service::consensus::raft_loop::Request;
use service::consensus::{handoff, raft_loop};
use service::node::context::Context as NodeContext;
use service::v3::Renew;
use tokio::time::Instant;

/// The actor that passes requests to a node's Raft replica.
#[derive(Clone)]
pub struct Replica(pub raft::Replica, pub Arc<NodeContext>);

impl Replica {
    /// Starts the actor on the current thread. Besides its mailbox, it reads batches from inboxes.
    pub(crate) fn run(
        self,
        mut ctx: Context<Self>,
        requests: [Inbox<Request>; 2],
        renewals: Inbox<Renew>,
    ) {
        handoff::attach();
        requests.into_iter().for_each(|inbox| _ = ctx.add_stream(inbox));
        ctx.add_stream(renewals);
        ctx.run(self);
    }
}

impl Actor for Replica {
    type Context = Context<Self>;

    fn started(&mut self, ctx: &mut Context<Self>) {
        // Catch up at startup, so that stale reads work in a later partition even if no client has
        // read before it.
        let replica = self.0.clone();
        let catch_up = async move {
            while replica.catch_up(deadline(Service::REQUEST_TIMEOUT)).await.is_err() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        };
        ctx.spawn(catch_up.into_actor(self));
    }
}

fn deadline(timeout: Duration) -> Instant {
    Instant::now() + timeout
}

impl StreamHandler<Vec<Request>> for Replica {
    fn handle(&mut self, requests: Vec<Request>, _: &mut Context<Self>) {
        raft_loop::serve(&self.0, &self.1, requests);
    }
}

impl StreamHandler<Vec<Renew>> for Replica {
    fn handle(&mut self, renewals: Vec<Renew>, _: &mut Context<Self>) {
        renewals.into_iter().for_each(|renew| _ = actix::spawn(renew.run()));
    }
}

impl Handler<ServeReplica> for Replica {
    type Result = ResponseFuture<Vec<Reply>>;

    fn handle(
        &mut self,
        ServeReplica { from, calls, held }: ServeReplica,
        _: &mut Context<Self>,
    ) -> Self::Result {
        let replica = self.0.clone();
        Box::pin(async move {
            let replies = replica.serve_all(from, calls).await;
            drop(held);
            replies
        })
    }
}
