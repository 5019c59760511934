//! A `Lock` that runs on the client's thread.

use std::mem::take;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};

use super::{HAS_PANICKED, Handle};
use crate::{ClientError, Lease, LeaseKeeper, Lock, LockLost};

type Reply<T> = oneshot::Sender<Result<T, ClientError>>;

enum Call {
    Acquire {
        waits: bool,
        reply: Reply<Option<(Lease, LeaseKeeper)>>,
    },
    /// The caller has received a lease.
    HandedOver,
    Release(Reply<bool>),
}

/// A [`Lock`] that can move between threads.
///
/// The client's thread renews the lock for as long as this exists, even if the task that holds it is
/// stuck. Dropping it stops the renewal and leaves the key to expire.
#[derive(Debug)]
pub struct LockHandle {
    calls: mpsc::UnboundedSender<Call>,
    /// The lease is judged here, so that a stalled client thread cannot hide its end.
    lease_keeper: LeaseKeeper,
}

impl Handle {
    /// Prepares a contender for a lock or an election. See [`crate::Connection::lock`].
    pub fn lock(&self, key: &str, value: &str, ttl: Duration) -> LockHandle {
        let (key, value) = (key.to_owned(), value.to_owned());
        let (calls, queued) = mpsc::unbounded_channel();
        self.start(async move |pool| {
            serve(pool.lend(async |it| it.lock(&key, &value, ttl)).await, queued).await;
        });
        LockHandle { calls, lease_keeper: LeaseKeeper::default() }
    }
}

async fn serve(mut lock: Lock, mut calls: mpsc::UnboundedReceiver<Call>) {
    let mut was_handed_over = false;
    while let Some(call) = calls.recv().await {
        let (waits, mut reply) = match call {
            Call::Acquire { waits, reply } => (waits, reply),
            Call::HandedOver => {
                was_handed_over = true;
                continue;
            }
            Call::Release(reply) => return drop(reply.send(lock.release().await)),
        };
        let attempt =
            async { if waits { lock.acquire().await.map(Some) } else { lock.try_acquire().await } };
        let acquired = tokio::select! {
            () = reply.closed() => continue,
            acquired = attempt => acquired,
        };
        let keeper = take(lock.lease_keeper());
        let _ = reply.send(acquired.map(|lease| lease.map(|lease| (lease, keeper))));
    }
    // A canceled attempt may have taken the lock. No work has begun under it, so it need not expire.
    if !was_handed_over {
        let _ = lock.release().await;
    }
}

impl LockHandle {
    /// Waits for its turn, and acquires the lock. See [`Lock::acquire`].
    pub async fn acquire(&mut self) -> Result<Lease, ClientError> {
        Ok(self.attempt(true).await?.expect("it has waited for the lock"))
    }

    /// Acquires the lock unless another contender holds it. See [`Lock::try_acquire`].
    pub async fn try_acquire(&mut self) -> Result<Option<Lease>, ClientError> {
        self.attempt(false).await
    }

    async fn attempt(&mut self, waits: bool) -> Result<Option<Lease>, ClientError> {
        let (reply, result) = oneshot::channel();
        self.calls.send(Call::Acquire { waits, reply }).expect(HAS_PANICKED);
        let Some((lease, keeper)) = result.await.expect(HAS_PANICKED)? else { return Ok(None) };
        self.calls.send(Call::HandedOver).expect(HAS_PANICKED);
        self.lease_keeper = keeper;
        Ok(Some(lease))
    }

    /// The current lease, unless work under the lock must stop.
    pub fn lease(&self) -> Result<Lease, LockLost> {
        self.lease_keeper.lease()
    }

    /// Waits for the next renewal, or until the lock is lost. It is safe to cancel.
    pub async fn renewed(&mut self) -> Result<Lease, LockLost> {
        self.lease_keeper.renewed().await
    }

    /// Waits until work under the lock must stop. It is safe to cancel.
    pub async fn lost(&mut self) -> LockLost {
        self.lease_keeper.lost().await
    }

    /// Removes the key if this contender holds it. See [`Lock::release`].
    pub async fn release(self) -> Result<bool, ClientError> {
        drop(self.lease_keeper);
        let (reply, result) = oneshot::channel();
        self.calls.send(Call::Release(reply)).expect(HAS_PANICKED);
        result.await.expect(HAS_PANICKED)
    }
}
