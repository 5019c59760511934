//! Bounds the memory of calls with small messages. These need no reservation, but each call still
//! has futures, a stream and buffers. So their number is limited by the response pool's size.

use std::sync::Mutex;

use os::lock;

use crate::clients::Limit;

/// The memory of one call at a follower, which is more than at the leader.
const CALL_BYTES: u64 = 8 << 10;
/// The lowest limit on calls, so that two full batches always fit.
pub(crate) const MIN_CALLS: u64 = 512;

/// The limits on the calls that a node has in progress.
#[derive(Default)]
pub struct Calls(Mutex<Vec<Limit>>);

impl Calls {
    /// Registers `limit`, so that `fit` caps it and `bytes` includes its calls.
    pub(crate) fn track(&self, limit: Limit) -> Limit {
        lock(&self.0).push(limit.clone());
        limit
    }

    pub(crate) fn bytes(&self) -> u64 {
        lock(&self.0).iter().map(|limit| limit.demand() as u64 * CALL_BYTES).sum()
    }

    /// Limits the calls to what fits in `pool_bytes`: half for running and half for waiting calls.
    pub(crate) fn fit(&self, pool_bytes: u64) {
        let calls = (pool_bytes / 2 / CALL_BYTES).max(MIN_CALLS);
        let calls = usize::try_from(calls).unwrap_or(usize::MAX);
        lock(&self.0).iter().for_each(|limit| limit.narrow(calls));
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn a_small_pool_bounds_the_running_and_the_waiting_calls_until_it_grows() {
        let calls = Calls::default();
        let limit = calls.track(Limit::new(2000));
        calls.fit(0);
        let running = Vec::from_iter(std::iter::from_fn(|| limit.try_take(1)));
        let mut waiting = Vec::from_iter((0..600).map(|_| Box::pin(limit.take(1))));
        let mut rejected = 0;
        for call in &mut waiting {
            rejected += usize::from(poll!(call).is_ready());
        }
        assert_eq!((running.len(), rejected, calls.bytes()), (512, 88, 1024 * CALL_BYTES));

        calls.fit(1 << 30);
        assert_eq!(limit.used(), 1024);
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| limit.try_take(1))).len(), 976);
    }

    #[tokio::test]
    async fn a_queue_without_a_bound_rejects_nobody() {
        let calls = Calls::default();
        let limit = calls.track(Limit::with_unbounded_queue(1));
        calls.fit(0);
        let _running = limit.try_take(1);
        let mut waiting = Vec::from_iter((0..600).map(|_| Box::pin(limit.take(1))));
        for call in &mut waiting {
            assert!(poll!(call).is_pending());
        }
    }
}
