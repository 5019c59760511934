//! Expires v3 leases. `LeaseTimers` feeds the clock and applied changes to `mvcc`'s [`Lessor`],
//! which has no I/O, and periodically proposes the expiries that it finds due (a *round*).
//!
//! Every replica counts the leases down, but only the leader proposes. It also proposes
//! *checkpoints*, which store the time that a lease has left. Both are `CountDown` commands, and an
//! expiry is one with no time left.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::future::{LocalBoxFuture, join, join_all};
use mvcc::{Command, CountDown, Lease, Lessor};
use os::lock;
use tokio::time::{Instant, sleep};

use super::Expiry;
use crate::support::clock::Clock;

/// The longest pause after a round with nothing to do. New leases do not wake the task.
const IDLE_INTERVAL: Duration = Duration::from_millis(250);
const ROUND_TIMEOUT: Duration = Duration::from_secs(2);
/// A round stops adding expiries once the leases in it have this many keys attached.
const ROUND_KEYS: usize = 4096;

/// A handle on the countdown of all leases, for any thread.
#[derive(Clone)]
pub struct LeaseTimers {
    lessor: Arc<Mutex<Lessor>>,
    clock: Clock,
}

impl LeaseTimers {
    /// Wraps the lease tracker `lessor`. Leases start to count down once
    /// [`Replica::expire_leases`](crate::Replica::expire_leases) runs.
    pub fn new(lessor: Lessor, clock: Clock) -> Self {
        LeaseTimers { lessor: Arc::new(Mutex::new(lessor)), clock }
    }

    /// Records applied grants, renewals, checkpoints and revocations.
    pub fn change(&self, leases: Vec<(i64, Option<Lease>)>) {
        self.with(|lessor, now| leases.into_iter().for_each(|(id, it)| lessor.set(id, it, now)));
    }

    /// Replaces all leases, as after a snapshot. Unchanged ones keep counting ([`Lessor::reset`]).
    pub fn reset(&self, leases: impl Iterator<Item = Lease>) {
        self.with(|lessor, now| lessor.reset(leases, now));
    }

    /// The time that a stored lease has left, as this replica counts it.
    pub fn remaining(&self, lease: &Lease) -> Duration {
        self.with(|lessor, now| lessor.remaining(lease, now))
    }

    /// The memory that the countdowns have allocated.
    pub fn memory_bytes(&self) -> u64 {
        self.with(|lessor, _| lessor.memory_bytes())
    }

    /// Sorts stored leases by the time that they have left.
    pub fn sort_by_expiry(&self, leases: &mut [Lease]) {
        // Expiries need the lock too, so it is not held while sorting.
        let now = self.with(|_, now| now);
        leases.sort_by_cached_key(|it| self.with(|lessor, _| lessor.remaining(it, now)));
    }

    /// Counts leases down and expires them. Runs forever.
    pub(crate) fn expire(self, expiry: Arc<Expiry>) -> LocalBoxFuture<'static, ()> {
        // A healthy replica hears from a quorum within every election timeout.
        let max_gap = expiry.core.settings.election.max + 2 * IDLE_INTERVAL;
        self.with(|lessor, now| {
            *lessor = std::mem::take(lessor).skipping_outages(max_gap);
            // Restarts the leases loaded so far, whose deadlines refer to the lessor's old clock.
            lessor.restart(now);
        });
        Box::pin(async move {
            join(self.confirm_quorum(&expiry), self.propose_expiries(&expiry)).await;
        })
    }

    /// Reads the clock under the lock, so that the lessor's time never goes back.
    fn with<T>(&self, work: impl FnOnce(&mut Lessor, Duration) -> T) -> T {
        let mut lessor = lock(&self.lessor);
        work(&mut lessor, self.clock.now())
    }

    /// Keeps confirming the quorum to the lessor, which counts leases down only while there is one.
    async fn confirm_quorum(&self, expiry: &Expiry) {
        loop {
            let asked = Instant::now();
            let Some(ago) = expiry.core.since_quorum() else {
                // Poll often, or the lessor could miss a brief leader and count that as an outage.
                sleep(Lessor::ROUND_INTERVAL).await;
                continue;
            };
            self.with(|lessor, now| lessor.confirm_quorum(ago + asked.elapsed(), now));
            sleep(IDLE_INTERVAL).await;
        }
    }

    /// Proposes expiries and checkpoints whenever this replica leads. Clients cannot renew during
    /// a restore, so its leases only start to count once it ends.
    async fn propose_expiries(&self, expiry: &Expiry) {
        let (mut has_failed, mut was_restoring) = (false, false);
        let (state, mut restarts) = (&expiry.core.state, 0);
        loop {
            let is_restoring = state.restore_mark().unfinished().is_some();
            let before = std::mem::replace(&mut restarts, state.countdown_restarts());
            // Restart the countdowns when a restore ends, or when a leader has asked for that
            // because renewals could not reach it.
            if std::mem::replace(&mut was_restoring, is_restoring) && !is_restoring
                || before != restarts
            {
                self.with(Lessor::restart);
            }
            // As in etcd, nothing is deleted from data that may be corrupt.
            let may_expire = !is_restoring && !state.pin_v3().alarms().is_corrupt();
            // A failed round counts as a loss of leadership. As after an election, the lessor then
            // briefly spares the leases that have just expired.
            let leads = may_expire && !has_failed && expiry.core.leads();
            let mut due = self.with(|lessor, now| lessor.round(leads, now));
            if !due.is_empty()
                && let Ok(reader) = state.try_v3()
            {
                bound_by_keys(&mut due, |id| reader.iter_lease_keys(id));
            }
            // Expire nothing while no quorum can call this leader, because it may be missing
            // renewals.
            if due.iter().any(|it| it.remaining_ms == 0) && !expiry.expiry_guard.may_expire().await
            {
                sleep(Lessor::ROUND_INTERVAL).await;
                continue;
            }
            let pause = match due.is_empty() {
                true => self.with(|lessor, now| lessor.pause(IDLE_INTERVAL, now)),
                false => Lessor::ROUND_INTERVAL,
            };
            let deadline = Instant::now() + ROUND_TIMEOUT;
            let propose =
                async |due| expiry.submitter.execute_v3(&Command::CountDown(due), deadline).await;
            has_failed = join_all(due.into_iter().map(propose)).await.iter().any(Result::is_err);
            sleep(pause).await;
        }
    }
}

/// Defers expiries beyond `ROUND_KEYS` keys, so that clients' writes need not wait for all deletes.
fn bound_by_keys<Keys: Iterator>(due: &mut Vec<CountDown>, keys_of: impl Fn(i64) -> Keys) {
    let mut keys = 0;
    due.retain(|lease| {
        let is_checkpoint = lease.remaining_ms > 0;
        if is_checkpoint || keys >= ROUND_KEYS {
            return is_checkpoint;
        }
        keys += keys_of(lease.id).take(ROUND_KEYS).count();
        true
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_round_has_at_least_one_expiry_and_all_checkpoints() {
        for (keys, expected) in [(1, &[1, 2, 3, 4][..]), (3000, &[1, 2, 4]), (usize::MAX, &[1, 4])]
        {
            let lease = |id| CountDown { id, stamp: 0, remaining_ms: u64::from(id == 4) };
            let mut due = Vec::from_iter((1..=4).map(lease));
            bound_by_keys(&mut due, |_| 0..keys);
            assert_eq!(Vec::from_iter(due.iter().map(|it| it.id)), expected);
        }
    }
}
