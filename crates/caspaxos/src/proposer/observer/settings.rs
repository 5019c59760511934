//! The settings of the observer.

use std::time::Duration;

/// The timing of expiry and watches.
#[derive(Clone, Debug)]
pub struct ObserverSettings {
    /// How much faster than real time the clock may run, in parts per million.
    pub drift_ppm: u32,
    /// The interval between polls for new TTLs while there are none.
    pub idle_poll: Duration,
    /// The interval between polls while there are TTLs or watches.
    pub poll: Duration,
    /// The interval between polls while keys are expiring.
    pub fast_poll: Duration,
    /// Whether the proposer learns of all writes to its nearest acceptor, by proposing them or
    /// through [`Event::Preempted`](crate::Event::Preempted). Otherwise it polls that acceptor
    /// at the fast interval while there are watchers.
    pub is_notified: bool,
    /// How long expiry is left to the proposer that wrote the TTL. Others wait 1 to 2 times this.
    pub takeover: Duration,
    /// The timeout of a call or a round. Establishing a watch may take five times as long.
    pub timeout: Duration,
    /// How long a key or prefix is followed after its last watcher left.
    pub linger: Duration,
}

impl ObserverSettings {
    /// How much longer than `time` a timer must run, in case the clock is fast.
    pub(super) fn margin(&self, time: Duration) -> Duration {
        (time / 1_000_000).saturating_mul(self.drift_ppm)
    }
}

impl Default for ObserverSettings {
    fn default() -> Self {
        ObserverSettings {
            drift_ppm: 500,
            idle_poll: Duration::from_millis(400),
            poll: Duration::from_millis(100),
            fast_poll: Duration::from_millis(10),
            is_notified: false,
            takeover: Duration::from_millis(200),
            timeout: Duration::from_secs(1),
            linger: Duration::from_secs(30),
        }
    }
}
