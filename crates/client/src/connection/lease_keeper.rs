//! Keeps a lock's lease renewed. The caller supplies the request, so it serves both v2 and v3.

use tokio::sync::watch;

use super::lease::{Lease, LockLost};

/// Renews a lease in a task on the current thread, until the lock is lost or this is dropped.
#[doc(hidden)]
#[derive(Debug, Default)]
pub struct LeaseKeeper(Option<watch::Receiver<Result<Lease, LockLost>>>);

impl LeaseKeeper {
    /// Starts the task. `renew` gets the current lease and returns the next; it needs no timeout.
    pub fn start(
        mut lease: Lease,
        mut renew: impl AsyncFnMut(Lease) -> Result<Lease, LockLost> + 'static,
    ) -> LeaseKeeper {
        let (state, receiver) = watch::channel(Ok(lease));
        tokio::task::spawn_local(async move {
            loop {
                let renewed = tokio::select! {
                    biased;
                    () = state.closed() => return,
                    renewed = lease.before_stop(renew(lease)) => renewed,
                };
                // Discard a renewal that comes after `stop_at`: the loss may already be reported.
                let in_time = renewed.filter(|_| !lease.time_to_stop().is_zero());
                let renewed = in_time.unwrap_or(Err(LockLost::NotRenewed));
                match (state.send(renewed.clone()), renewed) {
                    (Ok(()), Ok(next)) => lease = next,
                    (Err(_), _) | (_, Err(_)) => return,
                }
            }
        });
        LeaseKeeper(Some(receiver))
    }

    /// Combines two locks of the same TTL into one that has this one's token, and is lost with either.
    pub fn and(mut self, mut other: LeaseKeeper) -> LeaseKeeper {
        let shorter = |one: &LeaseKeeper, other: &LeaseKeeper| {
            let (one, other) = (one.lease()?, other.lease()?);
            Ok(if one.stop_at <= other.stop_at { one } else { Lease { token: one.token, ..other } })
        };
        match shorter(&self, &other) {
            Ok(lease) => LeaseKeeper::start(lease, async move |_| {
                tokio::select! {
                    renewed = self.renewed() => renewed?,
                    renewed = other.renewed() => renewed?,
                };
                shorter(&self, &other)
            }),
            Err(lost) => LeaseKeeper(Some(watch::channel(Err(lost)).1)),
        }
    }

    /// The current lease, unless work under the lock must stop.
    pub fn lease(&self) -> Result<Lease, LockLost> {
        let lease = self.0.as_ref().ok_or(LockLost::NotAcquired)?.borrow().clone()?;
        if lease.time_to_stop().is_zero() { Err(LockLost::NotRenewed) } else { Ok(lease) }
    }

    /// Waits for the next renewal, or until the lock is lost. It is safe to cancel.
    pub async fn renewed(&mut self) -> Result<Lease, LockLost> {
        let lease = self.lease()?;
        let state = self.0.as_mut().ok_or(LockLost::NotAcquired)?;
        match lease.before_stop(state.changed()).await {
            Some(Ok(())) => self.lease(),
            Some(Err(_)) | None => Err(LockLost::NotRenewed),
        }
    }

    /// Waits until work under the lock must stop. It is safe to cancel.
    pub async fn lost(&mut self) -> LockLost {
        loop {
            if let Err(lost) = self.renewed().await {
                return lost;
            }
        }
    }
}
