//! Whether a replica keeps up with its cluster, for health checks.
//!
//! Heartbeats do not show that: a replica with a full disk hears its leader and applies nothing.
//! Nor does a read timeout show that it is stuck: a busy replica is late, but catches up. So the
//! replica gets a read index, and passes if it reaches that index without a long stall.

use std::time::Duration;

use futures::future::LocalBoxFuture;
use kv::RequestError;
use tokio::time::{Instant, timeout_at};

use super::Reads;

const READ_INDEX_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a lagging replica may go without applying an entry.
const STALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Extra time for each row in the state, because one entry may delete them all.
const TIME_PER_ROW: Duration = Duration::from_micros(10);
/// The timeout while the disk is full or gone, when the replica is more likely stuck than busy.
const FULL_DISK_TIMEOUT: Duration = Duration::from_secs(3);
/// The longest that reaching the read index may take, even if entries are applied steadily.
const MAX_LAG: Duration = Duration::from_secs(30);

/// Why a replica cannot show that it is current.
#[derive(Clone, Debug)]
pub enum Lag {
    /// No leader confirmed what is committed, and nothing was applied meanwhile.
    Unconfirmed(RequestError),
    /// The cluster has committed entries that this replica fails to apply.
    Behind(RequestError),
}

impl From<Lag> for RequestError {
    fn from(lag: Lag) -> Self {
        let (Lag::Unconfirmed(rejection) | Lag::Behind(rejection)) = lag;
        rejection
    }
}

impl Reads {
    /// Checks that this replica keeps up, at the cost of one read index request. Unlike
    /// [`Self::catch_up`], it tolerates a busy replica, and does not make a read linearizable.
    pub(crate) fn check_progress(&self) -> LocalBoxFuture<'_, Result<(), Lag>> {
        Box::pin(async move {
            let applied = || self.core.state.summary().applied.index().unwrap_or(0);
            let before = applied();
            let target = match self.read_index(Instant::now() + READ_INDEX_TIMEOUT).await {
                Ok(position) => position.index,
                Err(_) if applied() > before => return Ok(()),
                Err(rejection) => return Err(Lag::Unconfirmed(rejection)),
            };
            let rows = self.core.state.row_count().try_into().unwrap_or(u32::MAX);
            let timeout = match self.capacity.rejects_entries() || self.capacity.is_displaced() {
                true => FULL_DISK_TIMEOUT,
                false => STALL_TIMEOUT + TIME_PER_ROW * rows,
            };
            let wait = async |index| self.core.state.applied(index).await;
            follow(target, timeout, applied, wait).await.map_err(|applied| {
                Lag::Behind(RequestError::Failed(format!(
                    "this replica has applied entry {applied} and needs {target}; use another one"
                )))
            })
        })
    }
}

/// Waits until `target` is applied. Fails with the applied index if that stalls or takes too long.
async fn follow(
    target: u64,
    timeout: Duration,
    applied: impl Fn() -> u64,
    wait: impl AsyncFn(u64),
) -> Result<(), u64> {
    let limit = Instant::now() + MAX_LAG;
    loop {
        let (index, now) = (applied(), Instant::now());
        if index >= target {
            return Ok(());
        }
        if now >= limit || timeout_at(limit.min(now + timeout), wait(index + 1)).await.is_err() {
            return Err(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::time::sleep;

    use super::*;

    /// The result, and the seconds that it takes, if each entry takes this long.
    async fn follow_at(target: u64, entry_seconds: impl Fn(u64) -> u64) -> (Result<(), u64>, u64) {
        let (applied, began) = (Cell::new(0), Instant::now());
        let wait = async |index| {
            sleep(Duration::from_secs(entry_seconds(index))).await;
            applied.set(index);
        };
        (follow(target, STALL_TIMEOUT, || applied.get(), wait).await, began.elapsed().as_secs())
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_or_busy_replica_keeps_up() {
        assert_eq!(follow_at(0, |_| 1000).await, (Ok(()), 0));
        assert_eq!(follow_at(7, |_| 4).await, (Ok(()), 28));
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_stalls_or_crawls_is_behind() {
        assert_eq!(follow_at(7, |index| if index < 3 { 1 } else { 1000 }).await, (Err(2), 7));
        assert_eq!(follow_at(100, |_| 4).await, (Err(7), 30));
    }
}
