//! Implements openraft's network traits on top of `Peers`. `Network` creates a `LaneClient`, which
//! is an RPC client, for each target replica and *lane* (class of traffic: entries, control,
//! snapshots). Start at the `RaftNetworkV2` implementation, whose methods openraft calls.
//!
//! The client also applies rules that openraft lacks. A leader that has lost its quorum is
//! *silent*: it sends no entries or heartbeats. `Thrifty` delays and merges the messages that no
//! commit waits for. Entries that a snapshot has *covered* are not sent again.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::{Stream, TryStreamExt};
use identity::{ClusterId, ReplicaId};
use openraft::base::{BoxFuture, BoxStream};
use openraft::error::{NetworkError, ReplicationClosed, StreamingError};
use openraft::network::{Backoff, RPCOption, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{AppendResult, SnapshotResponse};
use openraft::storage::Snapshot;
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RaftNetworkFactory};
use os::{Throttle, lock};
use tokio::time::{Instant, sleep_until};

use super::election_order::ElectionOrder;
use super::message_size::MessageSizer;
use super::peers::{OwnPeers, RpcError};
use super::pipeline::{Follower, Pipeline};
use super::quorum_check::QuorumCheck;
use super::reachability::DISTANT;
use super::snapshot_sender::{Sender, send_snapshot};
use super::thrifty::{Append, Thrifty};
use super::url_changes::UrlChanges;
use crate::message::{AppendResponse, Call, Lane, Reply, VoteRequest};
use crate::settings::Settings;
use crate::state_machine::state::State;
use crate::storage::compaction::Retention;
use crate::storage::log::SharedLog;
use crate::storage::log_store::LogStore;
use crate::storage::machine_adapter::SnapshotRows;
use crate::storage::snapshot::Snapshots;
use crate::support::watch;
use crate::types::{
    AppendRequest, Member, SendError, TransferError, TransferRequest, Types, Vote, VoteResponse,
    unreachable,
};

/// Creates openraft's RPC clients, and holds the state that they share.
#[derive(Clone)]
pub struct Network {
    id: ReplicaId,
    /// This replica's log, which has its vote.
    log: SharedLog,
    /// The transport that delivers the messages.
    pub peers: OwnPeers,
    /// The applied state, whose membership has the current peer URLs.
    pub state: State,
    /// This replica's snapshots, for followers that are too far behind for entries.
    pub snapshots: Snapshots,
    /// Decides which followers get a snapshot instead of entries.
    pub retention: Arc<Retention>,
    /// Says when to withhold entries and heartbeats, so that followers can elect another leader.
    pub quorum: Arc<QuorumCheck>,
    /// Delays the pre-votes granted to this replica while a rival with a lower ID campaigns.
    pub precedence: Arc<ElectionOrder>,
    /// The interval between heartbeats.
    pub heartbeat: Duration,
    /// Decides which messages to a follower may be delayed and merged with later ones.
    pub thrifty: Arc<Thrifty>,
    /// The index of the entry that was appended last.
    pub appended: watch::Sender<Option<u64>>,
    /// Rate-limits the warning that a snapshot cannot be sent.
    pub snapshot_log: Arc<Throttle>,
    /// For each follower, the last log index covered by the latest snapshot sent to it.
    sent_snapshots: Arc<Mutex<BTreeMap<ReplicaId, u64>>>,
    /// Decides when clients switch to a member's changed peer URL.
    moves: Arc<Mutex<UrlChanges>>,
}

/// An RPC client for one replica and one lane.
pub struct LaneClient {
    network: Network,
    to: ReplicaId,
    /// The target's peer URL. openraft keeps a client when the URL changes, so the client itself
    /// switches to the new one: after a failed call, or when [`UrlChanges`] says so.
    url: Mutex<Arc<str>>,
    lane: Lane,
    sizing: Mutex<MessageSizer>,
}

const BACKOFF: Duration = Duration::from_millis(50);
/// The longest backoff before a snapshot is sent again. A retry is costly: much of the snapshot may
/// be transferred before the receiver finds that its disk is full.
const LONGEST_BACKOFF: Duration = Duration::from_secs(2);

impl Network {
    /// Creates the network of the replica that `settings` describes.
    pub fn new(
        settings: &Settings,
        peers: OwnPeers,
        state: &State,
        log: &LogStore,
        snapshots: &Snapshots,
    ) -> Network {
        let (members, own_log) = (state.clone(), log.log.clone());
        Network {
            id: settings.id,
            log: log.log.clone(),
            peers,
            state: state.clone(),
            snapshots: snapshots.clone(),
            retention: Retention::new(
                (state.clone(), log.log.clone()),
                snapshots.clone(),
                settings,
            ),
            quorum: Arc::new(QuorumCheck::new(settings.id, settings.election.max)),
            precedence: Arc::new(ElectionOrder::new(settings.id, settings.election.min)),
            heartbeat: settings.heartbeat,
            thrifty: Thrifty::new(
                settings.id,
                settings.heartbeat,
                move || members.members(),
                move || lock(&own_log).waiting_since(),
            ),
            appended: log.appended.clone(),
            snapshot_log: Arc::default(),
            sent_snapshots: Arc::default(),
            moves: Arc::default(),
        }
    }

    /// Creates the client for one replica and lane.
    fn way(&self, to: ReplicaId, member: &Member, lane: Lane) -> LaneClient {
        let url = Mutex::new(member.peer_url.as_str().into());
        LaneClient { network: self.clone(), to, url, lane, sizing: Mutex::default() }
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = LaneClient;

    async fn new_client(&mut self, target: ReplicaId, node: &Member) -> LaneClient {
        self.way(target, node, Lane::Log)
    }

    async fn new_heartbeat_client(&mut self, target: ReplicaId, node: &Member) -> LaneClient {
        self.way(target, node, Lane::Control)
    }

    async fn new_snapshot_client(&mut self, target: ReplicaId, node: &Member) -> LaneClient {
        self.way(target, node, Lane::Snapshot)
    }
}

impl LaneClient {
    fn url(&self) -> Arc<str> {
        let members = self.network.state.members();
        let mut url = lock(&self.url);
        if let Some(listed) = members.url(self.to).filter(|listed| *listed != &**url) {
            let is_voter = members.membership.voter_ids().any(|id| id == self.to);
            if lock(&self.network.moves).is_due(Instant::now(), &members.membership, is_voter) {
                *url = listed.into();
            }
        }
        url.clone()
    }

    async fn call(&self, lane: Lane, call: Call, timeout: Duration) -> Result<Reply, SendError> {
        let Network { peers, quorum, .. } = &self.network;
        if quorum.is_silent() && matches!(call, Call::Append(_) | Call::Snapshot(_)) {
            return Err(unreachable(
                "this leader has lost its quorum or its disk hangs, so it withholds entries and \
                 heartbeats",
            ));
        }
        let url = self.url();
        let reply = peers.call(self.to, &url, lane, call, timeout).await;
        if reply.is_err()
            && let Some(url) = self.network.state.members().url(self.to)
        {
            *lock(&self.url) = url.into();
        }
        match reply {
            Ok(Reply::OtherCluster { held }) => {
                Err(unreachable(&other_cluster(self.to, held, peers.cluster().get())))
            }
            Ok(mut reply) => {
                reply.disown_vote(self.network.id, || lock(&self.network.log).term());
                Ok(reply)
            }
            Err(RpcError::NotSent(why)) => Err(unreachable(&why)),
            Err(RpcError::MaybeDelivered(why)) => Err(NetworkError::from_string(why).into()),
        }
    }

    /// Sends entries, except those that the follower got with a snapshot. A snapshot carries the
    /// current state, but openraft resumes from an older entry, which may be 64 MiB further back.
    async fn append_to_log(&self, rpc: AppendRequest) -> Result<AppendResponse, SendError> {
        let Network { retention, sent_snapshots, .. } = &self.network;
        let matched = rpc.prev_log_id.as_ref().map(|id| id.index);
        if !rpc.entries.is_empty() && retention.is_snapshot_better(matched) {
            // openraft switches to a snapshot once these entries are due to be purged.
            let why = "the follower is so far behind that it gets a snapshot instead";
            return Err(unreachable(why));
        }
        let covered = self.covered();
        let skipped = rpc.entries.partition_point(|entry| Some(entry.log_id.index) <= covered);
        if let Some(prev) = rpc.entries[..skipped].last() {
            // As for any message, the follower checks that it has `prev`, so skipping is safe.
            let (prev_log_id, entries) = (Some(prev.log_id), rpc.entries[skipped..].to_vec());
            match Box::pin(self.send_entries(AppendRequest { prev_log_id, entries, ..rpc })).await?
            {
                // The follower lacks `prev` after all, so send the whole request below.
                AppendResponse::Conflict => drop(lock(sent_snapshots).remove(&self.to)),
                response => return Ok(response),
            }
        }
        self.send_entries(rpc).await
    }

    /// Sends one AppendEntries request, and records its size and latency for sizing later ones.
    async fn send_entries(&self, rpc: AppendRequest) -> Result<AppendResponse, SendError> {
        let (thrifty, began) = (&self.network.thrifty, Instant::now());
        let append = Append::new(began, self.to, &rpc);
        let call = Call::Append(rpc);
        let bytes = call.size_bytes();
        thrifty.note_sent(&append);
        // Add two round trips, or every message to a follower that is a second away would time out.
        // The scenario `proxies` of the long-running test `links` covers that.
        let round_trip = self.network.quorum.reachability.distance(self.to);
        let timeout = lock(&self.sizing).timeout(began, bytes) + 2 * round_trip;
        let response = self.append(call, timeout).await;
        let ended = Instant::now();
        lock(&self.sizing).note_end(began..ended, bytes, response.is_ok());
        thrifty.note_end(ended, &append, bytes, response.as_ref().ok());
        response
    }

    /// Sends a heartbeat. Its timeout is short, because a lost heartbeat holds up the next one.
    async fn heartbeat(
        &self,
        rpc: AppendRequest,
        limit: Duration,
    ) -> Result<AppendResponse, SendError> {
        let Network { quorum, heartbeat, thrifty, .. } = &self.network;
        while let Some(due) = thrifty.delay_heartbeat(Instant::now(), self.to) {
            sleep_until(due).await;
        }
        let timeout = *heartbeat + 2 * quorum.reachability.round_trip(self.to);
        thrifty.note_heartbeat_sent(Instant::now(), self.to);
        let response = self.append(Call::Append(rpc), timeout.min(limit)).await;
        let is_success = matches!(response, Ok(AppendResponse::Success));
        thrifty.note_heartbeat_end(Instant::now(), self.to, is_success);
        response
    }

    async fn append(&self, call: Call, timeout: Duration) -> Result<AppendResponse, SendError> {
        let can_conflict = matches!(&call, Call::Append(rpc) if rpc.prev_log_id.is_some());
        match self.call(self.lane, call, timeout).await? {
            Reply::Appended(response @ AppendResponse::Conflict) if can_conflict => Ok(response),
            Reply::Appended(
                response @ (AppendResponse::Success | AppendResponse::HigherVote(_)),
            ) => Ok(response),
            // An immediate retry would be rejected too, and "unreachable" makes openraft back off.
            Reply::Refused(why) => Err(unreachable(&why)),
            other => Err(self.unexpected(other)),
        }
    }

    fn unexpected(&self, reply: Reply) -> SendError {
        let why = match reply {
            Reply::Refused(why) => why,
            other => format!("unexpected response from replica {}: {other:?}", self.to),
        };
        NetworkError::from_string(why).into()
    }
}

impl Follower for LaneClient {
    fn is_distant(&self) -> bool {
        self.network.quorum.reachability.distance(self.to) >= DISTANT
    }

    fn max_bytes(&self) -> Option<usize> {
        lock(&self.sizing).max_bytes()
    }

    fn covered(&self) -> Option<u64> {
        lock(&self.network.sent_snapshots).get(&self.to).copied()
    }

    fn send(&self, rpc: AppendRequest) -> BoxFuture<'_, Result<AppendResponse, SendError>> {
        Box::pin(self.append_to_log(rpc))
    }
}

/// The error message for when replica `to` reports that it belongs to another cluster, `held`.
pub fn other_cluster(to: ReplicaId, held: Option<ClusterId>, own: Option<ClusterId>) -> String {
    let name = |cluster: Option<ClusterId>| {
        cluster.map_or_else(|| "none yet".to_owned(), |cluster| cluster.to_string())
    };
    format!(
        "replica {to} belongs to cluster {}, and this replica to cluster {}; stop whichever has \
         the data of another cluster, and move that data away",
        name(held),
        name(own)
    )
}

/// Converts a vote request for the wire. It omits which leader began a leadership transfer, because
/// the voter derives that from the candidate's term.
fn to_wire(request: openraft::raft::VoteRequest<Types>) -> VoteRequest {
    let openraft::raft::VoteRequest { vote, last_log_id, leadership_transfer_from } = request;
    VoteRequest { vote, last_log_id, leadership_transfer: leadership_transfer_from.is_some() }
}

/// A follower's responses to a stream of AppendEntries requests.
type FollowerResponses<'s> = BoxStream<'s, Result<AppendResult<Types>, SendError>>;

impl RaftNetworkV2<Types> for LaneClient {
    type SnapshotData = SnapshotRows;

    async fn append_entries(
        &mut self,
        rpc: AppendRequest,
        option: RPCOption,
    ) -> Result<AppendResult<Types>, SendError> {
        let (prev, last) = (rpc.prev_log_id, rpc.last_log_id());
        let response = match self.lane {
            Lane::Log => self.append_to_log(rpc).await?,
            Lane::Control | Lane::Read | Lane::Forward | Lane::Members | Lane::Snapshot => {
                self.heartbeat(rpc, option.hard_ttl()).await?
            }
        };
        Ok(response.into_stream_result(prev, last).map_err(Into::into))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<FollowerResponses<'s>, SendError>>
    where
        S: Stream<Item = AppendRequest> + OptionalSend + Unpin + 'static,
    {
        if self.lane != Lane::Log {
            return stream_append_sequential(self, input, option);
        }
        let way: &'s LaneClient = self;
        let (thrifty, appended) = (way.network.thrifty.clone(), way.network.appended.subscribe());
        let answers = Pipeline::new(way.to, way, thrifty, input, appended).answers();
        let answers: FollowerResponses<'s> =
            Box::pin(answers.map_ok(|result| result.map_err(Into::into)));
        Box::pin(std::future::ready(Ok(answers)))
    }

    async fn vote(
        &mut self,
        rpc: openraft::raft::VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse, SendError> {
        match self.call(Lane::Control, Call::Vote(to_wire(rpc)), option.hard_ttl()).await? {
            Reply::Voted(response) => Ok(response),
            other => Err(self.unexpected(other)),
        }
    }

    async fn pre_vote(
        &mut self,
        rpc: openraft::raft::VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse, SendError> {
        let term = rpc.vote.leader_id.term;
        match self.call(Lane::Control, Call::PreVote(to_wire(rpc)), option.hard_ttl()).await? {
            Reply::PreVoted(response) => {
                if response.vote_granted {
                    self.network.precedence.give_way(term).await;
                }
                Ok(response)
            }
            other => Err(self.unexpected(other)),
        }
    }

    async fn transfer_leader(
        &mut self,
        rpc: TransferRequest,
        option: RPCOption,
    ) -> Result<Result<(), TransferError>, SendError> {
        match self.call(Lane::Control, Call::TransferLeader(rpc), option.hard_ttl()).await? {
            Reply::Transferred(response) => Ok(response),
            other => Err(self.unexpected(other)),
        }
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        Snapshot { meta, snapshot }: SnapshotOf<Types, SnapshotRows>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let Network { state, snapshots, retention, snapshot_log, .. } = &self.network;
        let call =
            |call, timeout| Box::pin(self.call(self.lane, call, timeout)) as BoxFuture<'_, _>;
        let sender = Sender { to: self.to, state, snapshots, retention, snapshot_log, call: &call };
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = send_snapshot(sender, vote, meta, snapshot) => {
                let (vote, last) = sent?;
                lock(&self.network.sent_snapshots).extend(last.map(|id| (self.to, id.index)));
                Ok(SnapshotResponse::new(vote))
            }
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(match self.lane {
            Lane::Snapshot => {
                let next = |pause: &Duration| Some(LONGEST_BACKOFF.min(2 * *pause));
                Backoff::new(std::iter::successors(Some(BACKOFF), next))
            }
            Lane::Log | Lane::Control | Lane::Read | Lane::Forward | Lane::Members => {
                Backoff::new(std::iter::repeat(BACKOFF))
            }
        })
    }
}
