//! The countdown of leases, and the limits on their renewals.

mod renewals;

use raft::LeaseTimers;

use crate::clients::{Grant, Holder, Limit};
use crate::memory::Calls;

/// How many renewals a member has in flight at most. Other requests do not count.
const MAX_RENEWALS: usize = 16_384;

/// A member's lease timers and renewal limits. Any thread may use this handle.
#[derive(Clone)]
pub struct Leases {
    pub timers: LeaseTimers,
    renewals: Limit,
    /// Held by a starting batch of renewals for one iteration of the consensus event loop.
    starting: Limit,
}

impl Leases {
    pub(super) fn new(timers: LeaseTimers, calls: &Calls) -> Self {
        let [renewals, starting] = [MAX_RENEWALS, 1].map(Limit::with_unbounded_queue);
        Leases { timers, renewals: calls.track(renewals), starting }
    }

    /// Waits until this many renewals may be in flight.
    pub(super) async fn admit(&self, holder: Holder, count: usize) -> Grant {
        assert!(count <= MAX_RENEWALS);
        self.renewals.take_for(holder, count).await.expect("its queue has no bound")
    }

    /// Lets one batch of renewals start per turn of the consensus loop, so that Raft's heartbeats
    /// do not wait behind thousands of them.
    pub(super) async fn pace(&self, holder: Holder) {
        let _turn = self.starting.take_for(holder, 1).await;
        tokio::task::yield_now().await;
    }
}
