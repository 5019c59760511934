//! The health of this node, which all probes and reports render.

use std::time::{Duration, Instant};

use health::status::Redundancy;
use health::{Cause, Facts, Finding, Health};
use kv::RequestError;
use service::node::context::Context;

use super::{ClientState, Configurations};

/// How long a nearby quorum may take to respond to a health check.
const NEARBY_QUORUM_TIMEOUT: Duration = Duration::from_secs(1);
/// The longest timeout for a distant quorum. It is below the timeout of `gryadkactl status`.
const MAX_TIMEOUT: Duration = Duration::from_millis(2500);
/// How long a check waits for a newly opened store to be confirmed as ready.
const CONFIRMATION_TIME: Duration = Duration::from_millis(250);

/// How long a quick check waits for a quorum.
pub(crate) fn quorum_timeout(context: &Context) -> Duration {
    MAX_TIMEOUT.min(NEARBY_QUORUM_TIMEOUT + 3 * context.distances.farthest())
}

impl ClientState {
    /// Assesses the node's health with a linearizable read.
    pub(crate) async fn probe_health(&self, timeout: Duration) -> Health {
        let read_error = self.service.check_quorum(timeout).await.err().map(|it| it.to_string());
        Facts { read_error, is_probed: true, ..self.health_facts().await }.assess()
    }

    /// Assesses the node's health without a read, so it waits for no quorum. An idle CASPaxos node
    /// can tell that it has no quorum only from `redundancy`, a survey of its acceptors.
    pub(crate) async fn observe_health(&self, redundancy: Option<&Redundancy>) -> Health {
        let facts = self.health_facts().await;
        let outage = self.service.quorum.outage().map(|lag| RequestError::from(lag).to_string());
        let is_alone = self.acceptors().and(redundancy).is_some_and(Redundancy::lacks_quorum);
        let read_error = outage.or(is_alone.then(|| "too few acceptors respond to it".into()));
        Facts { read_error: facts.read_error.clone().or(read_error), ..facts }.assess()
    }

    async fn health_facts(&self) -> Facts {
        let mut facts = match self.service.v3() {
            Some(v3) => v3.health_facts(),
            None => self.context().health_facts(self.disk.as_ref()),
        };
        if let Some(acceptors) = self.acceptors() {
            let Some(obstacles) = acceptors.obstacles().await else {
                return Facts { closure: Some("its proposer has stopped".into()), ..facts };
            };
            facts.is_cluster_full |= obstacles.is_quorum_full;
            facts.is_stalled |= obstacles.is_stalled;
        }
        Facts { closure: self.check_open().err().map(|why| why.to_string()), ..facts }
    }

    /// Fails while the node rejects clients, or is not yet shown in the member list.
    fn check_open(&self) -> Result<(), RequestError> {
        self.check_no_restore_began(true)?;
        if self.service.v3().is_some_and(|v3| v3.awaits_users()) {
            return Err(RequestError::Failed(
                "clients are rejected until --root-password-file has been applied".into(),
            ));
        }
        let unlisted =
            || RequestError::Failed("the members do not show this node's client URL yet".into());
        let is_listed = self.service.raft().is_none_or(|raft| raft.replica().is_published());
        is_listed.then_some(()).ok_or_else(unlisted)
    }

    /// Fails while this node's acceptor or replica is not ready to count towards quorums.
    pub(crate) async fn check_store(&self) -> Result<(), String> {
        if self.disk.as_ref().is_some_and(|disk| disk.is_displaced()) {
            return Err(Finding::from(Cause::DataDirectory).message);
        }
        let problem = || match &self.configuration {
            Configurations::Acceptors { acceptors, .. } => acceptors.own_problem(),
            Configurations::Fixed(_) => {
                self.service.v3()?.replica().why_not_ready().map(Into::into)
            }
        };
        let began = Instant::now();
        while problem().is_some() && began.elapsed() < CONFIRMATION_TIME {
            tokio::time::sleep(CONFIRMATION_TIME / 25).await;
        }
        problem().map_or(Ok(()), Err)
    }
}
