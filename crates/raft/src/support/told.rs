//! What the log of a node says once, and not each time that it happens.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use super::lock::lock;

/// What people were told last, who are told the same again only after a while.
#[derive(Default)]
pub struct Told(Mutex<Option<(Instant, String)>>);

impl Told {
    const PAUSE: Duration = Duration::from_secs(10);

    /// Whether people are to be told this now; notes that they are.
    pub fn is_due(&self, what: &str) -> bool {
        let mut told = lock(&self.0);
        let is_due =
            told.as_ref().is_none_or(|(at, known)| known != what || at.elapsed() > Self::PAUSE);
        if is_due {
            *told = Some((Instant::now(), what.into()));
        }
        is_due
    }
}
