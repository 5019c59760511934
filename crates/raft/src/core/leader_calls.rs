//! Sends a call to the leader, and follows the leadership as it moves.
//!
//! Any member accepts requests that only the leader can serve, such as for a read index or a
//! membership change, and passes them on with `at_leader`. A call is retried only if it certainly
//! had no effect. A *hint* is the leader that a replica names when it rejects a call.

use std::time::Duration;

use identity::ReplicaId;
use kv::RequestError;
use tokio::time::{Instant, sleep, timeout_at};

use super::Core;
use crate::message::{Call, Lane, Reply};
use crate::transport::peers::RpcError;
use crate::transport::reachability::Contact;

/// How long a deposed leader may take to respond to calls that it has already served.
const LAST_ANSWERS: Duration = Duration::from_millis(150);
/// Why a request fails while no replica accepts it as the leader.
pub const NO_LEADER: &str = "no leader with a quorum is known";
/// The pause before a request is retried on the leader.
pub const PAUSE: Duration = Duration::from_millis(20);

impl Core {
    /// Sends a call to the leader, and keeps looking for one until the deadline. `call` gets the
    /// remaining time in milliseconds. `serve` responds to it if this replica leads, or knows of no
    /// leader. It must give the reply that another member would get for the call.
    pub(crate) async fn at_leader(
        &self,
        deadline: Instant,
        lane: Lane,
        call: impl Fn(u32) -> Call,
        serve: impl AsyncFn(Call) -> Reply,
    ) -> Result<Reply, RequestError> {
        let me = self.id;
        let mut leader = self.leader();
        loop {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let call = call(timeout.as_millis() as u32);
            let reply = match leader.filter(|leader| *leader != me) {
                None => Ok(Box::pin(serve(call)).await),
                Some(leader) => match self.consensus.url_of(leader) {
                    Some(url) => {
                        let reply = self.peers.call(leader, &url, lane, call, timeout);
                        self.while_it_leads(leader, reply).await
                    }
                    None => Err(RpcError::NotSent(format!(
                        "member {leader} is the leader, but its address is not known yet"
                    ))),
                },
            };
            let (hint, why) = match reply {
                Ok(Reply::NotLeader { leader }) => (leader, NO_LEADER.into()),
                Ok(Reply::Refused(why)) | Err(RpcError::NotSent(why)) => (None, why),
                Err(RpcError::MaybeDelivered(why)) => return Err(RequestError::Unknown(why)),
                Ok(reply) => return Ok(reply),
            };
            leader = self.next_leader(leader, hint, PAUSE, deadline).await;
            if Instant::now() >= deadline {
                return Err(RequestError::Failed(why));
            }
        }
    }

    /// Waits for the reply of `leader`, but only briefly once another member leads, because
    /// `leader` may be partitioned. Only a change of the known leader counts, because `leader` may
    /// come from a hint that is newer than what this replica knows.
    pub(crate) async fn while_it_leads<T>(
        &self,
        leader: ReplicaId,
        reply: impl Future<Output = Result<T, RpcError>>,
    ) -> Result<T, RpcError> {
        let before = self.consensus.elected();
        let deposed = async {
            self.consensus
                .until_elected(|now| now.is_some() && now != before && now != Some(leader))
                .await;
            // A leader that has stopped responding to probes will not respond to this call either.
            let is_silent = |it: &Contact| it.silence > self.settings.heartbeat + it.round_trip;
            if !self.contacts().get(&leader).is_some_and(is_silent) {
                sleep(LAST_ANSWERS).await;
            }
        };
        tokio::select! {
            biased;
            reply = reply => reply,
            () = deposed => Err(RpcError::deposed(leader)),
        }
    }

    /// Waits a little, or until another leader is known, but not beyond the deadline.
    pub(crate) async fn pause(&self, deadline: Instant) {
        self.pause_for(PAUSE, deadline).await;
    }

    /// Chooses the replica to ask after `asked` has rejected a request. Returns `hint` immediately
    /// if it names a third replica. Otherwise pauses, and returns the known leader.
    pub(crate) async fn next_leader(
        &self,
        asked: Option<ReplicaId>,
        hint: Option<ReplicaId>,
        pause: Duration,
        deadline: Instant,
    ) -> Option<ReplicaId> {
        if hint.is_some() && hint != asked && hint != Some(self.id) {
            return hint;
        }
        self.pause_for(pause, deadline).await;
        self.leader()
    }

    async fn pause_for(&self, pause: Duration, deadline: Instant) {
        let before = self.consensus.elected();
        let changed = self.consensus.until_elected(|leader| leader != before);
        // Both a new leader and the timeout end the pause.
        let _ = timeout_at(deadline.min(Instant::now() + pause), changed).await;
    }
}

/// After an unexpected response, the outcome is unknown.
pub fn unexpected(reply: &impl std::fmt::Debug) -> RequestError {
    RequestError::Unknown(format!("unexpected response from the leader: {reply:?}"))
}
