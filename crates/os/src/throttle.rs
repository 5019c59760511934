//! Limits how often a recurring warning is logged.

use std::fmt::Display;
use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::mutex::lock;

/// The pause before the same text is repeated.
const PAUSE: Duration = Duration::from_secs(10);
/// The pause after a warning before a different text may be logged.
const LEAST_PAUSE: Duration = Duration::from_secs(1);

/// The last warning of one kind, and when it was logged.
#[derive(Default)]
pub struct Throttle(Mutex<Option<(Instant, String)>>);

impl Throttle {
    /// Whether to log this text now. If so, it counts as logged.
    pub fn is_due(&self, text: impl Display) -> bool {
        let mut last = lock(&self.0);
        let is_due = last.as_ref().is_none_or(|(at, logged)| {
            at.elapsed() >= PAUSE || (at.elapsed() >= LEAST_PAUSE && *logged != text.to_string())
        });
        if is_due {
            *last = Some((Instant::now(), text.to_string()));
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_same_text_is_repeated_rarely_and_another_one_soon() {
        for (since, same, other) in [(0.5, false, false), (2.0, false, true), (10.0, true, true)] {
            let throttles = [Throttle::default(), Throttle::default()];
            assert!(throttles.iter().all(|throttle| throttle.is_due("a")));
            tokio::time::advance(Duration::from_secs_f64(since)).await;
            let due = (throttles[0].is_due("a"), throttles[1].is_due("b"));
            assert_eq!(due, (same, other), "{since} s");
        }
    }
}
