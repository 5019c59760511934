//! A CASPaxos proposer's link to one acceptor, which runs on this node or on another.
//!
//! The generic `Link` queues *calls* (requests) and sends them in batches. This file implements its
//! `Destination`, which says how to exchange a batch and where the results go.

pub(crate) mod large_values;

use std::sync::Arc;
use std::time::Duration;

use actix::{Message, Recipient};
use caspaxos::{AcceptorId, Call, Reply, Token};
use net::chaos::Chaos;
use raft::RpcError;
use service::node::context::Context;
use tokio::sync::oneshot;

use super::batch::{Batch, BatchCalls, BatchReplies, BatchReservation};
use super::link::{CallResult, Destination, Link};
use super::timeouts;
use super::transport::client::PeerClient;

/// Batches a proposer's calls to one acceptor, and passes the results back as [`Replies`].
pub type AcceptorLink = Link<AcceptorDestination>;

/// Calls for an acceptor of this node, to be served in order.
#[derive(Message)]
#[rtype(result = "()")]
pub struct ServeAcceptor {
    /// The proposer's calls, in the order in which they were made.
    pub calls: Vec<Call>,
    /// Receives the replies once they are durable. If it is dropped instead, the calls may still
    /// have been served.
    pub answer: oneshot::Sender<Vec<Reply>>,
    /// The calls' share of the memory budget for batches, held until they are served.
    pub held: BatchReservation,
}

impl ServeAcceptor {
    /// Sends calls to a local acceptor. Returns `None` if it does not respond, as when its mailbox
    /// is full.
    pub async fn ask(
        acceptor: &Recipient<ServeAcceptor>,
        calls: Vec<Call>,
        held: BatchReservation,
    ) -> Option<Vec<Reply>> {
        let (answer, replies) = oneshot::channel();
        acceptor.try_send(ServeAcceptor { calls, answer, held }).ok()?;
        replies.await.ok()
    }
}

/// Identifies the proposer's operation that made a call, and so should get its reply.
#[derive(Clone, Debug)]
pub enum CallId {
    /// A CASPaxos round (prepare or accept) on one key.
    Round(Token),
    /// A listing of keys, by its number.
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
    /// Each call's ID and its reply, which is `None` if the call has failed.
    pub replies: Vec<(CallId, Option<Reply>)>,
}

/// How a proposer's calls reach an acceptor.
#[derive(Clone)]
pub enum AcceptorRoute {
    /// The acceptor is an actor in this process.
    Local(Recipient<ServeAcceptor>),
    /// The acceptor is on another node, and is called over HTTP.
    Remote(PeerClient),
    /// The acceptor cannot be reached, for example because its address is unknown.
    Nowhere,
}

/// The acceptor that an `AcceptorLink` calls, and the proposer that gets the replies.
pub struct AcceptorDestination {
    /// The calling proposer's node.
    pub context: Arc<Context>,
    /// The ID of the acceptor to call.
    pub acceptor: AcceptorId,
    /// How the acceptor is reached.
    pub route: AcceptorRoute,
    /// The proposer's mailbox for the results.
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
        Link::new(&self.context.clone(), name, self, chaos)
    }

    pub(super) fn is_transferring(&self) -> bool {
        matches!(&self.route, AcceptorRoute::Remote(client) if client.is_transferring())
    }
}

impl AcceptorLink {
    /// Whether a large batch or response is being transferred and is making progress.
    pub fn is_transferring(&self) -> bool {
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

    /// Waits briefly for more calls to fill a batch, because concurrent clients cause the calls.
    fn gathers(&self) -> bool {
        true
    }

    fn size_bytes(call: &Call) -> usize {
        call.request.size_bytes()
    }

    /// Returns the base timeout for peer calls, or `None` if the call was queued for too long.
    /// CASPaxos has no elections: `election` is named after the Raft election timeout, which can
    /// raise this shared timeout on a Raft node.
    fn timeout(&self, _: &CallId, waited: Duration) -> Option<Duration> {
        (waited <= timeouts::acceptor_queue()).then(|| timeouts::election(&self.context))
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
            cluster: self.context.config.deployment.cluster.clone(),
            sender: self.context.config.deployment.node.clone(),
            timeout_ms: timeout.as_millis() as u32,
            calls: BatchCalls::Acceptor { to: self.acceptor.clone(), calls },
        };
        let result = client.exchange(&batch).await;
        // Responses carry the acceptor's wall-clock time, from which the proposer derives a time
        // that a majority has reached. An unreachable acceptor's last reading must not count.
        if matches!(result, Err(RpcError::NotSent(_))) {
            self.context.clocks.forget_acceptor(&self.acceptor);
        }
        match result? {
            BatchReplies::Acceptor(replies) => Ok(replies),
            BatchReplies::Replica(_) => Err(RpcError::MaybeDelivered(
                "unexpected response from a replica instead of an acceptor".into(),
            )),
        }
    }

    /// Reports the results without error details: a round just goes on with the other acceptors.
    fn end(&self, ended: Vec<CallResult<CallId, Reply>>) {
        let replies = ended.into_iter().map(|(id, result)| (id, result.ok())).collect();
        self.reply_to.do_send(Replies { from: self.acceptor.clone(), replies });
    }

    /// Does nothing, because rounds, listings and inquiries have their own timeouts.
    fn forget(&self, _: CallId) {}
}
