//! When a replica sends heartbeats and when it campaigns.
//!
//! openraft's own timers are off. It adds the election timeout to the leader's *lease* (the time
//! for which followers reject votes after hearing from the leader), which doubles failover time. It
//! also gives a heartbeat only one interval to return, which excludes distant members. No safety
//! rule depends on timing.

use std::sync::Arc;
use std::time::Duration;

use identity::ReplicaId;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use tokio::time::{Instant, sleep, timeout_at};

use crate::consensus::ElectionState;
use crate::core::Core;
use crate::settings::ElectionTimeout;
use crate::trust::Trust;

/// A member skips this many campaigns if its priority is 0, its disk or memory is full, or no
/// quorum can call it. Then it campaigns anyway, since the others' logs may lack entries (§5.4.1).
const SKIPPED_CAMPAIGNS: u32 = 2;

impl ElectionState {
    /// How long after `self.since` the replica campaigns. `min` and `max` bound the election
    /// timeout, and `random` is in `0..1`.
    ///
    /// Followers grant no vote until the leader's lease, `max`, has expired. They then campaign in
    /// id order, in separate time slots, so that the first attempt does not split the vote.
    ///
    /// The slots share two thirds of `spread` equally, which includes four round trips. Each
    /// follower picks a random time in the second half of its slot, so campaigns are at least half
    /// a slot apart. With three voters, that is more than a round trip. Without a known leader
    /// there are no slots, and the timeout is random (§5.2 of the Raft paper).
    fn timeout(
        &self,
        me: ReplicaId,
        ElectionTimeout { min, max }: ElectionTimeout,
        round_trip: Duration,
        random: f64,
    ) -> Duration {
        let spread = max - min + 6 * round_trip;
        let Some(leader) = self.leader else { return min + spread.mul_f64(random) };
        let rivals = self.voters.iter().filter(|id| ![me, leader].contains(id));
        let rank = rivals.clone().filter(|id| **id < me).count();
        let slot = (rank as f64 + 0.5 + random / 2.0) / (rivals.count() + 1) as f64;
        max + spread.mul_f64(slot * 2.0 / 3.0)
    }
}

/// Starts heartbeats and campaigns.
pub struct ElectionTimer {
    pub core: Arc<Core>,
    pub trust: Arc<Trust>,
}

impl ElectionTimer {
    /// Sends heartbeats or campaigns until the replica stops.
    pub(crate) async fn keep_time(self: Arc<Self>) {
        let (me, heartbeat) = (self.core.id, self.core.settings.heartbeat);
        let mut random_source = SmallRng::seed_from_u64(self.core.settings.seed);
        let (mut random, mut retry_at) = (random_source.random(), Instant::now());
        // How many campaigns it has skipped since it last heard from a leader or voted.
        let mut skipped = 0;
        while let Ok(standing) = self.core.consensus.election_state().await {
            if standing.is_leading {
                self.send_heartbeats().await;
                continue;
            }
            // Voters that start on data converted from etcd are in term 0, so they have no leader
            // to wait for.
            let election = match self.core.term() == 0 && standing.voters.contains(&me) {
                true => ElectionTimeout { min: heartbeat / 2, max: heartbeat * 3 / 2 },
                false => self.core.settings.election,
            };
            let mut rivals = self.core.contacts();
            rivals.retain(|id, _| Some(*id) != standing.leader);
            let round_trip = rivals.values().map(|it| it.round_trip).min().unwrap_or_default();
            let is_alone = standing.voters == [me];
            let timeout = match is_alone {
                true => Duration::ZERO,
                false => standing.timeout(me, election, round_trip, random),
            };
            let first_due = standing.since.unwrap_or(self.core.started) + timeout;
            let due = retry_at.max(first_due);
            if Instant::now() < first_due {
                skipped = 0;
            }
            if Instant::now() < due {
                self.follow_until(due).await;
                continue;
            }
            // A sole candidate wins once its vote is durable. Another campaign would only restart
            // that.
            let is_waiting_for_disk = is_alone && standing.is_candidate;
            let is_reluctant =
                self.core.settings.priority() == 0 || !self.core.quorum.may_campaign();
            if is_reluctant && !is_alone && skipped < SKIPPED_CAMPAIGNS {
                // Keep `random`: a new one could postpone `first_due`, which would reset `skipped`.
                skipped += u32::from(self.core.takes_part());
            } else {
                // `prepare_campaign` is false if the store is distrusted or, soon after a start,
                // lacks entries that a peer has applied.
                if !is_waiting_for_disk
                    && self.trust.prepare_campaign(standing.voters.contains(&me)).await
                {
                    // The argument is `with_pre_vote`, which a sole voter does not need.
                    self.core.consensus.campaign(!is_alone).await;
                }
                random = random_source.random();
            }
            retry_at = Instant::now()
                + round_trip
                + random_source.random_range(election.min..election.max);
        }
    }

    async fn send_heartbeats(&self) {
        loop {
            self.core.tick(self.core.settings.heartbeat).await;
            if !self.core.consensus.is_leading()
                || self.core.consensus.send_heartbeats().await.is_err()
            {
                return;
            }
        }
    }

    /// Waits until `due`, unless this replica becomes leader first.
    async fn follow_until(&self, due: Instant) {
        let leads = self.core.consensus.until_leading();
        // If the process was stalled past `due`, sleep so that it reads the waiting heartbeats.
        if timeout_at(due, leads).await.is_err() && due.elapsed() > self.core.settings.heartbeat / 2
        {
            sleep(self.core.settings.heartbeat).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ELECTION: ElectionTimeout =
        ElectionTimeout { min: Duration::from_millis(150), max: Duration::from_millis(300) };

    #[test]
    fn followers_campaign_in_separate_slots_soon_after_the_lease() {
        for count in [3, 5, 7] {
            let standing = ElectionState {
                is_leading: false,
                is_candidate: false,
                since: None,
                leader: Some(2),
                voters: (1..=count).collect(),
            };
            let mut previous = ELECTION.max;
            for id in (1..=count).filter(|id| *id != 2) {
                let at = |random| standing.timeout(id, ELECTION, Duration::ZERO, random);
                assert!(at(0.0) > previous + Duration::from_millis(5), "{id} of {count}");
                previous = at(1.0);
            }
            assert!(previous <= Duration::from_millis(400));
        }
    }
}
