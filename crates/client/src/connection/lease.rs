//! `Lease`, the period for which a client can be sure that it holds a lock.
//!
//! A lease counts from the moment its request was sent, which precedes the start of the server's
//! timer. A renewal whose outcome is unknown does not extend the lease.
//!
//! Time daemons speed up or slow down the monotonic clock that timers use, chrony by up to 8%. So a
//! deadline has passed as soon as that clock or the unadjusted hardware clock says so.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::time::{Instant, sleep};

/// The longest time between renewals. A renewal is how the holder notices that its key is gone.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_secs(2);

#[cfg(target_os = "linux")]
const RAW_CLOCK: ClockId = ClockId::MonotonicRaw;
#[cfg(not(target_os = "linux"))]
const RAW_CLOCK: ClockId = ClockId::Monotonic;

/// A point in time, read from both the monotonic clock and the unadjusted hardware clock.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BootInstant {
    instant: Instant,
    raw: Duration,
}

impl BootInstant {
    /// Reads the monotonic clock and the unadjusted hardware clock.
    pub fn now() -> BootInstant {
        let raw = clock_gettime(RAW_CLOCK).try_into().expect("the clock is not negative");
        BootInstant { instant: Instant::now(), raw }
    }

    /// The time since this reading, according to whichever of the two clocks has advanced more.
    pub fn elapsed(&self) -> Duration {
        let now = BootInstant::now();
        (now.instant - self.instant).max(now.raw.saturating_sub(self.raw))
    }
}

/// The period for which a lock is held without another renewal. A suspended machine's clock stands
/// still, so the lease may then outlast the lock. Only the fencing token protects against that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lease {
    /// The fencing token. Every later holder of this lock gets a greater one.
    pub token: u64,
    /// When the lock is reported lost, so that work can wind down: at 70% of the TTL.
    pub stop_at: Instant,
    /// When work must have ended: at 90% of the TTL. The rest allows for clock drift.
    pub valid_until: Instant,
    #[doc(hidden)]
    pub renew_at: Instant,
    pub(super) sent: BootInstant,
}

impl Lease {
    /// The lease of a request that was `sent` at that moment.
    #[doc(hidden)]
    pub fn new(token: u64, sent: BootInstant, ttl: Duration) -> Lease {
        Lease {
            token,
            renew_at: sent.instant + (ttl / 5).min(MAX_RENEWAL_INTERVAL),
            stop_at: sent.instant + ttl / 10 * 7,
            valid_until: sent.instant + ttl / 10 * 9,
            sent,
        }
    }

    /// The time until [`Lease::stop_at`], or less if a time daemon has slowed `Instant` down.
    pub fn time_to_stop(&self) -> Duration {
        self.time_until(self.stop_at)
    }

    /// The time until [`Lease::valid_until`], or less if a time daemon has slowed `Instant` down.
    pub fn time_valid(&self) -> Duration {
        self.time_until(self.valid_until)
    }

    fn time_until(&self, deadline: Instant) -> Duration {
        (deadline - self.sent.instant).saturating_sub(self.sent.elapsed())
    }

    /// Runs `work`, but cancels it and returns `None` when `stop_at` is reached.
    pub(super) async fn before_stop<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let stopped = async {
            while let left = self.time_to_stop()
                && !left.is_zero()
            {
                // Wake up early and check again, because a time daemon may have slowed the timer.
                sleep(left - left / 8).await;
            }
        };
        tokio::select! {
            biased;
            result = work => Some(result),
            () = stopped => None,
        }
    }
}

/// Why a lock is not held.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockLost {
    /// It was never acquired.
    #[error("the lock was not acquired")]
    NotAcquired,
    /// No renewal was confirmed by [`Lease::stop_at`].
    #[error("the lock was lost: it could not be renewed in time")]
    NotRenewed,
    /// The lock's key is gone or has another value. Another contender may already hold the lock.
    #[error("the lock was lost: its key was deleted or overwritten")]
    Revoked,
    /// Every node belongs to another cluster now, as after a restore.
    #[error("the lock was lost: its renewal was rejected, because the cluster was replaced")]
    Rejected,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_ends_by_whichever_clock_is_ahead() {
        const TTL: Duration = Duration::from_secs(1);
        let (now, far) = (BootInstant::now(), 86_400 * TTL);
        let slowed = BootInstant { instant: now.instant + far, raw: now.raw - TTL };
        let hastened = BootInstant { instant: now.instant - TTL, raw: now.raw + far };
        for sent in [slowed, hastened] {
            let lease = Lease::new(1, sent, TTL);
            assert_eq!([lease.time_to_stop(), lease.time_valid()], [Duration::ZERO; 2]);
        }
        let lease = Lease::new(1, now, far);
        assert!(far / 2 < lease.time_to_stop() && lease.time_to_stop() < lease.time_valid());
    }
}
