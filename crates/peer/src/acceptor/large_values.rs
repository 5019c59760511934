//! A CASPaxos proposer's second link to an acceptor, for the rounds of keys with large values. A
//! `Link` queues *calls* (requests) and sends them in batches to its `Destination`.
//!
//! Large values then delay no other key, since they have their own batches and in-flight limit.
//!
//! A round ends with its fastest quorum, so the calls of finished rounds could pile up on a slower
//! link. A key therefore has at most one value in flight in each direction. Of the calls that come
//! meanwhile only the newest is kept, because a key has one round at a time.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::time::Duration;

use caspaxos::{Call, RegisterRequest, Reply, Request, Token};
use kv::Key;
use raft::RpcError;
use tokio::sync::oneshot;

use super::{AcceptorDestination, AcceptorLink, AcceptorRoute, CallId};
use crate::link::{CallResult, Destination, Link};
use crate::transport::client::PeerClient;

/// The link for large values to one acceptor. Clones share it.
#[derive(Clone)]
pub struct LargeValueLink {
    link: Link<Lane>,
    ordinary: AcceptorLink,
    /// The flows with a call in flight, each with the call to send next, if any.
    flows: Rc<RefCell<HashMap<Flow, Option<RoundCall>>>>,
}

/// The values of one key that travel in one direction.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Flow {
    key: Key,
    /// True for accepts, which send a value. False for other calls, whose replies may carry one.
    is_outbound: bool,
}

/// A call that waits to be sent. `token` identifies its round, and `may_wait` lets the link hold it
/// briefly to fill a batch.
struct RoundCall {
    token: Token,
    call: Call,
    may_wait: bool,
}

impl LargeValueLink {
    /// Creates a second link to the acceptor of `ordinary`. Returns `None` for a local acceptor.
    pub fn beside(ordinary: &AcceptorLink) -> Option<LargeValueLink> {
        let url = ordinary.destination().url()?;
        let client = PeerClient::new(&ordinary.destination().context, url);
        Some(LargeValueLink::over(AcceptorRoute::Remote(client), ordinary))
    }

    fn over(route: AcceptorRoute, ordinary: &AcceptorLink) -> LargeValueLink {
        let same = ordinary.destination();
        let acceptor = AcceptorDestination {
            context: same.context.clone(),
            acceptor: same.acceptor.clone(),
            route,
            reply_to: same.reply_to.clone(),
        };
        let name = format!("acceptor {} (large values)", same.acceptor);
        let lane = Lane { acceptor, has_failed: Cell::new(false) };
        let link = Link::new(&same.context, Some(name), lane, ordinary.chaos().clone());
        LargeValueLink { link, ordinary: ordinary.clone(), flows: Rc::default() }
    }

    /// Sends a call of a round. If a later round's call replaces it, it gets no reply.
    pub fn send(&self, token: Token, call: Call, may_wait: bool) {
        let is_outbound =
            matches!(call.request, Request::Register(_, RegisterRequest::Accept { .. }));
        let flow = Flow { key: token.key.clone(), is_outbound };
        let next = RoundCall { token, call, may_wait };
        if self.flows.borrow_mut().insert(flow.clone(), Some(next)).is_none() {
            self.advance(flow);
        }
    }

    /// Sends the flow's next call, or ends the flow.
    fn advance(&self, flow: Flow) {
        let next = self.flows.borrow_mut().get_mut(&flow).and_then(Option::take);
        let Some(RoundCall { token, call, may_wait }) = next else {
            self.flows.borrow_mut().remove(&flow);
            return;
        };
        let (_in_flight, ended) = oneshot::channel();
        // Large transfers hide the network's round-trip time, so copy it from the ordinary link.
        self.link.adopt_distance(&self.ordinary);
        self.link.send(LaneCallId { id: CallId::Round(token), _in_flight }, call, may_wait);
        let link = self.clone();
        actix::spawn(async move {
            // Wait for the call to end, which drops the `_in_flight` sender.
            let _ = ended.await;
            link.advance(flow);
        });
    }

    /// Whether the acceptor may be slow only because of a large value, in which case the proposer
    /// gives its rounds more time. Any batch in flight counts, unless the latest batch failed. Then
    /// the acceptor may be down, so as on the ordinary link, only an advancing transfer counts.
    pub fn is_transferring(&self) -> bool {
        let lane = self.link.destination();
        match lane.has_failed.get() {
            true => lane.acceptor.is_transferring(),
            false => self.link.load().batches_in_flight > 0,
        }
    }
}

/// The destination of the large-value link. It delegates to `acceptor`, and records failures.
struct Lane {
    acceptor: AcceptorDestination,
    /// Whether the latest batch got no response.
    has_failed: Cell<bool>,
}

struct LaneCallId {
    id: CallId,
    /// Dropped when the call ends in any way, which lets the flow send its next call.
    _in_flight: oneshot::Sender<()>,
}

impl Destination for Lane {
    type CallId = LaneCallId;
    type Call = Call;
    type Reply = Reply;

    fn url(&self) -> Option<&str> {
        self.acceptor.url()
    }

    fn gathers(&self) -> bool {
        self.acceptor.gathers()
    }

    fn size_bytes(call: &Call) -> usize {
        AcceptorDestination::size_bytes(call)
    }

    fn timeout(&self, call_id: &LaneCallId, waited: Duration) -> Option<Duration> {
        self.acceptor.timeout(&call_id.id, waited)
    }

    async fn exchange(
        &self,
        calls: Vec<Call>,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Vec<Reply>, RpcError> {
        let result = self.acceptor.exchange(calls, bytes, timeout).await;
        self.has_failed.set(result.is_err());
        result
    }

    fn end(&self, ended: Vec<CallResult<LaneCallId, Reply>>) {
        self.acceptor.end(ended.into_iter().map(|(it, result)| (it.id, result)).collect());
    }

    fn forget(&self, call_id: LaneCallId) {
        self.acceptor.forget(call_id.id);
    }
}

#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler, Message};
    use caspaxos::{Age, Epoch};
    use net::chaos::Chaos;
    use tokio::sync::mpsc;

    use super::*;
    use crate::{Replies, ServeAcceptor};

    /// Hands its messages to the test.
    struct Relay<M>(mpsc::UnboundedSender<M>);

    impl<M: 'static> Actor for Relay<M> {
        type Context = Context<Self>;
    }

    impl<M: Message<Result = ()> + 'static> Handler<M> for Relay<M> {
        type Result = ();

        fn handle(&mut self, message: M, _: &mut Context<Self>) {
            let _ = self.0.send(message);
        }
    }

    #[actix::test]
    async fn only_the_newest_call_of_a_key_waits_and_other_keys_pass() {
        let (sender, mut batches) = mpsc::unbounded_channel::<ServeAcceptor>();
        let route = AcceptorRoute::Local(Relay(sender).start().recipient());
        let destination = AcceptorDestination {
            context: Default::default(),
            acceptor: "a2".into(),
            route: route.clone(),
            reply_to: Relay::<Replies>(mpsc::unbounded_channel().0).start().recipient(),
        };
        let ordinary = destination.link(Chaos::default());
        let large = LargeValueLink::over(route, &ordinary);
        // The age tells the calls apart.
        let call =
            |age| Call { cluster: None, epoch: Epoch(1), age: Age(age), request: Request::Status };
        let token = |key: &str, round| Token { key: Key::try_from(key).unwrap(), round };
        let mut expect = async |age| {
            let batch = batches.recv().await.unwrap();
            assert_eq!(batch.calls, [call(age)]);
            batch
        };
        (1..=3).for_each(|round| large.send(token("k", round), call(round), false));
        let first = expect(1).await;
        large.send(token("other", 4), call(4), false);
        let _second = expect(4).await;
        ordinary.send(CallId::Round(token("small", 5)), call(5), false);
        expect(5).await;
        assert!(large.is_transferring());
        drop(first);
        let _third = expect(3).await;
        assert!(!large.is_transferring(), "a batch has failed");
    }
}
