//! Decides when the other acceptors *retire* an absent one, so that garbage collection can go on.
//!
//! A tombstone is removed only from all acceptors together. So while one is away, tombstones pile
//! up on the others until they reject writes. Retiring the absent acceptor removes it from the
//! configuration, as the first step of its [repair](crate::repair). A rescan (a rewrite of every
//! key) follows, and then collection needs only the others. When the retired acceptor returns, the
//! repair continues: it is wiped and refilled. The *age* is the number of the latest collection.
//!
//! Until that refill ends, the acceptor cannot stand in for another that fails. So it is retired
//! only if both of these hold:
//!
//! - Some acceptor reports that it is *crowded*: tombstones threaten its space.
//! - For a whole timeout, this proposer has not reached the acceptor, and no collector has raised
//!   the age. If only this proposer's link is broken, another node collects, and the age rises.

use std::time::Duration;

use identity::{ClusterId, is_planted};

use crate::configuration::age::Age;
use crate::configuration::repair_target::RepairTarget;
use crate::configuration::{AcceptorId, Configuration, ConfigurationStep, Epoch};
use crate::message::AcceptorStatus;
use crate::proposer::event::Instant;
use crate::repair::statuses::{Statuses, is_absent, is_intact, is_trusted};

/// The entry of [`AcceptorStatus::known`] by which an acceptor reports that it is crowded.
const CROWDED: &str = "#crowded";
/// Tombstones that take less than this percentage of a limit are not worth a retirement.
const NEGLIGIBLE_PERCENT: u64 = 2;

/// How an acceptor's memory or disk is used.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    pub limit_bytes: u64,
    pub tombstone_bytes: u64,
    /// How much more fits before a client's write is rejected.
    pub free_bytes: u64,
}

impl AcceptorStatus {
    /// Reports the acceptor as crowded if tombstones take a third of the space that its other data
    /// leaves. The rest is for those that arise during the rescan and the next retention period.
    pub fn note_space(&mut self, Space { limit_bytes, tombstone_bytes, free_bytes }: Space) {
        // The other data leaves `tombstone_bytes + free_bytes`. Tombstones exceed a third of that
        // exactly when they exceed half of `free_bytes`.
        if tombstone_bytes > (free_bytes / 2).max(limit_bytes / 100 * NEGLIGIBLE_PERCENT) {
            self.known.insert(CROWDED.into(), Default::default());
        }
    }

    /// Whether tombstones threaten the acceptor's space.
    pub fn is_crowded(&self) -> bool {
        self.known.contains_key(&CROWDED.into())
    }
}

/// Watches successive polls for an acceptor that blocks garbage collection.
pub(crate) struct Retirement {
    timeout: Duration,
    /// The latest poll's blockage, and the time of the first poll that showed it.
    latest: Option<(Blockage, Instant)>,
}

/// An absent acceptor, and the state of the cluster that has not advanced without it.
#[derive(PartialEq, Eq)]
struct Blockage {
    absent: AcceptorId,
    epoch: Epoch,
    age: Option<Age>,
}

impl Retirement {
    pub(crate) fn new(timeout: Duration) -> Retirement {
        Retirement { timeout, latest: None }
    }

    /// Returns the step that retires an acceptor, if one is due after this poll of `statuses`.
    /// `now` is the active configuration.
    pub(crate) fn next_step(
        &mut self,
        time: Instant,
        ours: ClusterId,
        now: &Configuration,
        statuses: &Statuses,
    ) -> Option<ConfigurationStep> {
        let previous = self.latest.take();
        let absent = now.acceptors().find(|id| is_absent(ours, id, statuses))?;
        let others = Vec::from_iter(now.acceptors().filter(|id| *id != absent));
        let intact = || statuses.values().filter(|it| is_intact(ours, it));
        let age = intact().map(|it| it.fence.age).max().filter(|_| !is_planted!(RetiresUnreached));
        let blockage = Blockage { absent: absent.clone(), epoch: now.epoch, age };
        let since = previous.filter(|(it, _)| *it == blockage).map_or(time, |(_, since)| since);
        self.latest = Some((blockage, since));

        let target = match now.repairing() {
            // An acceptor that fails during its refill blocks collection too.
            Some(target) if target.id == *absent => target,
            Some(_) if !is_planted!(RetiresTwoAtOnce) => return None,
            // Leave an operator's unfinished change alone.
            _ if !now.is_settled() => return None,
            _ => RepairTarget { is_retired: true, ..RepairTarget::new(now, absent) },
        };
        // With a second acceptor missing, collection would still be blocked.
        let can_collect = now.is_quorum(others.iter().copied())
            && others.iter().all(|id| statuses.get(*id).is_some_and(|it| is_trusted(ours, it)));
        let is_due = time - since >= self.timeout && intact().any(AcceptorStatus::is_crowded);
        (can_collect && is_due).then(|| target.removal(now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_acceptor_is_crowded_only_if_collecting_would_help_and_is_urgent() {
        for (tombstone_bytes, free_bytes, expected) in
            [(300, 500, true), (200, 600, false), (30, 40, true), (10, 0, false), (0, 0, false)]
        {
            let mut status = AcceptorStatus::default();
            status.note_space(Space { limit_bytes: 1000, tombstone_bytes, free_bytes });
            assert_eq!(status.is_crowded(), expected, "{tombstone_bytes} {free_bytes}");
        }
    }
}
