//! The countdown of leases, and the limits on their renewals.

use std::sync::Arc;
use std::time::Duration;

use mvcc::Lessor;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::raft::{Clock, LeaseTimers};

/// How long clients have to reconnect after an election. etcd's Go client retries every 500 ms.
const GRACE: Duration = Duration::from_secs(2);
/// How many renewals a member has in flight. Other requests do not count.
const MAX_RENEWALS: usize = 16_384;

/// A handle for any thread.
#[derive(Clone)]
pub(crate) struct Leases {
    pub timers: LeaseTimers,
    renewals: Arc<Semaphore>,
    /// Held for a turn of the consensus loop by each batch of renewals that starts.
    starting: Arc<Semaphore>,
}

impl Leases {
    pub(super) fn new() -> Self {
        let timers = LeaseTimers::new(Lessor::new(GRACE, None), Clock::default());
        let [renewals, starting] = [MAX_RENEWALS, 1].map(|it| Arc::new(Semaphore::new(it)));
        Leases { timers, renewals, starting }
    }

    /// Waits until this many renewals may be in flight.
    pub(super) async fn admit(&self, count: usize) -> OwnedSemaphorePermit {
        assert!(count <= MAX_RENEWALS);
        self.renewals.clone().acquire_many_owned(count as u32).await.expect("nobody closes it")
    }

    /// Lets one batch of renewals start per turn of the consensus loop, so that Raft's heartbeats
    /// do not wait behind thousands of them.
    pub(super) async fn pace(&self) {
        let _turn = self.starting.acquire().await;
        tokio::task::yield_now().await;
    }
}
