//! The `Peers` trait, through which a replica calls the others, and its wrapper `OwnPeers`. A node
//! implements the trait with actors and HTTP, and the simulator with a seeded network.
//!
//! A *lane* is a class of calls with its own link to each replica, so that bulk data cannot delay
//! heartbeats and votes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use identity::{ClusterId, OwnCluster, ReplicaId};
use tokio::sync::watch;

use crate::message::{Call, Lane, Message, PeerRequest, PeerResponse, Reply};
use crate::types::command::Output;

/// Why a call has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// The message certainly never reached the other replica.
    #[error("{0}")]
    NotSent(String),
    /// The message may have reached the other replica, and may have taken effect.
    #[error("{0}")]
    MaybeDelivered(String),
}

impl RpcError {
    /// The error for a caller that stops waiting for `leader` because another leader was elected.
    pub(crate) fn deposed(leader: ReplicaId) -> RpcError {
        RpcError::MaybeDelivered(format!("replica {leader} lost leadership before it responded"))
    }
}

/// The transport for RPCs to the other replicas.
pub trait Peers: Send + Sync + 'static {
    /// Sends a message to replica `to`, whose peer listener is at `url`, and waits up to `timeout`
    /// for the reply. On [`Lane::Control`] the transport may give up sooner, so that no message
    /// waits behind a dead connection. On [`Lane::Log`] and [`Lane::Snapshot`], it may wait longer
    /// while data is still being transferred.
    fn call(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        message: Message,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Reply, RpcError>>;

    /// Sends each message as [`Peers::call`] does. An implementation may batch them.
    fn call_all(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        messages: Vec<Message>,
        timeout: Duration,
    ) -> BoxFuture<'static, Vec<Result<Reply, RpcError>>> {
        Box::pin(join_all(messages.into_iter().map(|it| self.call(to, url, lane, it, timeout))))
    }
}

/// Why a replica stopped without being asked to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// The replica was removed from the cluster.
    Removed,
    /// The replica cannot take part in a cluster. The text says why, and what to do.
    Refused(String),
    /// A Raft invariant was violated, or the replica's storage has failed.
    Broken(String),
}

/// Wraps `Peers` for one replica. It adds the cluster ID to each message, blocks most calls until a
/// quorum has acknowledged the replica's start, and records why the replica must stop.
#[derive(Clone)]
pub struct OwnPeers {
    peers: Arc<dyn Peers>,
    cluster: OwnCluster,
    is_confirmed: Arc<AtomicBool>,
    ended: watch::Sender<Option<End>>,
}

impl OwnPeers {
    /// Wraps a transport for a replica of `cluster`. The replica starts unconfirmed.
    pub fn new(peers: Arc<dyn Peers>, cluster: OwnCluster) -> Self {
        let ended = watch::Sender::new(None);
        OwnPeers { peers, cluster, is_confirmed: Arc::default(), ended }
    }

    /// Whether a quorum has confirmed that this replica's store is not a stale copy (rule 6 in
    /// `lib.rs`). Until then, only *preliminary* calls are sent, which involve no vote or
    /// acknowledgement, such as announcing the replica's start.
    pub(crate) fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    /// Records that a quorum has confirmed this replica's store, or withdraws that confirmation.
    pub(crate) fn set_confirmed(&self, is_confirmed: bool) {
        self.is_confirmed.store(is_confirmed, Ordering::Relaxed);
    }

    /// The cluster of this replica, once it is known.
    pub fn cluster(&self) -> &OwnCluster {
        &self.cluster
    }

    /// Signals that this replica must stop, for the given reason.
    pub fn end(&self, end: End) {
        self.ended.send_replace(Some(end));
    }

    /// Whether this replica has been signalled to stop.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.borrow().is_some()
    }

    /// Subscribes to the reason why this replica must stop, which is `None` while it may run.
    pub fn ended(&self) -> watch::Receiver<Option<End>> {
        self.ended.subscribe()
    }

    /// Sends a call with [`Peers::call`]. A reply that this replica was removed stops the replica.
    pub fn call(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        call: Call,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Reply, RpcError>> {
        self.call_in(self.cluster.get(), (to, url), lane, call, timeout)
    }

    /// Like [`Self::call`], but the message carries the given cluster ID instead of this replica's.
    pub(crate) fn call_in(
        &self,
        cluster: Option<ClusterId>,
        (to, url): (ReplicaId, &str),
        lane: Lane,
        call: Call,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Reply, RpcError>> {
        if !self.is_confirmed() && !call.is_preliminary() {
            return Box::pin(std::future::ready(Err(unconfirmed())));
        }
        let reply = self.peers.call(to, url, lane, Message { cluster, call }, timeout);
        let ended = self.ended.clone();
        Box::pin(async move { unless_removed(reply.await?, &ended) })
    }

    /// Sends a request whose response comes in an *envelope*, the opaque encoding for newer
    /// messages. The caller has checked that the cluster's feature level allows the request.
    pub(crate) async fn request(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        request: PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, RpcError> {
        let call = Call::Execute { request, timeout_ms: timeout.as_millis() as u32 };
        match self.call(to, url, lane, call, timeout).await? {
            Reply::Executed(Ok(ref output)) if let Output::Envelope(response) = &output.value => {
                response.open().map_err(|error| RpcError::MaybeDelivered(error.to_string()))
            }
            Reply::Refused(why) => Err(RpcError::NotSent(why)),
            other => Err(RpcError::MaybeDelivered(format!("unexpected response: {other:?}"))),
        }
    }

    /// Forwards several commands to the leader in one batch.
    pub(crate) async fn forward_all(
        &self,
        (to, url): (ReplicaId, &str),
        calls: Vec<Call>,
        timeout: Duration,
    ) -> Vec<Result<Reply, RpcError>> {
        if !self.is_confirmed() {
            return vec![Err(unconfirmed()); calls.len()];
        }
        let cluster = self.cluster.get();
        let messages = calls.into_iter().map(|call| Message { cluster, call }).collect();
        let replies = self.peers.call_all(to, url, Lane::Forward, messages, timeout).await;
        replies.into_iter().map(|reply| unless_removed(reply?, &self.ended)).collect()
    }
}

fn unconfirmed() -> RpcError {
    RpcError::NotSent("this replica is waiting for a majority to acknowledge its restart".into())
}

fn unless_removed(reply: Reply, ended: &watch::Sender<Option<End>>) -> Result<Reply, RpcError> {
    if let Reply::Removed = reply {
        ended.send_replace(Some(End::Removed));
        return Err(RpcError::NotSent("this replica was removed from the cluster".into()));
    }
    Ok(reply)
}
