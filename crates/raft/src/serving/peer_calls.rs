//! Serves the calls of other replicas, and sends calls to the leader, which may be this replica.
//! Start at `answer` for the first, and at `at_leader` for the second. A *publication* is a
//! member's nonce, name and client URLs, which the leader records in the Raft log.

use std::time::Duration;

use identity::ReplicaId;
use kv::v2::Indexed;
use kv::{KeyResponse, RequestError};
use os::lock;
use tokio::time::{Instant, sleep};

use super::displacement::is_served_while_displaced;
use crate::feature_levels::LEVEL_3;
use crate::leadership::placement::preferences::FollowerReport;
use crate::message::{Announcement, Call, Lane, LeadershipCall, PeerRequest, PeerResponse, Reply};
use crate::replica::Replica;
use crate::transport::peers::RpcError;
use crate::transport::reachability::Contact;
use crate::types::command::Output;
use crate::types::envelope::{Envelope, UnknownMessage};
use crate::types::{Publication, Published};
use crate::write::leader::PAUSE;

/// How long a deposed leader may take to respond to calls that it has already served.
const LAST_ANSWERS: Duration = Duration::from_millis(150);
/// A replica with a full disk records a peer's new generation (store version) only after the peer
/// has restarted, or once the record is this many generations behind (about ten minutes).
const MARKS_MISSED: u64 = 600;
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a request fails while no replica accepts it as the leader.
pub const NO_LEADER: &str = "no leader with a quorum is known";

impl Replica {
    /// Serves a validated call, other than a client's command. `Err` is the reply that rejects it.
    #[expect(clippy::result_large_err, reason = "`Ok` is just as large")]
    pub(crate) async fn answer(&self, from: ReplicaId, call: Call) -> Result<Reply, Reply> {
        let deadline = |timeout_ms: u32| Instant::now() + Duration::from_millis(timeout_ms.into());
        if self.is_displaced() && !is_served_while_displaced(&call) {
            return Err(refused(storage::DISPLACED));
        }
        // A full replica rejects the call, but keeps its leader, and catches up once it has space.
        if !self.has_space_for(from, &call) {
            let why = self.state.disk().why_full();
            if self.warnings.full_disk.is_due("") {
                log::warn!("replica {}: rejecting new log entries: {why}", self.settings.id);
            }
            return Err(refused(why));
        }
        Ok(match call {
            Call::Append(rpc) => Reply::Appended(self.append_in_steps(rpc).await.map_err(refused)?),
            Call::Vote(rpc) => {
                Reply::Voted(self.consensus.request_vote(rpc).await.map_err(refused)?)
            }
            Call::PreVote(rpc) => {
                Reply::PreVoted(self.failover.answer_pre_vote(rpc).await.map_err(refused)?)
            }
            Call::TransferLeader(rpc) => {
                let response = self.consensus.handle_transfer(rpc).await;
                Reply::Transferred(response.map_err(refused)?)
            }
            Call::Snapshot(chunk) => Reply::Snapshot(self.take(chunk).await.map_err(refused)?),
            Call::ReadIndex => {
                self.thrifty.note_reader(Instant::now(), from);
                Reply::ReadIndex(self.read_index_for(from).await?)
            }
            Call::Execute { request, timeout_ms } => {
                self.serve_request(from, request, deadline(timeout_ms)).await?
            }
            Call::Submit { .. } => unreachable!("commands go in batches"),
            Call::Change { change, timeout_ms } => {
                Reply::Changed(self.change_members(&change, deadline(timeout_ms)).await?)
            }
            Call::Raise { raise, timeout_ms } => {
                Reply::Changed(self.append_raise(raise, deadline(timeout_ms)).await?)
            }
            Call::Publish(publication) => {
                let published = self.publish(publication, Instant::now() + PUBLISH_TIMEOUT);
                Reply::Published(published.await?.map_err(refused)?)
            }
            Call::Join(publication) => {
                let noted = self.note(publication, Instant::now() + PUBLISH_TIMEOUT);
                Reply::Joined(noted.await.map_err(refused)?)
            }
            Call::Hello => {
                if self.state.members().url(from).is_some() {
                    self.thrifty.note_watcher(Instant::now(), from);
                }
                Reply::Noted
            }
            Call::Identify => Reply::Identity(self.identity()),
            Call::Probe => self.answer_probe(from),
            Call::Announce(announcement) => {
                self.note_announced(from, announcement).await.map_err(refused)?
            }
        })
    }

    /// Serves a request other than a forwarded write.
    #[expect(clippy::result_large_err, reason = "`Ok` is just as large")]
    async fn serve_request(
        &self,
        from: ReplicaId,
        request: PeerRequest,
        deadline: Instant,
    ) -> Result<Reply, Reply> {
        let respond = |response: PeerResponse| {
            let output = Output::Envelope(Envelope::seal(&response));
            Reply::Executed(Ok(Box::new(Indexed::new(output, 0, None))))
        };
        match request {
            PeerRequest::Priority(priority)
            | PeerRequest::Leadership(LeadershipCall::Priority(priority)) => {
                self.placement.note_report(from, FollowerReport { priority, unreached: 0 });
            }
            PeerRequest::Standing { priority, unreached } => {
                self.placement.note_report(from, FollowerReport { priority, unreached });
            }
            PeerRequest::Pin(term) | PeerRequest::Leadership(LeadershipCall::Pin(term)) => {
                self.placement.pin(term);
            }
            PeerRequest::RestartCountdowns => self.state.restart_countdowns(),
            PeerRequest::TokenUses(ref uses) => self.token_uses.note(uses, Instant::now()),
            PeerRequest::TokenAge(token) => {
                let age = self.token_uses.age(token, Instant::now());
                return Ok(respond(PeerResponse::TokenAge(age)));
            }
            PeerRequest::Revoke(last) => {
                let index = Box::pin(self.revoke_writes(last, deadline)).await.map_err(refused)?;
                return Ok(respond(PeerResponse::Revoked(index)));
            }
            PeerRequest::CallBack => {
                return Ok(respond(PeerResponse::CalledBack(self.can_call(from).await)));
            }
            PeerRequest::Members(request) => {
                let changed = Box::pin(self.serve_member_request(&request, deadline));
                return Ok(Reply::Changed(changed.await?));
            }
            PeerRequest::Repair(call) => {
                return Ok(Box::pin(self.serve_repair(from, call, deadline)).await?);
            }
            PeerRequest::Unknown(_) => return Err(refused(UnknownMessage)),
            PeerRequest::Write { .. } => unreachable!("commands go in batches"),
        }
        Ok(match request {
            PeerRequest::Leadership(_) => Reply::Noted,
            _ => respond(PeerResponse::Recorded),
        })
    }

    /// Stops delaying entries to a follower that has forwarded a write, since it waits to apply it.
    pub(crate) fn note_forwarder(&self, from: ReplicaId) {
        match self.state.feature_level() >= LEVEL_3 {
            true => self.thrifty.note_writer(Instant::now(), from),
            false => self.thrifty.note_reader(Instant::now(), from),
        }
    }

    /// Whether this replica has space for a call. With a full disk it records few of the
    /// generations that other members announce each second, because they would use up the reserve.
    fn has_space_for(&self, from: ReplicaId, call: &Call) -> bool {
        match call {
            Call::Append(rpc) => self.has_room_for(rpc, &self.account_for(rpc)),
            Call::Snapshot(chunk) => self.has_memory_for_snapshot(chunk.total_bytes),
            Call::Announce(Announcement { generation, .. }) if self.state.is_disk_full() => {
                let generations = &lock(&self.log).generations;
                let known = generations.of(from);
                !generations.is_new(from, *generation)
                    || generation.tag != known.tag
                    || generation.count > known.count + MARKS_MISSED
            }
            _ => true,
        }
    }

    /// Sends a call to the leader, and keeps looking for one until the deadline. `call` gets the
    /// remaining time in milliseconds.
    pub(crate) async fn at_leader(
        &self,
        deadline: Instant,
        lane: Lane,
        call: impl Fn(u32) -> Call,
    ) -> Result<Reply, RequestError> {
        let me = self.settings.id;
        let mut leader = self.leader();
        loop {
            let timeout = deadline.saturating_duration_since(Instant::now());
            let call = call(timeout.as_millis() as u32);
            let reply = match leader.filter(|leader| *leader != me) {
                None => Ok(Box::pin(self.answer(me, call)).await.unwrap_or_else(|reply| reply)),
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

    /// Asks the leader to record a member's publication. An unknown member, or one with another
    /// store, is rejected here without an entry, so that non-members cannot fill the Raft log. That
    /// rejection may rest on outdated state, in which case the member asks again.
    pub(crate) async fn note(
        &self,
        publication: Publication,
        deadline: Instant,
    ) -> Result<Published, RequestError> {
        if let Some(rejection) = self.state.members().rejection_of(&publication) {
            return Ok(rejection);
        }
        let call = |_| Call::Publish(publication.clone());
        match self.at_leader(deadline, Lane::Forward, call).await? {
            Reply::Published(published) => Ok(published),
            other => Err(unexpected(&other)),
        }
    }
}

fn refused(why: impl ToString) -> Reply {
    Reply::Refused(why.to_string())
}

/// After an unexpected response, the outcome is unknown.
pub fn unexpected(reply: &impl std::fmt::Debug) -> RequestError {
    RequestError::Unknown(format!("unexpected response from the leader: {reply:?}"))
}

/// Converts the output of a command on one key into the client's response.
pub fn to_answer(output: Indexed<Output>) -> Result<KeyResponse, RequestError> {
    let Indexed { value, index, position, .. } = output;
    match value {
        Output::Submitted(outcome) => Ok(KeyResponse { outcome, index, position }),
        Output::Written(_)
        | Output::CountedDown
        | Output::V3(_)
        | Output::Loaded(_)
        | Output::Repair(_)
        | Output::Nothing
        | Output::Envelope(_)
        | Output::NotAdmitted(_) => Err(unexpected(&value)),
    }
}
