//! The leader's side of a read: it confirms that it still leads, and returns the read index.

use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use identity::{ReplicaId, is_planted};
use kv::LogPosition;
use tokio::time::Instant;

use super::Reads;
use crate::feature_levels::LEVEL_3;
use crate::message::{Call, Lane, NotLeader, Reply};
use crate::transport::reachability::{DISTANT, is_quorum};
use crate::types::{AppendRequest, Vote};

impl Reads {
    /// Confirms that this replica still leads. Returns the index that must be applied before a read
    /// that began earlier is served.
    pub(crate) async fn confirm_leadership(&self) -> Result<LogPosition, NotLeader> {
        if is_planted!(ReadWithoutReadIndex)
            && self.core.metrics().current_leader == Some(self.core.id)
            && let Some(position) = self.core.state.summary().applied.position()
        {
            return Ok(position);
        }
        if self.core.quorum_distance() >= Some(DISTANT)
            && let Some(position) = Box::pin(self.confirm_with_own_heartbeats()).await
        {
            return Ok(position);
        }
        self.core.consensus.read_index().await
    }

    /// Confirms leadership with extra heartbeats, sent immediately. openraft would first wait for
    /// the heartbeat that is in flight. A quorum that accepts this leader's vote after the read
    /// began shows that no later leader existed then. `None` leaves the decision to openraft.
    async fn confirm_with_own_heartbeats(&self) -> Option<LogPosition> {
        let position = self.core.consensus.unconfirmed_read_index().await?;
        if self.core.quorum.is_silent() {
            return None;
        }
        let me = self.core.id;
        let vote = Vote::new_committed(position.term, me);
        let others = self.core.consensus.with_membership(|it| Vec::from_iter(it.voter_ids()));
        let heartbeats = others.into_iter().filter(|id| *id != me).filter_map(|id| {
            let (url, entries) = (self.core.consensus.url_of(id)?, Vec::new());
            let request = AppendRequest { vote, prev_log_id: None, entries, leader_commit: None };
            let timeout = self.core.settings.election.min;
            let reply =
                self.core.peers.call(id, &url, Lane::Control, Call::Append(request), timeout);
            Some(reply.map(move |reply| (id, reply)))
        });
        let (mut replies, mut accepted) = (FuturesUnordered::from_iter(heartbeats), [me].into());
        while !self.core.consensus.with_membership(|it| is_quorum(&accepted, it)) {
            match replies.next().await? {
                (id, Ok(Reply::Appended(response)))
                    if response.is_success() || is_planted!(CountsAnyReply) =>
                {
                    accepted.insert(id);
                }
                _ => {}
            }
        }
        Some(position)
    }

    /// Responds to a member's request for a read index.
    pub(crate) async fn answer_read_index(&self, from: ReplicaId) -> Reply {
        self.thrifty.note_reader(Instant::now(), from);
        self.read_index_for(from).await.map_or_else(Reply::from, Reply::ReadIndex)
    }

    /// The read index for a member's reads. If the two are a quorum, no heartbeat is needed: this
    /// replica still leads in its term now, and the member checks that it has not voted in a later
    /// one. So no later leader existed when the reads began (§6.4 of the dissertation).
    async fn read_index_for(&self, from: ReplicaId) -> Result<LogPosition, NotLeader> {
        if self.is_quorum_with(from)
            && let Some(position) = self.core.consensus.unconfirmed_read_index().await
            && self.is_quorum_with(from)
        {
            return Ok(position);
        }
        self.confirm_leadership().await
    }

    fn is_quorum_with(&self, other: ReplicaId) -> bool {
        let me = self.core.id;
        if other == me || self.core.state.feature_level() < LEVEL_3 || self.core.quorum.is_silent()
        {
            return false;
        }
        self.core.consensus.with_membership(|membership| is_quorum(&[me, other].into(), membership))
            || is_planted!(AnyFollowerIsQuorum)
    }
}
