//! The way to the other replicas, as a replica sees it. Actors and HTTP stand
//! behind it in a node, a seeded network in the simulator.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::sync::watch;

use crate::envelope::{Envelope, PeerRequest, PeerResponse};
use crate::machine::command::{Command, Output};
use crate::message::{Call, Lane, Message, Reply};
use identity::{ClusterId, OwnCluster, ReplicaId};

/// Why a call has no reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RpcError {
    /// It certainly never reached the other replica.
    #[error("{0}")]
    NotSent(String),
    /// It may have reached it, and may have been served.
    #[error("{0}")]
    MaybeDelivered(String),
}

impl RpcError {
    /// The caller has stopped waiting because another leader was elected.
    pub(crate) fn deposed(leader: ReplicaId) -> RpcError {
        RpcError::MaybeDelivered(format!("replica {leader} lost leadership before it responded"))
    }
}

/// The way to the other replicas.
pub trait Peers: Send + Sync + 'static {
    /// Sends a message to the replica `to`, whose peer listener is at `url`, and
    /// waits for its reply no longer than `timeout`; on [`Lane::Control`] the
    /// way may give up sooner, so that nothing there waits behind a dead
    /// connection. On [`Lane::Log`] and [`Lane::Snapshot`], it may wait longer while data moves.
    fn call(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        message: Message,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Reply, RpcError>>;

    /// As [`Peers::call`] for each of the messages, which may share the work.
    #[doc(hidden)]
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

/// Why a replica ended by itself.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// It is no member of the cluster any more.
    Removed,
    /// It can be of no cluster; the text says why, and what to do.
    Refused(String),
    /// A rule of Raft was broken, or its storage has failed.
    Broken(String),
}

/// The way to the other replicas in the name of this one.
#[derive(Clone)]
pub struct OwnPeers {
    peers: Arc<dyn Peers>,
    cluster: OwnCluster,
    is_confirmed: Arc<AtomicBool>,
    ended: watch::Sender<Option<End>>,
}

impl OwnPeers {
    /// The way of a replica of this cluster.
    pub fn new(peers: Arc<dyn Peers>, cluster: OwnCluster) -> Self {
        let ended = watch::Sender::new(None);
        OwnPeers { peers, cluster, is_confirmed: Arc::default(), ended }
    }

    /// Whether enough of the others know this replica to have all its data. Until
    /// then it asks nothing that counts.
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Relaxed)
    }

    /// Enough of the others know it, or one knows better.
    pub fn set_confirmed(&self, is_confirmed: bool) {
        self.is_confirmed.store(is_confirmed, Ordering::Relaxed);
    }

    /// The cluster of this replica, once it is known.
    pub fn cluster(&self) -> &OwnCluster {
        &self.cluster
    }

    /// This replica can go on no more.
    pub fn end(&self, end: End) {
        self.ended.send_replace(Some(end));
    }

    /// Whether this replica can go on no more.
    pub fn has_ended(&self) -> bool {
        self.ended.borrow().is_some()
    }

    /// Why this replica has ended, once it has.
    pub fn ended(&self) -> watch::Receiver<Option<End>> {
        self.ended.subscribe()
    }

    /// As [`Peers::call`]. A replica that hears that it was removed ends.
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

    /// As [`Self::call`], in the name of another cluster than its own.
    pub fn call_in(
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

    /// Sends a request in an [envelope](crate::envelope). The caller has checked the feature level.
    pub(crate) async fn request(
        &self,
        to: ReplicaId,
        url: &str,
        lane: Lane,
        request: &PeerRequest,
        timeout: Duration,
    ) -> Result<PeerResponse, RpcError> {
        let command = Command::Envelope(Envelope::seal(request));
        let call = Call::Execute { command, timeout_ms: timeout.as_millis() as u32 };
        match self.call(to, url, lane, call, timeout).await? {
            Reply::Executed(Ok(ref output)) if let Output::Envelope(response) = &output.value => {
                response.open().map_err(|error| RpcError::MaybeDelivered(error.to_string()))
            }
            Reply::Refused(why) => Err(RpcError::NotSent(why)),
            other => Err(RpcError::MaybeDelivered(format!("unexpected response: {other:?}"))),
        }
    }

    /// Forwards commands to the leader together.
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
