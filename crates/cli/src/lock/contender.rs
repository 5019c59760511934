//! The `Contender` trait, through which `gryadkactl` acquires and releases both v2 and v3 locks.

use std::time::Duration;

use client::{Lease, LeaseKeeper, Lock};

use crate::KeyError;
use crate::v2_keys::watch::tolerate_outage;

/// The arguments of `gryadkactl lock` and `elect`.
pub struct LockCommand {
    /// The name of the lock.
    pub name: String,
    /// The value that others see while this contender holds the lock.
    pub value: String,
    /// How long others wait if this contender dies.
    pub ttl: Duration,
    /// How long to wait for the current holder; `None` means forever.
    pub wait: Option<Duration>,
    /// Whether the lock has v3 keys even where v2 is on.
    pub is_v3: bool,
}

pub(crate) trait Contender {
    /// Tries once to acquire the lock. Returns `None` if another client holds it.
    async fn try_acquire(&mut self) -> Result<Option<Lease>, KeyError>;

    /// Waits until the lock is acquired, through any outage.
    async fn acquire(&mut self) -> Result<Lease, KeyError>;

    fn lease_keeper(&mut self) -> &mut LeaseKeeper;

    /// Additional environment variables for the command.
    fn variables(&self) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// Releases the lock. Returns whether it was still held, or `None` if that is unconfirmed.
    async fn release(self) -> Option<bool>;
}

impl Contender for Lock {
    async fn try_acquire(&mut self) -> Result<Option<Lease>, KeyError> {
        Ok(Lock::try_acquire(self).await?)
    }

    async fn acquire(&mut self) -> Result<Lease, KeyError> {
        loop {
            match Lock::acquire(self).await {
                Ok(lease) => return Ok(lease),
                Err(error) => tolerate_outage(error)?,
            }
        }
    }

    fn lease_keeper(&mut self) -> &mut LeaseKeeper {
        Lock::lease_keeper(self)
    }

    async fn release(self) -> Option<bool> {
        Lock::release(self).await.ok()
    }
}
