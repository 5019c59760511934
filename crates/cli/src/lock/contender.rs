//! The `Contender` trait, through which `gryadkactl` acquires and releases both v2 and v3 locks.

use client::{Lease, LeaseKeeper, Lock};

use crate::KeyError;
use crate::v2_keys::watch::tolerate_outage;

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
