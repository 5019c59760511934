//! Grants, renews and ends leases. It reads no clock: expiries arrive as `CountDown` commands.

use etcd_proto::{Error, LeaseGrantRequest};

use super::{Batch, ROW_BYTES};
use crate::command::CountDown;
use crate::key_range::Span;
use crate::rows::{Lease, Rows};

/// Shorter TTLs are raised to this, as by etcd with its default election timeout.
const MIN_TTL_SECONDS: i64 = 2;
/// If a revoked lease's keys total at most this size, each gets its own deletion row. Otherwise one
/// row deletes the lease's keys within a range, which bounds the size of the commit.
const MAX_LISTED_BYTES: usize = if cfg!(test) { 80 } else { 32 << 10 };
/// The longest start or end key of such a range deletion. A longer one widens the range instead.
const MAX_BOUND_BYTES: usize = 400;

impl<R: Rows> Batch<'_, R> {
    fn lease(&self, id: i64) -> Result<Lease, Error> {
        self.machine.index.lease(id).ok_or(Error::LeaseNotFound)
    }

    /// Checks that a key can be attached to a lease; 0 means none.
    pub(super) fn check_lease(&self, id: i64) -> Result<(), Error> {
        if id == 0 { Ok(()) } else { self.lease(id).map(drop) }
    }

    pub(super) fn grant(&mut self, grant: &LeaseGrantRequest) -> Result<i64, Error> {
        self.lease(grant.id).is_err().ok_or(Error::LeaseExists)?;
        Ok(self.start_lease(grant.id, grant.ttl, None))
    }

    pub(super) fn renew(&mut self, id: i64) -> Result<i64, Error> {
        Ok(self.start_lease(id, self.lease(id)?.ttl, None))
    }

    /// Starts a countdown, by default from the full TTL, and returns the TTL.
    pub(super) fn start_lease(&mut self, id: i64, ttl: i64, remaining_ms: Option<u64>) -> i64 {
        let ttl = ttl.max(MIN_TTL_SECONDS);
        let remaining_ms = remaining_ms.unwrap_or(u64::MAX).min(ttl.unsigned_abs() * 1000);
        self.machine.meta.stamp += 1;
        self.set_lease(id, Some(Lease { id, ttl, stamp: self.machine.meta.stamp, remaining_ms }));
        ttl
    }

    pub(super) fn count_down(&mut self, countdown: CountDown) -> Result<(), Error> {
        let CountDown { id, stamp, remaining_ms } = countdown;
        let Some(lease) = self.lease(id).ok().filter(|it| it.stamp == stamp) else { return Ok(()) };
        if remaining_ms == 0 {
            self.machine.counters.expired_leases += 1;
            self.revoke(id)?;
        } else if remaining_ms < lease.remaining_ms {
            self.set_lease(id, Some(Lease { remaining_ms, ..lease }));
        }
        Ok(())
    }

    pub(super) fn revoke(&mut self, id: i64) -> Result<(), Error> {
        self.lease(id)?;
        self.set_lease(id, None);
        let index = self.machine.index.clone();
        let mut rest = index.attached(id);
        let mut keys = Vec::new();
        let mut listed_bytes = 0;
        while listed_bytes <= MAX_LISTED_BYTES
            && let Some(key) = rest.next()
        {
            listed_bytes += ROW_BYTES + key.len();
            keys.push(key);
        }
        if listed_bytes <= MAX_LISTED_BYTES {
            return keys
                .iter()
                .try_for_each(|key| self.delete(Span::new(key, &[]), None).map(drop));
        }
        keys.extend(rest.last());
        let (first, last) = (&keys[0], &keys[keys.len() - 1]);
        let end = match last.len() < MAX_BOUND_BYTES {
            true => [&last[..], b"\0"].concat(),
            false => Span::ALL.end.into(),
        };
        let start = &first[..first.len().min(MAX_BOUND_BYTES)];
        self.delete(Span::new(start, &end), Some(id)).map(drop)
    }
}
