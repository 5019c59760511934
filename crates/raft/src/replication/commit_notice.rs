//! Lets a follower learn of commits promptly, although its leader delays and merges messages.

use std::future::pending;
use std::time::Duration;

use futures::future::{LocalBoxFuture, join_all};
use kv::LogPosition;
use os::lock;
use tokio::time::{Instant, sleep_until};

use crate::message::{Call, Lane};
use crate::planted::{ReplyBug, has_reply_bug};
use crate::replica::Replica;
use crate::transport::thrifty::WATCHES_LATELY;
use crate::types::{AppendRequest, LogId, Member};

impl Replica {
    /// Asks the leader to delay no entries for this replica, because watchers wait for them.
    /// The request expires, so this resolves when it is time to repeat it.
    pub fn expedite(&self) -> LocalBoxFuture<'_, ()> {
        Box::pin(async move {
            let leader = self.leader().filter(|id| *id != self.settings.id);
            let (interval, began) = (WATCHES_LATELY / 8, Instant::now());
            if let Some((id, url)) = leader.and_then(|id| Some((id, self.consensus.url_of(id)?))) {
                // If this call is lost, entries arrive a few milliseconds late until the next call.
                let _ = self.peers.call(id, &url, Lane::Read, Call::Hello, interval).await;
            }
            sleep_until(began + interval).await;
        })
    }

    /// Periodically calls each member on the lanes that requests use, so that no connection
    /// becomes idle. Runs forever.
    pub fn keep_connections(self, interval: Duration) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            let keep = async |(id, member): (&u64, &Member)| {
                // `Forward` is listed twice, because renewals use a second connection of that lane.
                for lane in [Lane::Control, Lane::Log, Lane::Read, Lane::Forward, Lane::Forward] {
                    let call =
                        self.peers.call(*id, &member.peer_url, lane, Call::Identify, interval);
                    if call.await.is_err() {
                        return;
                    }
                }
            };
            loop {
                let (members, began) = (self.state.members(), Instant::now());
                let others = members.membership.nodes().filter(|it| *it.0 != self.settings.id);
                join_all(others.map(keep)).await;
                sleep_until(began + interval).await;
            }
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
            let vote = self.leader_contact.acknowledged().map(|it| it.leader);
            let has_bug = |bug| has_reply_bug(self.settings.bug, bug);
            if let Some(vote) = vote
                && (vote.leader_id.term == term || has_bug(ReplyBug::CommitsEarlierLog))
                && (!self.has_left_term(term) || has_bug(ReplyBug::CommitsLaterLog))
            {
                let (leader_commit, entries) = (Some(LogId::new_term_index(term, index)), vec![]);
                let rpc = AppendRequest { vote, prev_log_id: None, entries, leader_commit };
                // On failure, the leader's next message brings the commit index anyway.
                let _ = self.consensus.append_entries(rpc).await;
            }
            pending().await
        };
        tokio::select! {
            biased;
            () = self.state.applied(index) => {}
            () = tell => {}
        }
    }

    /// Waits until a read index is applied. The index may be a new term's first entry, and not yet
    /// committed. So it is treated as committed only once an entry of its term is applied here.
    pub(crate) async fn apply_read_index(&self, position: LogPosition) {
        let applied = self.state.summary().applied.position();
        let has_bug = has_reply_bug(self.settings.bug, ReplyBug::CommitsReadIndex);
        match applied {
            Some(applied) if applied.index >= position.index => {}
            Some(applied) if applied.term == position.term || has_bug => {
                self.apply_committed(position).await
            }
            _ => self.state.applied(position.index).await,
        }
    }

    /// Whether this replica has voted, or followed a leader, in a later term. Checking the durable
    /// vote is enough, because no other member learns of a vote before it is durable.
    pub(crate) fn has_left_term(&self, term: u64) -> bool {
        lock(&self.log).vote.is_some_and(|vote| vote.leader_id.term > term)
    }
}
