//! How long a lock is certainly held, and the task that extends that time.
//!
//! A lease counts from the moment its request was sent, which precedes the start of the
//! server's timer. A renewal of unknown outcome extends nothing.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{Connection, Expected, new_client};
use crate::Written;

/// Bounds the time until the holder notices that its key was deleted or overwritten.
const MAX_RENEWAL_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_AFTER: Duration = Duration::from_millis(25);

/// The period for which a lock is held without another renewal. Its clock stands still while
/// the machine is suspended; only the fencing token protects against that.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lease {
    /// The fencing token. Every later holder of this lock gets a greater one.
    pub token: u64,
    /// When the lock is reported lost, so that work can wind down: at 70% of the TTL.
    pub stop_at: Instant,
    /// When work must have ended: at 90% of the TTL. The rest allows for clock drift.
    pub valid_until: Instant,
    renew_at: Instant,
}

impl Lease {
    pub(super) fn new(token: u64, sent: Instant, ttl: Duration) -> Lease {
        Lease {
            token,
            renew_at: sent + (ttl / 5).min(MAX_RENEWAL_INTERVAL),
            stop_at: sent + ttl / 10 * 7,
            valid_until: sent + ttl / 10 * 9,
        }
    }
}

/// Why a lock is not held.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockLost {
    /// It was never acquired.
    #[error("the lock was not acquired")]
    NotAcquired,
    /// No renewal was confirmed by [`Lease::stop_at`].
    #[error("the lock was lost: it could not be renewed in time")]
    NotRenewed,
    /// Its key is gone or has another value. Another contender may already hold it.
    #[error("the lock was lost: its key was deleted or overwritten")]
    Revoked,
}

pub(super) struct Renewer {
    pub connection: Connection,
    pub key: String,
    pub claim: String,
    pub ttl: Duration,
}

impl Renewer {
    /// Renews until the lock is lost or the receiver is dropped.
    pub(super) fn spawn(mut self, mut lease: Lease) -> watch::Receiver<Result<Lease, LockLost>> {
        // Half of the TTL is available, so two unresponsive nodes leave time for a third.
        self.connection.request_timeout = self.connection.request_timeout.min(self.ttl / 6);
        self.connection.client = new_client(self.connection.request_timeout);
        let (state, receiver) = watch::channel(Ok(lease));
        tokio::task::spawn_local(async move {
            loop {
                let renewed = tokio::select! {
                    biased;
                    () = state.closed() => return,
                    renewed = timeout_at(lease.stop_at, self.renew(lease)) => renewed,
                };
                // A lock that may have been reported lost stays lost.
                let in_time = renewed.ok().filter(|_| Instant::now() < lease.stop_at);
                let renewed = in_time.unwrap_or(Err(LockLost::NotRenewed));
                match (state.send(renewed.clone()), renewed) {
                    (Ok(()), Ok(next)) => lease = next,
                    (Err(_), _) | (_, Err(_)) => return,
                }
            }
        });
        receiver
    }

    async fn renew(&mut self, lease: Lease) -> Result<Lease, LockLost> {
        sleep_until(lease.renew_at).await;
        loop {
            let (sent, mine) = (Instant::now(), Expected::Value(self.claim.as_bytes()));
            match self.connection.refresh(&self.key, Some(mine), self.ttl).await {
                Ok(Written::Done { after, .. }) if after.created_index == lease.token => {
                    return Ok(Lease::new(lease.token, sent, self.ttl));
                }
                Ok(_) => return Err(LockLost::Revoked),
                Err(_) => sleep(RETRY_AFTER).await,
            }
        }
    }
}
