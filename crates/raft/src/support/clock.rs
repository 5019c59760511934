//! The clock on which a node counts TTLs down.
//!
//! Timers run on `CLOCK_MONOTONIC`, which time daemons slew: chrony by up to 8%. So a timer only
//! says when to read this clock, and never that a TTL has passed.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tokio::time::Instant;

/// Measures a lower bound of the true time since its creation. The default one reads
/// `CLOCK_MONOTONIC_RAW`, which follows the hardware's oscillator.
#[derive(Clone, Copy, Debug)]
pub struct Clock(Origin);

#[derive(Clone, Copy, Debug)]
enum Origin {
    Raw(Duration),
    Simulated { at: Instant, rate: f64 },
}

impl Clock {
    /// The fastest tolerated oscillator, relative to true time. Up to this rate, no TTL ends early.
    pub const MAX_RATE: f64 = 1.001;

    /// A clock for simulations. It advances `rate` seconds per second of tokio's clock, which may
    /// be paused. `rate` must be positive.
    pub fn with_rate(rate: f64) -> Self {
        Clock(Origin::Simulated { at: Instant::now(), rate })
    }

    /// A lower bound of the true time that has passed since the clock was created.
    pub fn now(&self) -> Duration {
        match self.0 {
            Origin::Raw(at) => raw_time().saturating_sub(at).div_f64(Self::MAX_RATE),
            Origin::Simulated { at, rate } => at.elapsed().mul_f64(rate / Self::MAX_RATE),
        }
    }
}

impl Default for Clock {
    fn default() -> Self {
        Clock(Origin::Raw(raw_time()))
    }
}

fn raw_time() -> Duration {
    clock_gettime(ClockId::MonotonicRaw).try_into().expect("the clock is not negative")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_simulated_clock_follows_the_timers() {
        const YEAR: Duration = Duration::from_secs(365 * 86_400);
        let before = raw_time();
        let (real, simulated) = (Clock::default(), Clock::with_rate(Clock::MAX_RATE));
        tokio::time::advance(YEAR).await;
        assert_eq!(simulated.now(), YEAR);
        assert!(real.now() <= raw_time() - before);
    }
}
