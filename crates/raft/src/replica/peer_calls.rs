//! Passes each call of another replica to the part that serves it. `dispatch.rs` validates a call,
//! and then passes it to `answer`, unless it is a forwarded write. A leader also passes its own
//! membership changes here.

use std::time::Duration;

use identity::ReplicaId;
use kv::v2::Indexed;
use tokio::time::Instant;

use super::Replica;
use crate::capacity::displacement::is_served_while_displaced;
use crate::leadership::placement::preferences::FollowerReport;
use crate::membership::publication::COMMIT_PUBLICATION_TIMEOUT;
use crate::message::{Call, LeadershipCall, PeerRequest, PeerResponse, Reply};
use crate::types::command::Output;
use crate::types::envelope::{Envelope, UnknownMessage};

impl Replica {
    /// Serves a validated call, other than a client's command. `Err` is the reply that rejects it.
    #[expect(clippy::result_large_err, reason = "`Ok` is just as large")]
    pub(crate) async fn answer(&self, from: ReplicaId, call: Call) -> Result<Reply, Reply> {
        let deadline = |timeout_ms: u32| Instant::now() + Duration::from_millis(timeout_ms.into());
        // A store is displaced if its directory was deleted, moved or mounted over.
        if self.capacity.is_displaced() && !is_served_while_displaced(&call) {
            return Err(refused(storage::DISPLACED));
        }
        // A full replica rejects the call, but keeps its leader, and catches up once it has space.
        if !self.capacity.has_space_for(from, &call) {
            let why = self.core.state.disk().why_full();
            if self.full_disk_warning.is_due("") {
                log::warn!("replica {}: rejecting new log entries: {why}", self.core.id);
            }
            return Err(refused(why));
        }
        Ok(match call {
            Call::Append(rpc) => {
                Reply::Appended(self.follower.append_in_steps(rpc).await.map_err(refused)?)
            }
            Call::Vote(rpc) => {
                Reply::Voted(self.core.consensus.request_vote(rpc).await.map_err(refused)?)
            }
            Call::PreVote(rpc) => {
                Reply::PreVoted(self.failover.answer_pre_vote(rpc).await.map_err(refused)?)
            }
            Call::TransferLeader(rpc) => {
                let response = self.core.consensus.handle_transfer(rpc).await;
                Reply::Transferred(response.map_err(refused)?)
            }
            Call::Snapshot(chunk) => {
                Reply::Snapshot(self.follower.receive_snapshot(chunk).await.map_err(refused)?)
            }
            Call::ReadIndex => self.reads.answer_read_index(from).await,
            Call::Execute { request, timeout_ms } => {
                self.serve_request(from, request, deadline(timeout_ms)).await?
            }
            Call::Submit { .. } => unreachable!("commands go in batches"),
            Call::Change { change, timeout_ms } => Reply::Changed(
                self.member_changes.change_members(&change, deadline(timeout_ms)).await?,
            ),
            Call::Raise { raise, timeout_ms } => {
                Reply::Changed(self.appender.append_raise(raise, deadline(timeout_ms)).await?)
            }
            Call::Publish(publication) => self.publisher.answer_publication(publication).await,
            Call::Join(publication) => {
                let noted = self
                    .publisher
                    .request_publication(publication, Instant::now() + COMMIT_PUBLICATION_TIMEOUT);
                Reply::Joined(noted.await.map_err(refused)?)
            }
            Call::Hello => {
                // The sender may have watchers, so for a while it gets new entries without delay.
                if self.core.state.members().url(from).is_some() {
                    self.thrifty.note_watcher(Instant::now(), from);
                }
                Reply::Noted
            }
            Call::Identify => Reply::Identity(self.discovery.identity()),
            Call::Probe => self.quorum_monitor.answer_probe(from),
            Call::Announce(announcement) => {
                self.announcer.note_announced(from, announcement).await.map_err(refused)?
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
        // A response travels as opaque bytes in a command's output, without an index or position.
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
            PeerRequest::RestartCountdowns => self.core.state.restart_countdowns(),
            PeerRequest::TokenUses(ref uses) => self.tokens.uses.note(uses, Instant::now()),
            PeerRequest::TokenAge(token) => {
                let age = self.tokens.uses.age(token, Instant::now());
                return Ok(respond(PeerResponse::TokenAge(age)));
            }
            PeerRequest::Revoke(last) => {
                let index =
                    Box::pin(self.appender.revoke_writes(last, deadline)).await.map_err(refused)?;
                return Ok(respond(PeerResponse::Revoked(index)));
            }
            PeerRequest::CallBack => {
                return Ok(respond(PeerResponse::CalledBack(self.core.can_call(from).await)));
            }
            PeerRequest::Members(request) => {
                let changed =
                    Box::pin(self.member_changes.serve_member_request(&request, deadline));
                return Ok(Reply::Changed(changed.await?));
            }
            PeerRequest::Repair(call) => {
                return Ok(Box::pin(self.readmission.serve_repair(from, call, deadline)).await);
            }
            PeerRequest::Unknown(_) => return Err(refused(UnknownMessage)),
            PeerRequest::Write { .. } => unreachable!("commands go in batches"),
        }
        // `Leadership` is the older form of its requests, whose senders expect a plain `Noted`.
        Ok(match request {
            PeerRequest::Leadership(_) => Reply::Noted,
            _ => respond(PeerResponse::Recorded),
        })
    }
}

fn refused(why: impl ToString) -> Reply {
    Reply::Refused(why.to_string())
}
