//! The monotonic clock on which a replica counts TTLs down.

use std::time::Duration;

use tokio::time::Instant;

/// Measures a lower bound of the true time since its creation.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    origin: Instant,
    rate: f64,
}

impl Clock {
    /// No TTL ends early while no replica's clock runs faster than this. It allows twice the
    /// largest frequency correction of NTP.
    pub const MAX_RATE: f64 = 1.001;

    /// A clock that advances `rate` seconds per second, for simulations. It must be positive.
    pub fn with_rate(rate: f64) -> Self {
        Clock { origin: Instant::now(), rate }
    }

    /// The time that has certainly passed since its creation.
    pub fn now(&self) -> Duration {
        self.origin.elapsed().mul_f64(self.rate / Self::MAX_RATE)
    }
}

impl Default for Clock {
    fn default() -> Self {
        Clock::with_rate(1.0)
    }
}
