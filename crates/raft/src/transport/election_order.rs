//! Decides which member starts an election when several ask for pre-votes at the same time.
//!
//! A pre-vote binds nobody, so two members can both win a quorum of them, and then each votes for
//! itself. If only a quorum is running, that term gets no leader. So a member that has granted a
//! pre-vote to a lower ID delays the grants that it receives itself. The rival's vote request
//! arrives meanwhile, and ends this member's attempt. Otherwise the attempt continues, so the vote
//! can still be split if the rival's round trip and sync take longer than the delay.
//!
//! To openraft this is a slow network, so no safety rule depends on it.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use identity::{ReplicaId, is_planted};
use os::lock;
use tokio::time::{Instant, sleep};

/// Lets rivals with lower IDs campaign first.
pub struct ElectionOrder {
    id: ReplicaId,
    /// How long a rival has to collect its pre-votes, sync its vote and ask for ours.
    head_start: Duration,
    /// The term and the time of the last pre-vote granted to each rival with a lower ID.
    grants: Mutex<BTreeMap<ReplicaId, (u64, Instant)>>,
}

impl ElectionOrder {
    pub fn new(id: ReplicaId, shortest_election: Duration) -> ElectionOrder {
        ElectionOrder { id, head_start: shortest_election / 2, grants: Mutex::default() }
    }

    /// Records that this member has granted `rival` a pre-vote for `term`.
    pub fn note_grant(&self, rival: ReplicaId, term: u64) {
        if rival < self.id && !is_planted!(CampaignsBesideRival) {
            lock(&self.grants).insert(rival, (term, Instant::now()));
        }
    }

    /// Sleeps for `head_start` once per rival that was recently granted a pre-vote for `term` or a
    /// later one, however often it asked. A member also waits for lower IDs that are themselves
    /// waiting, so that two members rarely resume together.
    pub async fn give_way(&self, term: u64) {
        let began = Instant::now();
        let competes =
            |(asked, at): &&(u64, Instant)| *asked >= term && *at + self.head_start > began;
        let rivals = || lock(&self.grants).values().filter(competes).count();
        let mut waited = 0;
        while waited < rivals() {
            sleep(self.head_start).await;
            waited += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEAD_START: Duration = Duration::from_millis(100);
    const TERM: u64 = 7;

    async fn wait(precedence: &ElectionOrder) -> Duration {
        let began = Instant::now();
        precedence.give_way(TERM).await;
        began.elapsed()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_recent_grant_to_a_lower_id_for_this_term_delays_a_member() {
        let precedence = ElectionOrder::new(2, 2 * HEAD_START);
        precedence.note_grant(3, TERM);
        precedence.note_grant(1, TERM - 1);
        assert_eq!(wait(&precedence).await, Duration::ZERO);
        precedence.note_grant(1, TERM);
        assert_eq!(wait(&precedence).await, HEAD_START);
        assert_eq!(wait(&precedence).await, Duration::ZERO);
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_lasts_one_head_start_for_each_rival_however_often_they_ask() {
        let precedence = ElectionOrder::new(3, 2 * HEAD_START);
        precedence.note_grant(1, TERM);
        let keep_asking = async {
            for rival in [1, 2].repeat(50) {
                sleep(HEAD_START / 10).await;
                precedence.note_grant(rival, TERM);
            }
        };
        assert_eq!(tokio::join!(wait(&precedence), keep_asking).0, 2 * HEAD_START);
    }
}
