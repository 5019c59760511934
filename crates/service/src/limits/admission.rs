//! Admission control for commands and listings. A request that exceeds a limit waits in a queue
//! that clients share fairly. If it waits too long, it is rejected before it has had any effect.
//!
//! A *command* reads or writes keys, and takes a slot and the bytes of its value. A *listing* reads
//! many keys, such as a directory, and takes one of a few separate slots. Each `Limit` is a
//! semaphore that serves clients in turn.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kv::RequestError;
use storage::SharedAccount;
use tokio::time::Instant;

use crate::clients::Limit;
use crate::limits::admission_limit::AdmissionLimit;
use crate::limits::permit::Permit;
use crate::memory::Queue;
use crate::node::context::{Context, MAX_TIMEOUT};

/// How many commands a node runs at a time.
pub const MAX_COMMANDS: usize = 4096;
pub(crate) const MAX_LISTINGS: usize = 4;
/// A queued command is rejected once only `MIN_RUN_TIME` of its timeout is left, or half the
/// timeout if that is less. A command that started later might time out with an unknown outcome.
const MIN_RUN_TIME: Duration = Duration::from_millis(1500);

/// The timeout and the permit of an admitted request.
pub struct Admission {
    /// How long the client waits.
    pub timeout: Duration,
    /// Counts the request against the limits on work in flight, until it is dropped.
    pub permit: Permit,
    /// The client's connection ID, as in [`kv::v2::Watch::connection`]; 0 except for listings.
    pub connection: u64,
}

impl Admission {
    /// Lengthens the timeout to `wait`, within [`MAX_TIMEOUT`].
    pub(crate) fn extended_to(self, wait: Duration) -> Admission {
        Admission { timeout: self.timeout.max(wait.min(MAX_TIMEOUT)), ..self }
    }
}

/// Bounds the work in flight of all APIs of one protocol.
pub struct Admitter {
    pub context: Arc<Context>,
    pub(crate) commands: Limit,
    /// A separate limit for TTL refreshes, so that overload does not make TTLs and locks expire.
    refreshes: Limit,
    /// Limits the bytes of the values in flight.
    pub(crate) values: AdmissionLimit,
    pub(crate) listings: Limit,
    /// The requests that wait for any of these limits.
    pub(crate) queue: Queue,
    is_closed: AtomicBool,
}

impl Admitter {
    pub fn new(context: Arc<Context>) -> Arc<Admitter> {
        Arc::new(Admitter {
            commands: context.calls.track(Limit::new(MAX_COMMANDS)),
            refreshes: context.calls.track(Limit::with_unbounded_queue(MAX_COMMANDS)),
            values: AdmissionLimit::tracked_by(&context.calls),
            listings: Limit::new(MAX_LISTINGS),
            queue: Queue::new("requests in flight".into()),
            is_closed: AtomicBool::new(false),
            context,
        })
    }

    /// Admits a command whose value is `bytes` long.
    pub fn admit(&self, bytes: usize) -> impl Future<Output = Result<Admission, RequestError>> {
        self.admit_within(bytes, self.context.timeout_for(bytes))
    }

    /// Admits a command within `timeout`. The admission carries the remaining time.
    pub async fn admit_within(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Admission, RequestError> {
        self.check_open()?;
        match self.try_admit_command(bytes) {
            Some(permit) => Ok(Admission { timeout, permit, connection: 0 }),
            // Boxed to keep the futures of ordinary requests small.
            None => Box::pin(self.wait_for_admission(bytes, timeout)).await,
        }
    }

    fn try_admit_command(&self, bytes: usize) -> Option<Permit> {
        let count = self.commands.try_take(1)?;
        let value = if bytes > 0 { Some(self.values.take(bytes)?) } else { None };
        Some(Permit::new(count, value))
    }

    async fn wait_for_admission(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<Admission, RequestError> {
        let arrived = Instant::now();
        let turn = async {
            // Bytes come first, so that a command that waits for them holds no command slot.
            let value = if bytes > 0 { Some(self.values.take_in_turn(bytes).await?) } else { None };
            Ok(Permit::new(self.commands.take(1).await?, value))
        };
        let deadline = arrived + timeout - MIN_RUN_TIME.min(timeout / 2);
        let permit = self.queue.wait(deadline, turn).await?;
        self.check_open()?;
        Ok(Admission { timeout: timeout.saturating_sub(arrived.elapsed()), permit, connection: 0 })
    }

    /// Admits a TTL refresh. Refreshes have their own slots, so other commands cannot delay them.
    pub(crate) async fn admit_refresh(&self) -> Result<Admission, RequestError> {
        let deadline = Instant::now() + self.context.timeout();
        let turn = match self.refreshes.try_take(1) {
            Some(turn) => turn,
            None => {
                Box::pin(self.queue.wait(deadline - MIN_RUN_TIME, self.refreshes.take(1))).await?
            }
        };
        self.check_open()?;
        let permit = Permit::new(turn, None);
        Ok(Admission { timeout: deadline - Instant::now(), permit, connection: 0 })
    }

    /// Admits a scan of many keys, and reserves `bytes` of memory for its result.
    pub(crate) async fn scan_permit(&self, bytes: usize) -> Result<Permit, RequestError> {
        let deadline = Instant::now() + self.context.timeout();
        let largest_bytes = self.context.accountant.shared_account.largest_listing_bytes();
        // Building and encoding the result takes several copies of it, which come from the memory
        // pool of all responses.
        let pooled_bytes = SharedAccount::LISTING_COPIES * bytes.min(largest_bytes);
        let listings = &self.context.memory().listings;
        let memory = listings.reserve_with_pool(bytes, pooled_bytes, deadline).await?;
        let turn = self.queue.wait(deadline, self.listings.take(1)).await?;
        self.check_open()?;
        Ok(Permit::with_memory(turn, memory))
    }

    /// Waits for a listing slot, which an admitted request needs for a large read.
    pub(crate) async fn admit_large_read(&self) -> Result<Permit, RequestError> {
        Ok(Permit::new(self.listings.take(1).await.map_err(|_| self.queue.reject())?, None))
    }

    /// A permit that counts toward no limit, for work that is bounded otherwise.
    pub(crate) fn exempt(&self) -> Permit {
        Permit::new(self.commands.nothing(), None)
    }

    /// Rejects all further requests, because the node is stopping.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn check_open(&self) -> Result<(), RequestError> {
        if self.is_closed.load(Ordering::Relaxed) { Err(RequestError::Stopping) } else { Ok(()) }
    }

    /// Waits until no request is in flight, for at most `timeout`.
    pub(crate) async fn drained(&self, timeout: Duration) {
        let limits = [&self.commands, &self.listings, &self.refreshes];
        let all = async {
            while limits.iter().any(|limit| limit.used() > 0) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        if tokio::time::timeout(timeout, all).await.is_err() {
            let in_flight = self.commands.used();
            log::warn!("{in_flight} commands are still in flight after {timeout:?}");
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;
    use crate::node::context::DEFAULT_REQUEST_TIMEOUT;

    #[tokio::test(start_paused = true)]
    async fn a_command_waits_for_a_permit_and_that_counts_towards_its_timeout() {
        let (admitter, second) = (Admitter::new(Arc::default()), Duration::from_secs(1));
        let mut held = Vec::from_iter(std::iter::from_fn(|| admitter.try_admit_command(0)));
        assert_eq!(held.len(), MAX_COMMANDS);
        let mut waiting = Box::pin(admitter.admit_within(1, 3 * second));
        assert!(poll!(&mut waiting).is_pending());
        tokio::time::advance(second).await;
        held.pop();
        assert!(admitter.try_admit_command(0).is_none(), "a newcomer does not overtake");
        assert_eq!(waiting.await.unwrap().timeout, 2 * second);
    }

    #[tokio::test(start_paused = true)]
    async fn a_value_that_cannot_start_in_time_is_rejected_before_its_deadline() {
        let (admitter, bytes) = (Admitter::new(Arc::default()), 1 << 20);
        let _held = Vec::from_iter(std::iter::from_fn(|| admitter.try_admit_command(bytes)));
        let (arrived, timeout) = (Instant::now(), admitter.context.timeout_for(bytes));
        assert_eq!(
            admitter.admit_within(bytes, timeout).await.err(),
            Some(RequestError::Overloaded)
        );
        assert!((timeout - MIN_RUN_TIME..timeout).contains(&arrived.elapsed()));
        assert_eq!(admitter.admit_within(100, timeout).await.unwrap().timeout, timeout);
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_can_only_lengthen_a_timeout_and_only_so_far() {
        let admitter = Admitter::new(Arc::default());
        for (wait, timeout) in
            [(Duration::ZERO, DEFAULT_REQUEST_TIMEOUT), (Duration::MAX, MAX_TIMEOUT)]
        {
            assert_eq!(admitter.admit_refresh().await.unwrap().extended_to(wait).timeout, timeout);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn refreshes_have_a_limit_that_other_commands_cannot_exhaust() {
        let admitter = Admitter::new(Arc::default());
        let _commands = Vec::from_iter(std::iter::from_fn(|| admitter.try_admit_command(0)));
        let mut refreshes = Vec::new();
        while let Ok(admission) = admitter.admit_refresh().await {
            assert_eq!(admission.timeout, DEFAULT_REQUEST_TIMEOUT);
            refreshes.push(admission);
        }
        assert_eq!(refreshes.len(), MAX_COMMANDS);
    }
}
