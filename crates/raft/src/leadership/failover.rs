//! Replacing a leader whose process has died, without waiting for the election timeout.
//!
//! A follower considers its leader dead if all connections *from* the leader have closed and calls
//! *to* it fail immediately. A proxy that restarts in front of either member causes only one of
//! these. If the proxies of all members restart, a follower loses all its incoming connections
//! together, and ignores that. Once the leader is dead, the follower ends the leader's *lease* (the
//! time for which it rejects votes after hearing from the leader) and asks for pre-votes. Each
//! voter makes the same check before it grants one, so an election begins only when a majority has
//! seen the failure. Followers take turns in the order of their IDs, which avoids split votes.
//!
//! No safety rule depends on this: the lease only shields a working leader from needless elections.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use identity::{ReplicaId, is_planted};
use os::lock;
use tokio::time::{Instant, sleep, timeout};

use crate::consensus::{Consensus, Stopped};
use crate::core::Core;
use crate::core::leader_contact::LeaderContact;
use crate::message::{Call, Lane, VoteRequest};
use crate::settings::ElectionTimeout;
use crate::storage::log::SharedLog;
use crate::transport::connections::{Connection, Connections};
use crate::transport::election_order::ElectionOrder;
use crate::transport::network::Network;
use crate::transport::peers::OwnPeers;
use crate::transport::quorum_check::QuorumCheck;
use crate::types::{TransferRequest, Vote, VoteResponse};

/// The pause between the two probes that must both fail before a leader counts as dead. It is long
/// enough for listeners that restart together to reopen.
const RECHECK: Duration = Duration::from_millis(8);
/// The gap between two followers' campaigns, in addition to their round trips.
const TURN: Duration = Duration::from_millis(15);
/// The extra `TURN`s that a member waits if it has priority 0, or has granted a pre-vote.
const DEFERRED_TURNS: u32 = 6;

/// Watches the connections of a follower's leader.
pub struct Failover {
    id: ReplicaId,
    election: ElectionTimeout,
    priority: u32,
    consensus: Consensus,
    peers: OwnPeers,
    quorum: Arc<QuorumCheck>,
    /// Delays this member's own campaign after it has granted a pre-vote to a lower ID.
    precedence: Arc<ElectionOrder>,
    log: SharedLog,
    leader_contact: Arc<LeaderContact>,
    connections: Arc<Connections>,
    memory: Mutex<Memory>,
}

#[derive(Default)]
struct Memory {
    /// The leader whose lease this replica has ended. That lease is never renewed.
    released_lease: Option<Vote>,
    /// When this replica last granted a pre-vote.
    pre_voted_at: Option<Instant>,
}

impl Failover {
    pub fn new(core: &Core, network: &Network) -> Failover {
        let Core { settings, consensus, log, leader_contact, .. } = core;
        Failover {
            id: settings.id,
            election: settings.election,
            priority: settings.priority(),
            consensus: consensus.clone(),
            peers: network.peers.clone(),
            quorum: network.quorum.clone(),
            precedence: network.precedence.clone(),
            log: log.clone(),
            leader_contact: leader_contact.clone(),
            connections: Arc::default(),
            memory: Mutex::default(),
        }
    }

    /// Counts a connection from another replica for as long as the result is kept.
    pub(crate) fn note_connection(&self, from: ReplicaId) -> Connection {
        self.connections.open(from)
    }

    /// Runs forever, and starts over whenever a peer disconnects. The replica campaigns only if
    /// `prepare_campaign` allows it.
    pub(crate) async fn replace_dead_leaders(&self, prepare_campaign: impl AsyncFn() -> bool) {
        let mut disconnects = self.connections.disconnects.subscribe();
        loop {
            let campaign = async {
                self.campaign_while_disconnected(&prepare_campaign).await;
                pending().await
            };
            tokio::select! {
                biased;
                _ = disconnects.changed() => {}
                () = campaign => {}
            }
        }
    }

    /// Campaigns repeatedly while the leader is disconnected. Each other follower with a lower ID
    /// goes one `turn` earlier, and a `round` is one turn for every follower.
    async fn campaign_while_disconnected(&self, prepare_campaign: &impl AsyncFn() -> bool) {
        let is_disconnected =
            |vote: &Vote| self.connections.is_disconnected(vote.leader_id.voted_for);
        let Some(vote) = self.leased_vote().filter(is_disconnected) else { return };
        let (me, leader) = (self.id, vote.leader_id.voted_for);
        let voters = Vec::from_iter(self.consensus.metrics().membership_config.voter_ids());
        let rivals = || voters.iter().filter(|id| ![me, leader].contains(id));
        let distance = rivals().map(|id| self.quorum.reachability.distance(*id)).max();
        // A pre-vote takes three round trips, since the voter first probes the leader twice.
        let turn = TURN + 3 * distance.unwrap_or_default();
        let round = turn * (1 + rivals().count() as u32);
        let mut pause = match self.priority {
            0 => round + turn * DEFERRED_TURNS,
            _ => Duration::ZERO,
        };
        pause += turn * rivals().filter(|id| **id < me).count() as u32;
        // A member that has just granted a pre-vote must not campaign, or it would split the vote,
        // which takes a second to resolve. `ElectionOrder` prevents such a split only if the rival
        // has a lower ID.
        let has_granted = || {
            lock(&self.memory).pre_voted_at.is_some_and(|at| at.elapsed() < turn * DEFERRED_TURNS)
        };
        while voters.contains(&me) {
            sleep(pause).await;
            if self.leased_vote().filter(is_disconnected) != Some(vote) {
                return;
            }
            if self.quorum.may_campaign()
                && self.release_if_gone(vote).await
                && prepare_campaign().await
                && !has_granted()
                && self.leased_vote() == Some(vote)
            {
                log::debug!("replica {me}: campaigning because leader {leader} has disconnected");
                // `true` is `with_pre_vote`.
                self.consensus.campaign(true).await;
            }
            pause = round.max(2 * pause);
        }
    }

    /// Responds to a pre-vote, after checking on a leader that has disconnected.
    pub(crate) async fn answer_pre_vote(&self, rpc: VoteRequest) -> Result<VoteResponse, Stopped> {
        if let Some(vote) = self.leased_vote() {
            if is_planted!(TrustsOneWitness) {
                self.release(vote).await;
            } else if !self.release_if_gone(vote).await
                && lock(&self.memory).released_lease == Some(vote)
            {
                // The leader is back, but openraft never renews an ended lease. So reject the
                // pre-vote here.
                return Ok(VoteResponse::new(vote, lock(&self.log).last, false));
            }
        }
        let rival = rpc.vote.leader_id;
        let response = self.consensus.request_pre_vote(rpc).await?;
        if response.vote_granted {
            lock(&self.memory).pre_voted_at = Some(Instant::now());
            self.precedence.note_grant(rival.voted_for, rival.term);
        }
        Ok(response)
    }

    /// The current vote, if it elected another member and that leader was heard within its lease.
    fn leased_vote(&self) -> Option<Vote> {
        let vote = self.consensus.vote();
        let is_leased = self.leader_contact.silence() < self.election.max;
        let follows = vote.committed && vote.leader_id.voted_for != self.id;
        (follows && is_leased && self.peers.is_confirmed()).then_some(vote)
    }

    /// Ends the leader's lease if the leader is dead. Returns whether it is dead.
    async fn release_if_gone(&self, vote: Vote) -> bool {
        let leader = vote.leader_id.voted_for;
        let Some(url) = self.consensus.url_of(leader) else { return false };
        let fails = async || {
            // A timeout does not prove the leader dead, so give up before the call reports one.
            let max_wait = self.election.min / 2;
            let probe = || self.peers.call(leader, &url, Lane::Control, Call::Probe, 2 * max_wait);
            self.connections.is_disconnected(leader)
                && timeout(max_wait, probe()).await.is_ok_and(|reply| reply.is_err())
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
        let (me, leader) = (self.id, vote.leader_id.voted_for);
        assert!(vote.committed && leader != me, "only the lease of another leader is ended");
        if lock(&self.memory).released_lease.replace(vote) != Some(vote) {
            log::warn!(
                "replica {me}: leader {leader} has closed its connections and accepts no new ones"
            );
        }
        // Announcing a transfer from the leader to itself only makes openraft end the lease.
        let _ = self.consensus.handle_transfer(TransferRequest::new(vote, leader, None)).await;
    }
}
