//! The steps of one transfer of leadership (§3.10 of Ongaro's Raft dissertation).
//!
//! 1. The leader serves as usual until its successor keeps up with the commits.
//! 2. It delays new entries, and finishes those in flight. Reads go on.
//! 3. Once the successor has the whole log, the leader asks it to campaign.
//!
//! The successor has one election timeout for the rest of the log and its campaign together, or
//! more if it is known to be distant or slow. After that the leader appends the delayed entries, so
//! a failed transfer costs no request and no election. If it has not reached step 3, it starts
//! over. openraft's own transfer cannot be cancelled, which is why the leader sends the request
//! itself.
//!
//! `is_planted!` guards a deliberate bug that only tests can enable. It is false in production.

use std::pin::pin;
use std::time::Duration;

use futures::future::maybe_done;
use identity::{ReplicaId, is_planted};
use tokio::sync::{Mutex, RwLock, RwLockReadGuard};
use tokio::time::{Instant, timeout, timeout_at};

use crate::consensus::Consensus;
use crate::message::{Call, Lane, NotLeader, Reply};
use crate::transport::peers::{OwnPeers, RpcError};
use crate::types::{LogId, Metrics, TransferRequest, Vote};

/// How long a transfer waits for the entries in flight, and for each call to the successor.
pub const STEP_TIMEOUT: Duration = Duration::from_secs(1);

/// Carries out the transfers of one replica.
pub struct Handover {
    election_timeout: Duration,
    consensus: Consensus,
    peers: OwnPeers,
    /// Each entry in flight holds a read lock. A transfer takes the write lock to pause entries.
    entries_in_flight: RwLock<()>,
    /// Allows one transfer at a time to pause entries and ask its successor to campaign, because
    /// two successors would split the vote.
    turn: Mutex<()>,
}

impl Handover {
    pub fn new(election_timeout: Duration, consensus: Consensus, peers: OwnPeers) -> Handover {
        Handover {
            election_timeout,
            consensus,
            peers,
            entries_in_flight: RwLock::default(),
            turn: Mutex::default(),
        }
    }

    /// Every proposer must hold the returned guard while its entry is in flight. An entry that
    /// overtook the request to campaign would cost the successor its election.
    pub async fn admit_entry(&self) -> RwLockReadGuard<'_, ()> {
        self.entries_in_flight.read().await
    }

    /// As [`Handover::admit_entry`], for an entry that must not be appended after its deadline.
    pub async fn admit_entry_by(
        &self,
        deadline: Instant,
    ) -> Result<RwLockReadGuard<'_, ()>, NotLeader> {
        timeout_at(deadline, self.admit_entry()).await.map_err(|_| NotLeader(None))
    }

    /// Waits until the entries that are in flight now have an outcome.
    pub async fn await_entries_in_flight(&self) {
        drop(self.entries_in_flight.write().await);
    }

    /// Transfers leadership, if this replica leads. Returns whether `to` leads by the deadline.
    /// `round` is the time that `to` gets to fetch the entries that it lacks.
    pub async fn run(&self, to: ReplicaId, round: Duration, deadline: Instant) -> bool {
        let vote = self.consensus.vote();
        let transfer = async {
            tokio::select! {
                biased;
                () = self.consensus.until_metrics(|it| !it.state.is_leader() || it.vote != vote) => {}
                () = self.attempt(vote, to, round, deadline) => return,
            }
            let old = vote.leader_id.voted_for;
            let is_decided = |leader| leader == to || leader != old;
            self.consensus.until_elected(|leader| leader.is_some_and(is_decided)).await;
        };
        let _ = timeout_at(deadline, transfer).await;
        self.consensus.elected() == Some(to)
    }

    /// Asks `to` to campaign without draining the entries in flight, which may be lost. This
    /// replica must still lead with `vote`, and `to` must have the committed entries, or nothing
    /// happens. If `to` loses, an ordinary election follows.
    pub async fn force(&self, vote: Vote, to: ReplicaId) {
        let _turn = self.turn.lock().await;
        let has_committed = |it: &Metrics| matched(it, to) >= it.cluster_committed;
        if self.consensus.with_metrics(|it| it.vote == vote && has_committed(it)) {
            let _ = timeout(self.election_timeout, self.request_campaign(vote, to)).await;
        }
    }

    /// Resolves only if the transfer has failed. The caller drops it when the term ends.
    async fn attempt(&self, vote: Vote, to: ReplicaId, round: Duration, deadline: Instant) {
        if is_planted!(TransfersBlindly) {
            self.consensus.start_transfer(to).await;
            return std::future::pending().await;
        }
        loop {
            self.until_keeping_up(to, round).await;
            let _turn = self.turn.lock().await;
            // The lock is fair, so merely waiting for it blocks new entries, even after a timeout.
            let mut exclusive = pin!(maybe_done(self.entries_in_flight.write()));
            let max_wait = STEP_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()) / 2);
            let _ = timeout(max_wait, exclusive.as_mut()).await;
            let has_all = |it: &Metrics| matched(it, to).map(|id| id.index) == it.last_log_index;
            let drained_at = Instant::now();
            if timeout(round, self.consensus.until_metrics(has_all)).await.is_ok() {
                // New entries stay blocked: one that overtook the request would make `to` lose.
                let rest = round.max(self.election_timeout.saturating_sub(drained_at.elapsed()));
                let _ = timeout(rest, self.request_campaign(vote, to)).await;
                return;
            }
        }
    }

    /// Waits until `to` fetches, within one `round`, all that was committed when that round began.
    /// This is the test that a new member must pass (§4.2.1 of the dissertation).
    async fn until_keeping_up(&self, to: ReplicaId, round: Duration) {
        loop {
            let committed = self.consensus.with_metrics(|it| it.cluster_committed);
            let fetched = self.consensus.until_metrics(|it| matched(it, to) >= committed);
            if timeout(round, fetched).await.is_ok() {
                return;
            }
        }
    }

    /// Asks `to` to start an election. Resolves only if `to` will certainly not campaign.
    async fn request_campaign(&self, vote: Vote, to: ReplicaId) {
        let Some(url) = self.consensus.url_of(to) else { return };
        let last = self.consensus.with_metrics(|it| matched(it, to));
        let call = Call::TransferLeader(TransferRequest::new(vote, to, last));
        match self.peers.call(to, &url, Lane::Control, call, self.election_timeout).await {
            // Even an error may mean success: a resent request finds `to` already in the next term.
            Ok(Reply::Transferred(_)) | Err(RpcError::MaybeDelivered(_)) => {
                std::future::pending().await
            }
            Ok(_) | Err(RpcError::NotSent(_)) => {}
        }
    }
}

/// The last entry that a follower is known to have.
fn matched(metrics: &Metrics, id: ReplicaId) -> Option<LogId> {
    metrics.replication.as_ref()?.get(&id).copied().flatten()
}
