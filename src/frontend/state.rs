//! The node state available to the client and admin handlers.
//!
//! A restore into an empty cluster blocks clients until it ends. The *restore mark* is a
//! cluster-wide number that only rises, and says whether such a restore is unfinished. The *feature
//! level* enables newer features once all nodes support them, and `Upgrader` reads and raises it.

use std::sync::Arc;

use config::{ApiConfig, ChaosNode};
use health::Timings;
use health::status::ReplicaStatus;
use identity::{FeatureLevel, OwnCluster, ReplicaId, RestoreMark};
use kv::{Consistency, RequestError};
use net::chaos::Chaos;
use net::tls::Caller;
use serde::Serialize;
use service::node::context::Context;
use service::{MemberView, RaftBackend, Service};
use storage::Disk;
use tokio::sync::watch;

use super::{ApiError, Metrics};
use crate::operations::{
    AcceptorAdmin, CollectorView, NodeList, Upgrader, replica_status, timings,
};

/// The node state available to the client APIs.
#[derive(Clone)]
pub struct ClientState {
    /// The handle to the consensus protocol.
    pub service: Service,
    /// The node's name.
    pub node: String,
    /// The cluster's name.
    pub cluster: String,
    /// The cluster's id, once it is known.
    pub cluster_id: OwnCluster,
    /// The nodes' client URLs, used unless the cluster's member list provides them.
    pub nodes: watch::Receiver<NodeList>,
    /// What `GET /configuration` shows.
    pub configuration: Configurations,
    /// The consensus protocol that the cluster runs.
    pub protocol: Protocol,
    /// The default consistency of v2 reads.
    pub v2_reads: Consistency,
    /// The faults injected into this node's messages and connections.
    pub chaos: Chaos,
    /// The nodes into which this node's dashboard may inject faults.
    pub chaos_nodes: Vec<ChaosNode>,
    /// The node's storage engine, or `None` if it runs no replica and no embedded acceptor.
    pub disk: Option<Disk>,
    /// The node's metrics.
    pub metrics: Metrics,
}

impl ClientState {
    /// The free space of the store's file system, if that has a size.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        Some(self.disk.as_ref()?.log().free_bytes()).filter(|bytes| *bytes < u64::MAX)
    }

    /// The members of a Raft cluster, or `None` on CASPaxos.
    pub(crate) fn members(&self) -> Option<Vec<MemberView>> {
        self.service.raft().map(RaftBackend::members)
    }

    pub(crate) fn replica_status(&self) -> Option<ReplicaStatus> {
        Some(replica_status(self.service.raft()?.replica(), self.service.context()))
    }

    pub(crate) fn timings(&self) -> Timings {
        timings(self.disk.as_ref(), self.service.raft().map(RaftBackend::replica))
    }

    pub(crate) fn context(&self) -> &Arc<Context> {
        self.service.context()
    }

    /// How this node serves etcd's API.
    pub(crate) fn api(&self) -> &ApiConfig {
        &self.context().config.api
    }

    /// The ID of a member that is added without one.
    ///
    /// etcd hashes the peer URLs and the time. Scripts rely only on an ID being long and unique to
    /// its cluster, so `gryadka-etcd` uses a random one. `gryadka` and `raftkvd` take the lowest
    /// free ID, because their operators type it into flags and files.
    pub(crate) fn new_member_id(&self, is_used: impl Fn(ReplicaId) -> bool) -> ReplicaId {
        /// The lowest ID with 16 hexadecimal digits.
        const FIRST_LONG_ID: ReplicaId = 1 << 60;
        let is_unused = |id: &ReplicaId| !is_used(*id);
        let generate = || rand::random_range(FIRST_LONG_ID..=ReplicaId::MAX);
        let found = match self.api().long_member_ids {
            true => std::iter::repeat_with(generate).find(is_unused),
            false => (1..=ReplicaId::MAX).find(is_unused),
        };
        found.expect("not all ids are in memory")
    }

    /// The name of the user of etcd's Auth service that a client's certificate stands for.
    pub(crate) fn certified_name<'a>(&self, caller: Option<&'a Caller>) -> Option<&'a str> {
        caller?.common_name().filter(|_| self.api().client_cert_auth)
    }

    /// Whether this Raft member should send a client to the other members, which have a quorum
    /// without it. If the member's data directory is gone, that applies to every request. If it
    /// only cannot store new entries, it can still forward writes, so that applies only if the
    /// response needs the member's own state (`needs_state`).
    pub(crate) fn leaves_to_others(&self, needs_state: bool) -> bool {
        self.service.raft().is_some_and(|raft| match needs_state {
            true => raft.replica().is_left_behind(),
            false => raft.replica().turns_clients_away(),
        })
    }

    /// Fails unless the cluster's feature level allows TTLs, explicit directories and watches.
    pub(crate) async fn require_keyspace(&self) -> Result<(), ApiError> {
        if !self.service.has_keyspace() {
            // Boxed to keep the futures of ordinary requests small.
            Box::pin(self.upgrader().require(FeatureLevel::INDEX_FLOOR)).await?;
        }
        Ok(())
    }

    /// Whether this node knows of a restore during which clients are rejected.
    pub(crate) fn is_restoring(&self) -> bool {
        self.check_mark(self.service.restore_mark()).is_err()
    }

    /// The restore mark, which says whether a restore is running, as confirmed by a quorum. No
    /// write under a lower mark can commit any more.
    pub(crate) async fn restore_mark(&self) -> Result<RestoreMark, RequestError> {
        loop {
            // A proposer may learn of a restore from a single acceptor. Only a read that begins
            // afterwards shows that a quorum rejects earlier writes, so retry if the mark changed.
            let mark = self.service.restore_mark();
            // This is a quorum read, whose result is not needed.
            self.upgrader().index().await?;
            if self.service.restore_mark() == mark {
                return Ok(mark);
            }
        }
    }

    /// Returns the restore state that applies to this node's clients. With `--await-restore`, a
    /// cluster that has never begun a restore counts as waiting for one.
    pub(crate) fn with_awaited(&self, mark: RestoreMark) -> RestoreMark {
        if self.service.awaits_restore { mark.max(RestoreMark::AWAITED) } else { mark }
    }

    /// Rejects a request early during a restore. The protocol checks writes again as it orders
    /// them. This node may have missed the restore's end, so it asks a quorum before it rejects.
    pub(crate) async fn check_not_restoring(&self) -> Result<(), RequestError> {
        match self.is_restoring() {
            true => {
                self.check_mark(Box::pin(self.restore_mark()).await?).map_err(RequestError::Blocked)
            }
            false => Ok(()),
        }
    }

    /// Fails if a restore is running. Call this after a request completes, because a lagging node
    /// may have learned of the restore only while serving the request. A write may have taken
    /// effect by then, so its outcome is reported as unknown.
    pub(crate) fn check_no_restore_began(&self, is_read: bool) -> Result<(), RequestError> {
        let rejection = if is_read { RequestError::Blocked } else { RequestError::Unknown };
        self.check_mark(self.service.restore_mark()).map_err(rejection)
    }

    fn check_mark(&self, mark: RestoreMark) -> Result<(), String> {
        let mark = self.with_awaited(mark);
        // `None` stands for a client's request, as opposed to a batch of the restore itself.
        if mark.admits(None) {
            return Ok(());
        }
        // If a peer has an earlier cluster's data, say so instead of asking for a restore.
        let advice = self.service.context().survivor_advice.get();
        let advice = advice.filter(|_| mark == RestoreMark::AWAITED);
        Err(advice.map_or(mark.rejection(), String::as_str).into())
    }

    pub(crate) fn acceptors(&self) -> Option<&AcceptorAdmin> {
        match &self.configuration {
            Configurations::Acceptors { acceptors, .. } => Some(acceptors),
            Configurations::Fixed(_) => None,
        }
    }

    pub(crate) fn upgrader(&self) -> Upgrader<'_> {
        let acceptors = self.acceptors();
        Upgrader { cluster: &self.cluster, node: &self.node, service: &self.service, acceptors }
    }
}

/// What `GET /configuration` shows, and whether it can be changed.
#[derive(Clone)]
#[allow(clippy::large_enum_variant, reason = "a node has one, and its fields are public")]
pub enum Configurations {
    /// A fixed configuration, taken from the deployment.
    Fixed(serde_json::Value),
    /// A configuration of acceptors, which an operator can change.
    Acceptors {
        /// The handle for administering the acceptors.
        acceptors: AcceptorAdmin,
        /// The garbage collector for their deleted keys.
        collector: CollectorView,
    },
}

/// The consensus protocol that a node runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, derive_more::Display)]
#[serde(rename_all = "lowercase")]
#[display(rename_all = "lowercase")]
pub enum Protocol {
    /// CASPaxos, which replicates each key as a separate register and has no leader.
    Caspaxos,
    /// Raft, in which a leader orders all writes in one replicated log.
    Raft,
}
