//! A proposer's link to one acceptor, which runs on this node or on another.

use std::time::Duration;

use actix::{Message, Recipient};
use requests::context::context;
use tokio::sync::oneshot;

use super::batch::{Batch, BatchCalls, BatchReplies, Held};
use super::client::PeerClient;
use super::link::{Destination, Ended, Link};
use super::timeouts;
use crate::caspaxos::{AcceptorId, Call, Reply, Token};
use crate::chaos::Chaos;
use crate::raft::RpcError;

/// A link to an acceptor.
pub type AcceptorLink = Link<AcceptorDestination>;

/// Calls for an acceptor of this node, to be served in order.
#[derive(Message)]
#[rtype(result = "()")]
pub struct ServeAcceptor {
    /// The calls.
    pub calls: Vec<Call>,
    /// Receives the replies once they are durable. If it is dropped instead, the calls may still
    /// have been served.
    pub answer: oneshot::Sender<Vec<Reply>>,
    /// Their share of the memory for batches, held until they are served.
    pub held: Held,
}

impl ServeAcceptor {
    /// Sends calls to a local acceptor. Returns `None` if it does not respond, as when its mailbox
    /// is full.
    pub async fn ask(
        acceptor: &Recipient<ServeAcceptor>,
        calls: Vec<Call>,
        held: Held,
    ) -> Option<Vec<Reply>> {
        let (answer, replies) = oneshot::channel();
        acceptor.try_send(ServeAcceptor { calls, answer, held }).ok()?;
        replies.await.ok()
    }
}

/// What a call belongs to.
#[derive(Clone, Debug)]
pub enum CallId {
    /// A round of a key.
    Round(Token),
    /// A listing.
    Listing(u64),
    /// A single request, such as for the acceptor's status.
    Inquiry(u64),
}

/// The results of calls to an acceptor.
#[derive(Message)]
#[rtype(result = "()")]
pub struct Replies {
    /// The acceptor that was called.
    pub from: AcceptorId,
    /// The replies; `None` where it is known that none will come.
    pub replies: Vec<(CallId, Option<Reply>)>,
}

/// The way to an acceptor.
#[derive(Clone)]
pub enum AcceptorRoute {
    /// To an actor of this node.
    Local(Recipient<ServeAcceptor>),
    /// To another node.
    Remote(PeerClient),
    /// It cannot be reached from here.
    Nowhere,
}

/// The acceptor behind a link.
pub struct AcceptorDestination {
    /// The cluster of the proposer.
    pub cluster: String,
    /// The node of the proposer.
    pub node: String,
    /// The acceptor.
    pub acceptor: AcceptorId,
    /// How the acceptor is reached.
    pub route: AcceptorRoute,
    /// The proposer.
    pub reply_to: Recipient<Replies>,
}

impl AcceptorDestination {
    /// Creates the link. It logs no outages of a local acceptor, whose own thread does that.
    pub fn link(self, chaos: Chaos) -> AcceptorLink {
        let name = match self.route {
            AcceptorRoute::Local(_) => None,
            AcceptorRoute::Remote(_) | AcceptorRoute::Nowhere => {
                Some(format!("acceptor {}", self.acceptor))
            }
        };
        Link::new(name, self, chaos)
    }

    pub(super) fn is_transferring(&self) -> bool {
        matches!(&self.route, AcceptorRoute::Remote(client) if client.is_transferring())
    }
}

impl AcceptorLink {
    /// Whether a large batch, or a large response, is on the wire and advancing.
    pub(crate) fn is_transferring(&self) -> bool {
        self.destination().is_transferring()
    }
}

impl Destination for AcceptorDestination {
    type CallId = CallId;
    type Call = Call;
    type Reply = Reply;

    fn url(&self) -> Option<&str> {
        match &self.route {
            AcceptorRoute::Remote(client) => Some(client.url()),
            AcceptorRoute::Local(_) | AcceptorRoute::Nowhere => None,
        }
    }

    fn gathers(&self) -> bool {
        true
    }

    fn size_bytes(call: &Call) -> usize {
        call.request.size_bytes()
    }

    fn timeout(_: &CallId, waited: Duration) -> Option<Duration> {
        (waited <= timeouts::acceptor_queue()).then(timeouts::election)
    }

    async fn exchange(
        &self,
        calls: Vec<Call>,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Vec<Reply>, RpcError> {
        let client = match &self.route {
            AcceptorRoute::Local(acceptor) => {
                let silent = || RpcError::MaybeDelivered("its store did not respond".into());
                return ServeAcceptor::ask(acceptor, calls, None).await.ok_or_else(silent);
            }
            AcceptorRoute::Nowhere => {
                return Err(RpcError::NotSent("its address is not known".into()));
            }
            AcceptorRoute::Remote(client) => client,
        };
        let timeout = timeout + timeouts::for_bytes(bytes);
        let batch = Batch {
            cluster: self.cluster.clone(),
            sender: self.node.clone(),
            timeout_ms: timeout.as_millis() as u32,
            calls: BatchCalls::Acceptor { to: self.acceptor.clone(), calls },
        };
        let result = client.exchange(&batch).await;
        if matches!(result, Err(RpcError::NotSent(_))) {
            context().clocks.forget_acceptor(&self.acceptor);
        }
        match result? {
            BatchReplies::Acceptor(replies) => Ok(replies),
            BatchReplies::Replica(_) => Err(RpcError::MaybeDelivered(
                "unexpected response from a replica instead of an acceptor".into(),
            )),
        }
    }

    /// A round goes on with the other acceptors, whatever the reason.
    fn end(&self, ended: Vec<Ended<CallId, Reply>>) {
        let replies = ended.into_iter().map(|(id, result)| (id, result.ok())).collect();
        self.reply_to.do_send(Replies { from: self.acceptor.clone(), replies });
    }

    /// Does nothing, because rounds, listings and inquiries have their own timeouts.
    fn forget(&self, _: CallId) {}
}
