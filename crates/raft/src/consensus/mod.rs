//! The running Raft algorithm. All calls into openraft go through [`Consensus`].
//!
//! openraft calls back through three adapters: `storage/log_store.rs`, `storage/machine_adapter.rs`
//! and `transport/network.rs`.
//!
//! The methods are thin wrappers in three groups: those that observe the algorithm, those that pass
//! it other replicas' messages, and those that start an action. They convert openraft's errors, so
//! that a caller can distinguish a proposal that was not appended from one whose outcome is
//! unknown. *Metrics* are openraft's snapshot of its own state, not those of Prometheus.

mod config;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use identity::ReplicaId;
use kv::{LogPosition, RequestError};
use openraft::async_runtime::Instant as _;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::error::{ClientWriteError, Fatal, InitializeError, LinearizableReadError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::metrics::RaftServerMetrics;
use openraft::raft::{ClientWriteResponse, ReadPolicy};
use openraft::storage::Snapshot;
use openraft::{Raft, RaftState};
use tokio::time::{Instant, timeout_at};

use crate::message::{AppendResponse, NotLeader, VoteRequest};
use crate::state_machine::state::{State, position};
use crate::storage::log_store::LogStore;
use crate::storage::machine_adapter::{SnapshotRows, StateMachine};
use crate::support::watch;
use crate::transport::network::Network;
use crate::types::reports::Position;
use crate::types::{
    AppendRequest, Member, Membership, MembershipChange, Metrics, Request, Response, SnapshotMeta,
    StoredMembership, TransferError, TransferRequest, Types, Vote, VoteResponse, position_of,
};

pub use config::config;

/// A handle on the Raft algorithm of one replica.
#[derive(Clone)]
pub struct Consensus {
    raft: Raft<Types, StateMachine>,
    state: State,
    /// Wakes its waiters only when leadership changes. openraft's own metrics channel would wake
    /// them at every message from a leader.
    leadership: watch::Sender<Leadership>,
    /// The current term, which any thread can read without a lock.
    term: Arc<AtomicU64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Leadership {
    leader: Option<ReplicaId>,
    is_leading: bool,
}

impl Leadership {
    fn of(metrics: &RaftServerMetrics<Types>) -> Leadership {
        Leadership { leader: metrics.current_leader, is_leading: metrics.state.is_leader() }
    }
}

/// The algorithm has stopped, or could not start.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Stopped(String);

fn stopped(error: impl ToString) -> Stopped {
    Stopped(error.to_string())
}

/// An entry that is committed and applied.
pub struct Committed {
    pub position: LogPosition,
    pub response: Response,
}

/// The outcome of a proposal. `Err(NotLeader)` means that nothing was appended. The inner
/// `RequestError` says that the proposal failed, or that its outcome is unknown.
pub type Proposed = Result<Result<Committed, RequestError>, NotLeader>;

/// The state that determines when this replica campaigns next.
pub struct ElectionState {
    pub is_leading: bool,
    pub is_candidate: bool,
    /// When this replica last heard from a leader or voted.
    pub since: Option<Instant>,
    pub leader: Option<ReplicaId>,
    pub voters: Vec<ReplicaId>,
}

/// Methods that start the algorithm and observe its state.
impl Consensus {
    /// Must be called within [`Runtime::scope`](crate::Runtime::scope). `term` is the stored term.
    pub async fn start(
        id: ReplicaId,
        config: openraft::Config,
        network: Network,
        log: LogStore,
        machine: StateMachine,
        term: u64,
    ) -> Result<Consensus, Stopped> {
        let state = network.state.clone();
        let raft = Raft::new(id, Arc::new(config), network, log, machine).await.map_err(stopped)?;
        let metrics = raft.server_metrics();
        let leadership = watch::Sender::new(Leadership::of(&metrics.borrow_watched()));
        let term = Arc::new(AtomicU64::new(term));
        tokio::task::spawn_local(track_leadership(metrics, leadership.clone(), term.clone()));
        Ok(Consensus { raft, state, leadership, term })
    }

    /// A copy of all metrics. The other methods are cheaper.
    pub fn metrics(&self) -> Metrics {
        self.with_metrics(Metrics::clone)
    }

    /// Reads the metrics. openraft cannot update them until `read` returns.
    pub(crate) fn with_metrics<T>(&self, read: impl FnOnce(&Metrics) -> T) -> T {
        read(&self.raft.metrics().borrow_watched())
    }

    /// Reads the newest membership in the Raft log. openraft cannot update it until `read` returns.
    pub(crate) fn with_membership<T>(&self, read: impl FnOnce(&Membership) -> T) -> T {
        read(self.raft.server_metrics().borrow_watched().membership_config.membership())
    }

    pub(crate) fn term(&self) -> u64 {
        self.term.load(Ordering::Relaxed)
    }

    pub(crate) fn vote(&self) -> Vote {
        self.raft.server_metrics().borrow_watched().vote
    }

    /// The last elected leader that this replica knows of. It may have lost its quorum since.
    pub fn elected(&self) -> Option<ReplicaId> {
        self.leadership.get().leader
    }

    pub(crate) fn is_leading(&self) -> bool {
        self.leadership.get().is_leading
    }

    /// Waits until `fits` accepts [`Consensus::elected`]. Hangs once the algorithm has stopped.
    pub(crate) async fn until_elected(&self, fits: impl Fn(Option<ReplicaId>) -> bool) {
        self.leadership.subscribe().wait_until(|now| fits(now.leader)).await;
    }

    /// Waits until `fit` accepts the metrics or the algorithm stops. Each message wakes the caller.
    pub(crate) async fn until_metrics(&self, fit: impl Fn(&Metrics) -> bool) {
        self.raft.metrics().wait_until(fit).await;
    }

    pub(crate) async fn until_leading(&self) {
        self.leadership.subscribe().wait_until(|now| now.is_leading).await;
    }

    /// The URL of a member's peer listener. It may be in the Raft log and not yet applied.
    pub(crate) fn url_of(&self, id: ReplicaId) -> Option<String> {
        let applied = self.state.members().url(id).map(str::to_owned);
        applied.or_else(|| self.with_membership(|it| Some(it.get_node(&id)?.peer_url.clone())))
    }

    /// The newest membership in the Raft log. Unlike the metrics, it never lags.
    pub(crate) async fn effective_membership(&self) -> Result<StoredMembership, Stopped> {
        self.inspect(|state| StoredMembership::clone(state.membership_state.effective())).await
    }

    pub(crate) async fn election_state(&self) -> Result<ElectionState, Stopped> {
        self.inspect(|state| {
            let vote = state.vote_ref();
            ElectionState {
                is_leading: state.server_state.is_leader(),
                is_candidate: state.server_state.is_candidate(),
                since: state.vote_last_modified().map(|at| Instant::now() - at.elapsed()),
                leader: vote.committed.then_some(vote.leader_id.voted_for),
                voters: state.membership_state.effective().voter_ids().collect(),
            }
        })
        .await
    }

    /// The oldest entry whose term is known, followed by the last entry of each recent term.
    pub(crate) async fn term_ends(&self) -> Result<Vec<Position>, Stopped> {
        self.inspect(term_ends).await
    }

    async fn inspect<T: Send + 'static>(
        &self,
        read: fn(&RaftState<Types>) -> T,
    ) -> Result<T, Stopped> {
        self.raft.with_raft_state(read).await.map_err(stopped)
    }
}

/// Handlers for the messages of other replicas.
impl Consensus {
    /// Responds once the vote and the entries up to the request's last one are durable. So a
    /// heartbeat does not wait for the entries of earlier requests to reach the disk.
    pub(crate) async fn append_entries(
        &self,
        request: AppendRequest,
    ) -> Result<AppendResponse, Stopped> {
        let result = self.raft.append_entries(request).await.map_err(stopped)?;
        Ok(result.map_err(Into::into).into())
    }

    pub(crate) async fn request_vote(&self, request: VoteRequest) -> Result<VoteResponse, Stopped> {
        let mut converted = openraft::raft::VoteRequest::new(request.vote, request.last_log_id);
        if request.leadership_transfer {
            let current = self.inspect(|state| *state.vote_ref()).await?;
            converted.leadership_transfer_from =
                request.is_authorized_by(current).then_some(current);
        }
        self.raft.vote(converted).await.map_err(stopped)
    }

    pub(crate) async fn request_pre_vote(
        &self,
        request: VoteRequest,
    ) -> Result<VoteResponse, Stopped> {
        let converted = openraft::raft::VoteRequest::new(request.vote, request.last_log_id);
        self.raft.pre_vote(converted).await.map_err(stopped)
    }

    pub(crate) async fn handle_transfer(
        &self,
        request: TransferRequest,
    ) -> Result<Result<(), TransferError>, Stopped> {
        self.raft.handle_transfer_leader(request).await.map_err(stopped)
    }

    /// Returns this replica's vote, which is higher than `vote` if it has rejected the snapshot.
    pub(crate) async fn install_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        snapshot: SnapshotRows,
    ) -> Result<Vote, Stopped> {
        let response = self.raft.install_full_snapshot(vote, Snapshot { meta, snapshot }).await;
        Ok(response.map_err(stopped)?.vote)
    }
}

/// Actions that this replica initiates. The methods without a result do nothing once the algorithm
/// has stopped, which the metrics report.
impl Consensus {
    /// Writes the first entry and campaigns, unless another member's log has arrived first.
    pub async fn bootstrap(&self, members: BTreeMap<ReplicaId, Member>) -> Result<(), Stopped> {
        match self.raft.initialize(members).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(error) => Err(stopped(error)),
        }
    }

    /// Starts an election. Does nothing on a learner.
    pub(crate) async fn campaign(&self, with_pre_vote: bool) {
        let _ = self.raft.trigger().elect(with_pre_vote).await;
    }

    pub(crate) async fn send_heartbeats(&self) -> Result<(), Stopped> {
        self.raft.trigger().heartbeat().await.map_err(stopped)
    }

    /// Starts openraft's own leadership transfer. Only a deliberate bug for tests uses it.
    pub(crate) async fn start_transfer(&self, to: ReplicaId) {
        let _ = self.raft.trigger().transfer_leader(to).await;
    }

    /// Starts building a snapshot, unless one is already being built.
    pub(crate) async fn start_snapshot(&self) {
        let _ = self.raft.trigger().snapshot().await;
    }

    pub(crate) async fn start_purge(&self, upto: u64) {
        let _ = self.raft.trigger().purge_log(upto).await;
    }

    /// Appends an entry, and waits until it is committed and applied.
    pub async fn propose(&self, request: Request, deadline: Instant) -> Proposed {
        outcome(self.raft.client_write(request), deadline).await
    }

    /// As [`Consensus::propose`], but the entry is appended in this term or not at all.
    pub(crate) async fn propose_in(
        &self,
        term: u64,
        request: Request,
        deadline: Instant,
    ) -> Proposed {
        let write = async {
            let (responder, result) = ProgressResponder::complete_only();
            self.raft.write(request).with_leader(term).responder(responder).await?;
            result.await.map_err(|_| Fatal::Stopped)?.map_err(RaftError::APIError)
        };
        outcome(write, deadline).await
    }

    /// Changes the members, through a joint configuration if the voters change (§6).
    pub(crate) async fn change_members(
        &self,
        change: MembershipChange,
        deadline: Instant,
    ) -> Proposed {
        // `false` is `retain`: a removed voter does not stay on as a learner.
        outcome(self.raft.change_membership(change, false), deadline).await
    }

    /// Confirms leadership with a round of heartbeats. Returns the entry that must be applied
    /// before serving any read that began before this call (§6.4 of the dissertation).
    pub(crate) async fn read_index(&self) -> Result<LogPosition, NotLeader> {
        self.read_index_by(ReadPolicy::ReadIndex).await
    }

    /// Returns the read index without sending heartbeats, if a quorum has responded recently.
    /// "Recently" depends on clocks, so the caller must confirm leadership in another way.
    pub(crate) async fn unconfirmed_read_index(&self) -> Option<LogPosition> {
        self.read_index_by(ReadPolicy::LeaseRead).await.ok()
    }

    async fn read_index_by(&self, policy: ReadPolicy) -> Result<LogPosition, NotLeader> {
        match self.raft.get_read_linearizer(policy).await {
            Ok(linearizer) => Ok(position(linearizer.read_log_id().log_id())),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(NotLeader(forward.leader_id))
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))
            | Err(RaftError::Fatal(_)) => Err(NotLeader(None)),
        }
    }
}

/// Forwards changes of leader and term. Ends when the algorithm stops, and does not keep it alive.
async fn track_leadership(
    mut metrics: watch::Receiver<RaftServerMetrics<Types>>,
    leadership: watch::Sender<Leadership>,
    term: Arc<AtomicU64>,
) {
    loop {
        {
            let metrics = metrics.borrow_and_update();
            term.fetch_max(metrics.vote.leader_id.term, Ordering::Relaxed);
            leadership.send_if_different(Leadership::of(&metrics));
        }
        if !metrics.changed().await {
            return;
        }
    }
}

type WriteResult = Result<ClientWriteResponse<Types>, RaftError<Types, ClientWriteError<Types>>>;

async fn outcome(write: impl Future<Output = WriteResult>, deadline: Instant) -> Proposed {
    let unknown = |why: &str| Ok(Err(RequestError::Unknown(why.into())));
    let Ok(result) = timeout_at(deadline, write).await else {
        return unknown(
            "no quorum of replicas confirmed the write in time; it may still take effect",
        );
    };
    match result {
        Ok(written) => {
            Ok(Ok(Committed { position: position(&written.log_id), response: written.data }))
        }
        Err(RaftError::APIError(error)) => match error {
            ClientWriteError::ForwardToLeader(forward) => Err(NotLeader(forward.leader_id)),
            ClientWriteError::LogEntryDiscarded(_) => {
                unknown("the leader changed during the write; it may have taken effect")
            }
            ClientWriteError::ChangeMembershipError(_)
            | ClientWriteError::PreconditionFailed(_) => {
                Ok(Err(RequestError::Failed(error.to_string())))
            }
        },
        Err(RaftError::Fatal(error)) => {
            unknown(&format!("the replica has stopped: {error}; it may have taken effect"))
        }
    }
}

/// Implements `Consensus::term_ends`. From the end of the log, it finds the last entry of each
/// earlier term by binary search.
fn term_ends(state: &RaftState<Types>) -> Vec<Position> {
    const MAX_TERMS: usize = 64;
    let (ids, mut ends) = (&state.log_ids, Vec::new());
    let mut next = ids.last().copied().map(position_of);
    while let Some((term, index)) = next.filter(|_| ends.len() < MAX_TERMS) {
        ends.push((term, index));
        let (mut low, mut high) = (ids.purged().map_or(0, |it| it.index), index);
        next = None;
        while low < high {
            let middle = low.midpoint(high);
            match ids.get(middle).map(position_of).filter(|it| it.0 < term) {
                Some(earlier) => (next, low) = (Some(earlier), middle + 1),
                None => high = middle,
            }
        }
    }
    if next.is_none() {
        ends.push(ids.purged().copied().or(ids.get(0)).map_or_default(position_of));
    }
    ends.reverse();
    ends
}
