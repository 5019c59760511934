//! Chooses the memory limit for each attempt at a read whose size is unknown in advance.
//!
//! Each attempt reserves memory for its limit, which at least doubles until the response fits or
//! the pool has no more. The caller alternates `reserve`, the read, and `advance`.
//!
//! A reservation takes from a *share*, the budget for one kind of message, and from the *pool*, the
//! free memory that all responses use. A read larger than its share runs alone in that share.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use etcd_proto::{Code, Error};
use kv::RequestError;
use tokio::time::{Instant, sleep};

use super::budget::{Budget, RETRY_INTERVAL, Reservation};
use super::{Memory, SMALL_BYTES};

/// No gRPC client accepts a larger message.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;

/// The form in which a response is sent.
#[derive(Clone, Copy, Default)]
pub enum Encoding {
    #[default]
    Protobuf,
    /// JSON, in which base64 makes keys and values a third longer.
    Json,
}

impl Encoding {
    /// The memory of a response plus its encoded copy, in thirds of the response's size.
    fn thirds(self) -> usize {
        match self {
            Encoding::Protobuf => 6,
            Encoding::Json => 7,
        }
    }

    /// The pool memory that a response of this size needs until it is encoded.
    pub(crate) fn pooled_bytes(self, bytes: usize) -> usize {
        bytes.div_ceil(3).saturating_mul(self.thirds())
    }

    fn response_bytes(self, pooled_bytes: usize) -> usize {
        pooled_bytes / self.thirds() * 3
    }
}

/// The size limits of successive attempts at one read.
pub struct ReadSteps<'a> {
    memory: &'a Memory,
    share: &'a Arc<Budget>,
    encoding: Encoding,
    /// The limit that the current attempt asks for.
    pub wanted_bytes: usize,
    /// The limit that the current attempt was granted.
    pub limit_bytes: usize,
}

impl<'a> ReadSteps<'a> {
    /// Starts at `first_bytes`, or lower in a small pool, so that small reads wait less.
    pub fn new(
        memory: &'a Memory,
        share: &'a Arc<Budget>,
        encoding: Encoding,
        first_bytes: usize,
    ) -> Self {
        let wanted_bytes = first_bytes.min(memory.pool.limit_bytes() / 16).max(SMALL_BYTES);
        ReadSteps { memory, share, encoding, wanted_bytes, limit_bytes: 0 }
    }

    /// Whether this attempt wants over half of its share, or more than the pool granted.
    pub fn is_huge(&self) -> bool {
        self.wanted_bytes > self.share.limit_bytes() / 2 || self.limit_bytes < self.wanted_bytes
    }

    /// Reserves the memory for an attempt, and sets its limit. Without a deadline, it cannot fail.
    pub async fn reserve(
        &mut self,
        deadline: Option<Instant>,
    ) -> Result<Reservation, RequestError> {
        let (bytes, pooled_bytes) =
            (self.wanted_bytes, self.encoding.pooled_bytes(self.wanted_bytes));
        let memory = match deadline {
            Some(deadline) => self.share.reserve_with_pool(bytes, pooled_bytes, deadline).await?,
            None => self.share.reserve_eventually(bytes, pooled_bytes).await,
        };
        // A response of up to `sure_bytes` is served even if the pool has granted less.
        let sure_bytes = self.memory.sure_bytes.load(Relaxed);
        let granted_bytes = memory.pooled_bytes().unwrap_or(pooled_bytes);
        self.limit_bytes = self.encoding.response_bytes(granted_bytes).max(sure_bytes).min(bytes);
        Ok(memory)
    }

    /// Prepares another attempt after a response has exceeded `limit_bytes`. If the pool granted
    /// all that was wanted, the next attempt wants more. Otherwise wanting more is useless, so the
    /// read waits for the pool to grow, or fails.
    pub async fn advance(&mut self, deadline: Instant) -> Result<(), Error> {
        if self.limit_bytes >= MAX_RESPONSE_BYTES {
            return Err(Error::ResponseTooLarge);
        }
        if self.limit_bytes == self.wanted_bytes {
            // Each attempt repeats the read, so go straight to an eighth of the share or pool.
            let stride_bytes = self.share.limit_bytes().min(self.memory.pool.limit_bytes()) / 8;
            self.wanted_bytes = (2 * self.wanted_bytes).max(stride_bytes);
            return Ok(());
        }
        // Retry later if the pool is only temporarily smaller than it is on an idle node, where it
        // grants `largest_bytes`. A limit within 1/32 of that counts as the most that there is.
        let largest_bytes = self.memory.largest_bytes();
        let is_shrunk = self.limit_bytes < self.encoding.response_bytes(largest_bytes) / 32 * 31;
        if is_shrunk && Instant::now() + RETRY_INTERVAL < deadline {
            sleep(RETRY_INTERVAL).await;
            return Ok(());
        }
        // Call `reject` only to log and count. The client gets the more exact error below.
        self.memory.pool.reject();
        let message = format!(
            "the response is too large for this member's free memory, which allows about {:.1} MiB; \
             use a limit or a smaller range",
            self.limit_bytes as f64 / f64::from(1 << 20)
        );
        Err(Error::new(Code::ResourceExhausted, message))
    }
}
