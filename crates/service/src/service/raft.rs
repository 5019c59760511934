//! What a [`Service`](super::Service) offers only on Raft: the members, and scans of the replica.
//!
//! A *member* is a node of the Raft cluster, and the *replica* is this node's Raft instance.
//! Requests call `admit(0)` to take a slot in the limit on requests in flight, with no bytes of
//! values.

use std::sync::Arc;

use identity::Raise;
use kv::RequestError;
use kv::v2::Event;
use raft::{ChangeError, Changed, MemberChange, Replica, ReplicaId, State};

use crate::consensus::raft_loop::{Task, name_silent};
use crate::limits::admission::{Admission, Admitter};
use crate::node::context::DEFAULT_REQUEST_TIMEOUT;
use crate::v2::raft_keyspace::ReplicaKeyspace;
use crate::v3::V3;

/// This node's replica, with its v2 and v3 keyspaces.
#[derive(Clone)]
pub struct RaftBackend {
    pub v3: V3,
    pub(super) keys: Arc<ReplicaKeyspace>,
    /// Must pass before a member is added through this node. Its error says what the node lacks.
    pub before_adding: Arc<dyn Fn() -> Result<(), String> + Send + Sync>,
    admitter: Arc<Admitter>,
}

/// A member of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MemberView {
    /// The ID that Raft and membership changes use for this member.
    pub id: ReplicaId,
    /// The node's name, which is empty until the node has started once.
    pub name: String,
    /// The base URL of its peer listener.
    pub peer_url: String,
    /// The base URL of its client listener, once it is known.
    pub client_url: Option<String>,
    /// False for a learner.
    pub is_voter: bool,
    /// True for at most one member.
    pub is_leader: bool,
}

impl RaftBackend {
    pub fn new(keys: ReplicaKeyspace, v3: V3, admitter: Arc<Admitter>) -> Self {
        RaftBackend { v3, keys: Arc::new(keys), before_adding: Arc::new(|| Ok(())), admitter }
    }

    pub fn replica(&self) -> &Replica {
        self.v3.replica()
    }

    /// Converts the v2 events after `index`. `None` if this replica no longer has them all.
    pub fn events_after<T>(&self, index: u64, convert: fn(&Event) -> T) -> Option<Vec<T>> {
        self.keys.feed.hub.events_after(index, convert)
    }

    /// The members that this replica knows, ordered by ID.
    pub fn members(&self) -> Vec<MemberView> {
        let leader = self.replica().leader().filter(|_| self.replica().hears_leader());
        let members = self.replica().state().members();
        let voters: Vec<u64> = members.membership.voter_ids().collect();
        let view = |(id, member): (&u64, &raft::Member)| {
            let profile = members.profiles.get(id);
            MemberView {
                id: *id,
                name: profile.map_or_default(|profile| profile.name.clone()),
                peer_url: member.peer_url.clone(),
                client_url: profile.and_then(|it| it.client_urls().next()).map(str::to_owned),
                is_voter: voters.contains(id),
                is_leader: leader == Some(*id),
            }
        };
        members.membership.nodes().map(view).collect()
    }

    /// Changes the membership on the replica's event loop, and waits for the result.
    pub async fn change_members(&self, change: MemberChange) -> Result<Changed, ChangeError> {
        if matches!(change, MemberChange::Add { .. }) {
            (self.before_adding)().map_err(ChangeError::Conflict)?;
        }
        let Admission { timeout, permit, .. } = self.admitter.admit(0).await?;
        self.keys.raft.ask(timeout, |reply| Task::ChangeMembersV2(change, permit, reply)).await?
    }

    /// Raises a cluster-wide number that never falls: the feature level, the lowest index for new
    /// writes, or the state of a restore.
    pub async fn raise(&self, raise: Raise) -> Result<(), ChangeError> {
        let _admitted = self.admitter.admit(0).await?;
        self.keys.raft.ask(DEFAULT_REQUEST_TIMEOUT, |reply| Task::Raise(raise, reply)).await?
    }

    /// Waits until the replica has applied every acknowledged write.
    pub async fn catch_up(&self) -> Result<(), RequestError> {
        let Admission { timeout, permit, .. } = self.admitter.admit(0).await?;
        let caught_up = self.keys.raft.catch_up(timeout, permit).await;
        caught_up.map(drop).map_err(|error| name_silent(self.replica(), error))
    }

    /// Reads the applied state on a thread that may block. It takes one of the few slots for reads
    /// of many keys.
    pub async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce(State) -> Result<T, RequestError> + Send + 'static,
    ) -> Result<T, RequestError> {
        let (permit, state) = (self.admitter.scan_permit(0).await?, self.replica().state().clone());
        self.admitter.context.blocking(permit, move || read(state)).await?
    }
}
