//! The result of a step, and repeating a step until it succeeds.

use std::time::Duration;

use tokio::time::{Instant, sleep};

pub type Result<T = ()> = std::result::Result<T, String>;

pub const POLL: Duration = Duration::from_secs(1);

/// Repeats an attempt until it succeeds. Returns its last error.
pub async fn within<T>(time: Duration, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + time;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(POLL).await,
            result => return result,
        }
    }
}
