//! Lets a follower learn of commits promptly, although its leader delays and merges messages.

use std::future::pending;

use futures::future::LocalBoxFuture;
use identity::is_planted;
use kv::LogPosition;
use tokio::time::{Instant, sleep_until};

use super::Follower;
use crate::message::{Call, Lane};
use crate::transport::thrifty::WATCHES_LATELY;
use crate::types::{AppendRequest, LogId};

impl Follower {
    /// Asks the leader to delay no entries for this replica, because watchers wait for them.
    /// The request expires, so this resolves when it is time to repeat it.
    pub(crate) fn expedite(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let leader = self.core.leader().filter(|id| *id != self.core.id);
            let (interval, began) = (WATCHES_LATELY / 8, Instant::now());
            if let Some((id, url)) =
                leader.and_then(|id| Some((id, self.core.consensus.url_of(id)?)))
            {
                // If this call is lost, entries arrive a few milliseconds late until the next call.
                let _ = self.core.peers.call(id, &url, Lane::Read, Call::Hello, interval).await;
            }
            sleep_until(began + interval).await;
        })
    }

    /// Waits until the entry at this position, which a leader's reply has shown to be committed, is
    /// applied. To speed that up, it passes openraft a synthetic heartbeat with that commit index.
    ///
    /// openraft then commits by position, without comparing the entry, so this log must come from
    /// the leader of the entry's term (§5.3). A log from a later term is unsafe too: an entry of
    /// term 1 may be committed only in term 3, after this replica has led term 2 and put its own
    /// entry at that index (figure 8).
    pub(crate) async fn apply_committed(&self, LogPosition { index, term }: LogPosition) {
        let tell = async {
            let vote = self.core.leader_contact.acknowledged().map(|it| it.leader);
            if let Some(vote) = vote
                && (vote.leader_id.term == term || is_planted!(CommitsEarlierLog))
                && (!self.core.has_left_term(term) || is_planted!(CommitsLaterLog))
            {
                let (leader_commit, entries) = (Some(LogId::new_term_index(term, index)), vec![]);
                let rpc = AppendRequest { vote, prev_log_id: None, entries, leader_commit };
                // On failure, the leader's next message brings the commit index anyway.
                let _ = self.core.consensus.append_entries(rpc).await;
            }
            pending().await
        };
        tokio::select! {
            biased;
            () = self.core.state.applied(index) => {}
            () = tell => {}
        }
    }

    /// Waits until a read index is applied. The index may be a new term's first entry, and not yet
    /// committed. So it is treated as committed only once an entry of its term is applied here.
    pub(crate) async fn apply_read_index(&self, position: LogPosition) {
        let applied = self.core.state.summary().applied.position();
        let has_bug = is_planted!(CommitsReadIndex);
        match applied {
            Some(applied) if applied.index >= position.index => {}
            Some(applied) if applied.term == position.term || has_bug => {
                self.apply_committed(position).await
            }
            _ => self.core.state.applied(position.index).await,
        }
    }
}
