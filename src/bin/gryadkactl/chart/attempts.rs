//! The chart commands' result type and retry loop.

use std::time::Duration;

use tokio::time::{Instant, sleep};

pub type Result<T = ()> = std::result::Result<T, String>;

pub const POLL: Duration = Duration::from_secs(1);

/// Retries until the attempt succeeds. Returns the last error once `time` has passed.
pub async fn within<T>(time: Duration, attempt: impl AsyncFn() -> Result<T>) -> Result<T> {
    let deadline = Instant::now() + time;
    loop {
        match attempt().await {
            Err(_) if Instant::now() < deadline => sleep(POLL).await,
            result => return result,
        }
    }
}
