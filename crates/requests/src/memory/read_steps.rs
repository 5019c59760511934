//! The rising limits for a read of unknown size.
//!
//! The first ones are parts of a budget. A read that exceeds those runs alone in its budget, and is
//! limited only by the memory that the process has left.

use std::time::Duration;

use disk::MemoryGauge;
use etcd_proto::{Code, Error};
use tokio::time::sleep;

use super::Budget;
use crate::headroom::release_freed_memory;

/// Within this time, the memory is measured again.
const MEASUREMENT_PAUSE: Duration = Duration::from_millis(1100);
/// No gRPC client accepts a larger message.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;

/// One attempt at a read.
pub struct ReadSteps<'a> {
    budget: &'a Budget,
    gauge: &'a MemoryGauge,
    /// What to reserve for this attempt.
    pub reserved_bytes: usize,
    limit_bytes: usize,
}

impl<'a> ReadSteps<'a> {
    pub fn new(budget: &'a Budget, gauge: &'a MemoryGauge, first_bytes: usize) -> Self {
        ReadSteps { budget, gauge, reserved_bytes: first_bytes, limit_bytes: first_bytes }
    }

    /// Whether this attempt may take more than it reserves.
    pub fn exceeds_budget(&self) -> bool {
        self.reserved_bytes == usize::MAX
    }

    /// The limit of this attempt. Ask for it after reserving, when earlier large reads have ended.
    pub fn limit_bytes(&mut self) -> usize {
        self.limit_bytes = match self.reserved_bytes {
            usize::MAX => self.gauge.largest_response_bytes().max(self.limit_bytes),
            bytes => bytes,
        };
        self.limit_bytes
    }

    /// Moves on to a higher limit, or returns the error for a read that can get none.
    pub async fn advance(&mut self) -> Result<(), Error> {
        if !self.exceeds_budget() {
            let mut parts = [8, 4, 2].into_iter().map(|part| self.budget.limit_bytes() / part);
            self.reserved_bytes = parts.find(|it| *it > self.reserved_bytes).unwrap_or(usize::MAX);
            return Ok(());
        }
        if self.limit_bytes >= MAX_RESPONSE_BYTES {
            return Err(mvcc::over_budget());
        }
        // The measurement may have included an earlier response, which is gone by now.
        release_freed_memory();
        sleep(MEASUREMENT_PAUSE).await;
        if self.gauge.largest_response_bytes() > self.limit_bytes + self.limit_bytes / 8 {
            return Ok(());
        }
        let message = format!(
            "the response is too large for this member's free memory, which allows about {} MiB; \
             use a limit or a smaller range",
            self.limit_bytes >> 20
        );
        Err(Error::new(Code::ResourceExhausted, message))
    }
}
