//! Builds responses from the applied state, within the memory budgets.
//!
//! The size of a response is unknown until it has been read. So a read gets a limit, for which
//! memory is reserved first, and starts over with a higher limit if it exceeds that. Little is
//! lost by that: a range stops at the key that exceeds the limit, before it has read any value.

mod range_parts;

use std::sync::Arc;

use etcd_proto::Error;
use mvcc::Reader;
use tokio::time::Instant;

use super::{INLINE_BYTES, V3, v3_error};
use crate::limits::permit::Permit;
use crate::memory::read_steps::ReadSteps;
use crate::memory::{Budget, LARGE_BYTES, RESPONSE_TIMEOUT, Reserved, SMALL_BYTES};

impl V3 {
    /// Reads the applied state, on the event loop if that turns out to be cheap and needs no disk.
    pub(super) async fn read<T: Send + 'static>(
        &self,
        permit: Permit,
        budget: &Arc<Budget>,
        read: impl Fn(&V3, &Reader) -> Result<T, Error> + Send + Sync + 'static,
    ) -> Result<Reserved<T>, Error> {
        let mut memory = budget.nothing();
        // The first attempt is small enough to skip the reservation, which takes a shared lock.
        for limit_bytes in [SMALL_BYTES, INLINE_BYTES] {
            if limit_bytes > SMALL_BYTES && !memory.try_resize(limit_bytes) {
                break;
            }
            let Ok(mut reader) = self.replica().state().try_v3() else { break };
            reader.set_budget(limit_bytes);
            match storage::without_waiting(|| read(self, &reader)) {
                None => break,
                Some(Err(Error::ResponseTooLarge)) => {}
                Some(result) => return result.map(|value| Reserved { value, memory }),
            }
        }
        // Release the command permit, so that large reads, which `budget` bounds, block no others.
        drop((permit, memory));
        Box::pin(self.read_large(budget, Arc::new(read))).await
    }

    /// Reads the applied state on the blocking pool.
    pub(super) async fn read_large<T: Send + 'static>(
        &self,
        budget: &Arc<Budget>,
        read: Arc<impl Fn(&V3, &Reader) -> Result<T, Error> + Send + Sync + 'static>,
    ) -> Result<Reserved<T>, Error> {
        let deadline = Instant::now() + RESPONSE_TIMEOUT;
        let mut steps = ReadSteps::new(self.context().memory(), budget, self.encoding, LARGE_BYTES);
        loop {
            let memory = steps.reserve(Some(deadline)).await.map_err(v3_error)?;
            // A large read takes one of the slots for listings, which allows it to scan many keys.
            // A read that needs over half of its memory share, or more than it was granted, takes a
            // slot too. Otherwise a member with little memory could never run a long scan.
            let turn = match steps.wanted_bytes > LARGE_BYTES || steps.is_huge() {
                true => Some(self.member.admitter.admit_large_read().await.map_err(v3_error)?),
                false => None,
            };
            let (limit_bytes, has_turn) = (steps.limit_bytes, turn.is_some());
            let (v3, read) = (self.clone(), read.clone());
            let task = self.context().blocking(turn, move || {
                let mut reader = v3.reader(limit_bytes);
                if has_turn {
                    reader.allow_long_scans();
                }
                read(&v3, &reader).map(|value| Reserved { value, memory })
            });
            match task.await.map_err(|_| Error::Stopped)? {
                Err(Error::ResponseTooLarge) => {
                    steps.advance(deadline).await?;
                }
                result => return result,
            }
        }
    }
}
