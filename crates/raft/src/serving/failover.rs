//! Replacing a leader whose process has died, without waiting for the election timeout.
//!
//! A follower takes its leader for gone if all connections *from* the leader have closed and calls
//! *to* it fail at once. A proxy that restarts in front of either member causes only one of these.
//! If the proxies of all members restart, a follower loses all its callers at once, and ignores that.
//! The follower then ends the leader's lease and asks for pre-votes. Each voter makes the same check
//! before it grants one, so an election begins only when a majority has seen the failure. Followers
//! take turns in the order of their IDs, which avoids split votes.
//!
//! No safety rule depends on this: the lease only protects a working leader from needless elections.

use std::future::pending;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use crate::consensus::Stopped;
use crate::message::{Call, Lane, VoteRequest};
use crate::planted::ShortcutBug;
use crate::replica::Replica;
use crate::support::lock::lock;
use crate::transport::connections::Connection;
use crate::types::{TransferRequest, Vote, VoteResponse};
use identity::ReplicaId;

/// The time between the two calls that must fail. Listeners that reopen together do so within it.
const RECHECK: Duration = Duration::from_millis(8);
/// The time between the turns of two followers, besides their round trips.
const TURN: Duration = Duration::from_millis(15);
/// A member with priority 0 waits this many further turns. So does one that has granted a pre-vote.
const DEFERRED_TURNS: u32 = 6;

impl Replica {
    /// Counts a connection from another replica for as long as the result is kept.
    #[doc(hidden)]
    pub fn note_connection(&self, from: ReplicaId) -> Connection {
        self.connections.open(from)
    }

    /// Starts over whenever a caller has disconnected. It never ends.
    pub(crate) async fn replace_dead_leaders(self) {
        let mut disconnects = self.connections.disconnects.subscribe();
        loop {
            let campaign = async {
                self.campaign_while_disconnected().await;
                pending().await
            };
            tokio::select! {
                biased;
                _ = disconnects.changed() => {}
                () = campaign => {}
            }
        }
    }

    async fn campaign_while_disconnected(&self) {
        let is_disconnected =
            |vote: &Vote| self.connections.is_disconnected(vote.leader_id.voted_for);
        let Some(vote) = self.leased_vote().filter(is_disconnected) else { return };
        let (me, leader) = (self.settings.id, vote.leader_id.voted_for);
        let voters = Vec::from_iter(self.metrics().membership_config.voter_ids());
        let rivals = || voters.iter().filter(|id| ![me, leader].contains(id));
        let distance = rivals().map(|id| self.quorum.reachability.distance(*id)).max();
        // A voter makes two calls before it responds to a pre-vote.
        let turn = TURN + 3 * distance.unwrap_or_default();
        let round = turn * (1 + rivals().count() as u32);
        let mut pause = match self.priority() {
            0 => round + turn * DEFERRED_TURNS,
            _ => Duration::ZERO,
        };
        pause += turn * rivals().filter(|id| **id < me).count() as u32;
        let has_granted =
            || lock(&self.pre_voted_at).is_some_and(|at| at.elapsed() < turn * DEFERRED_TURNS);
        while voters.contains(&me) {
            sleep(pause).await;
            if self.leased_vote().filter(is_disconnected) != Some(vote) {
                return;
            }
            if self.quorum.may_campaign()
                && self.release_if_gone(vote).await
                && self.prepare_campaign(true).await
                && !has_granted()
                && self.leased_vote() == Some(vote)
            {
                log::debug!("replica {me}: campaigning because leader {leader} has disconnected");
                self.consensus.campaign(true).await;
            }
            pause = round.max(2 * pause);
        }
    }

    /// Responds to a pre-vote, after checking on a leader that has disconnected.
    pub(super) async fn answer_pre_vote(&self, rpc: VoteRequest) -> Result<VoteResponse, Stopped> {
        if let Some(vote) = self.leased_vote() {
            if ShortcutBug::TrustsOneWitness.is_planted() {
                self.release(vote).await;
            } else if !self.release_if_gone(vote).await && *lock(&self.released_lease) == Some(vote)
            {
                return Ok(VoteResponse::new(vote, lock(&self.log).last, false));
            }
        }
        let response = self.consensus.request_pre_vote(rpc).await?;
        if response.vote_granted {
            *lock(&self.pre_voted_at) = Some(Instant::now());
        }
        Ok(response)
    }

    /// The vote of another member that leads, and that this one has heard within the lease time.
    fn leased_vote(&self) -> Option<Vote> {
        let vote = self.consensus.vote();
        let is_leased = lock(&self.led_at).elapsed() < self.settings.election.1;
        let follows = vote.committed && vote.leader_id.voted_for != self.settings.id;
        (follows && is_leased && self.takes_part()).then_some(vote)
    }

    /// Ends the lease of a leader that is gone. Returns whether it is.
    async fn release_if_gone(&self, vote: Vote) -> bool {
        let leader = vote.leader_id.voted_for;
        let Some(url) = self.consensus.url_of(leader) else { return false };
        let fails = async || {
            // A call that times out shows nothing, so this one is abandoned before it can.
            let patience = self.settings.election.0 / 2;
            let probe = || self.peers.call(leader, &url, Lane::Control, Call::Probe, 2 * patience);
            self.connections.is_disconnected(leader)
                && timeout(patience, probe()).await.is_ok_and(|reply| reply.is_err())
        };
        if !fails().await {
            return false;
        }
        sleep(RECHECK).await;
        let is_gone = fails().await && self.connections.is_disconnected(leader);
        if is_gone {
            self.release(vote).await;
        }
        is_gone
    }

    async fn release(&self, vote: Vote) {
        let (me, leader) = (self.settings.id, vote.leader_id.voted_for);
        if lock(&self.released_lease).replace(vote) != Some(vote) {
            log::warn!(
                "replica {me}: leader {leader} has closed its connections and accepts no new ones"
            );
        }
        // A transfer to another member ends the lease, and has no other effect here.
        let _ = self.consensus.handle_transfer(TransferRequest::new(vote, leader, None)).await;
    }
}
