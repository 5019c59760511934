//! Admits commands and listings. Those that do not fit wait for their client's turn, within their
//! deadline, and are rejected before they have begun.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::Instant;

use super::Service;
use crate::actors::keyspace::Admission;
use crate::actors::memory::LISTINGS;
use crate::actors::permit::Permit;
use crate::kv::{MAX_LISTING_BYTES, Refusal};
use crate::rpc::distances;

/// A command keeps this much of its time for running, or half if it has less than twice that. One
/// that started later would risk an unknown outcome instead of a rejection.
const MIN_RUN_TIME: Duration = Duration::from_millis(1500);

/// The longest timeout that a client may ask for.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// A value of this size or more gets this much time per byte if a link is slow or distant. That is
/// enough to reach the leader and then a follower at 1 Mbit/s.
const LARGE_BYTES: usize = 32 << 10;
const SLOW_TIME_PER_BYTE: Duration = Duration::from_micros(24);

static CONFIGURED_TIMEOUT: OnceLock<Duration> = OnceLock::new();
static DEFAULT_TIMEOUT: OnceLock<Duration> = OnceLock::new();

impl Admission {
    /// Lengthens the timeout to `wait`, within [`MAX_WAIT`].
    pub(super) fn extended_to(self, wait: Duration) -> Admission {
        Admission { timeout: self.timeout.max(wait.min(MAX_WAIT)), ..self }
    }
}

impl Service {
    /// How long a command may take in this process.
    pub(crate) fn timeout() -> Duration {
        CONFIGURED_TIMEOUT.get().or(DEFAULT_TIMEOUT.get()).copied().unwrap_or(Self::TIMEOUT)
    }

    /// Makes etcd's timeout the default of this process: 5 s for a slow disk, and two elections.
    #[doc(hidden)]
    pub fn default_to_etcds_timeout(election_timeout: Duration) {
        DEFAULT_TIMEOUT.get_or_init(|| Duration::from_secs(5) + 2 * election_timeout);
    }

    /// Replaces [`Self::TIMEOUT`] for this process, and lets calls to other nodes take their share
    /// of it. Only the first call counts.
    pub(crate) fn set_timeout(timeout: Duration) -> Result<(), String> {
        if !(Self::TIMEOUT..=MAX_WAIT).contains(&timeout) {
            return Err(format!("expected {:?} to {MAX_WAIT:?}", Self::TIMEOUT));
        }
        CONFIGURED_TIMEOUT.get_or_init(|| timeout);
        crate::rpc::wait_at_least(timeout / 8);
        Ok(())
    }

    /// How long a command with a value of this size may take.
    pub(crate) fn timeout_for(bytes: usize) -> Duration {
        let is_slow = bytes >= LARGE_BYTES && distances::has_slow_link();
        let time_per_byte = if is_slow { SLOW_TIME_PER_BYTE } else { Self::TIME_PER_BYTE };
        Self::timeout() + time_per_byte * bytes as u32
    }

    /// Admits a command with a value of this size, and returns what is left of its timeout.
    pub(super) async fn admit_command(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<(Permit, Duration), Refusal> {
        self.check_open()?;
        match self.try_admit_command(bytes) {
            Some(permit) => Ok((permit, timeout)),
            // Boxed to keep the futures of ordinary requests small.
            None => Box::pin(self.wait_for_admission(bytes, timeout)).await,
        }
    }

    pub(super) fn try_admit_command(&self, bytes: usize) -> Option<Permit> {
        let count = self.commands.try_take(1)?;
        let value = if bytes > 0 { Some(self.values.take(bytes)?) } else { None };
        Some(Permit::new(count, value))
    }

    async fn wait_for_admission(
        &self,
        bytes: usize,
        timeout: Duration,
    ) -> Result<(Permit, Duration), Refusal> {
        let arrived = Instant::now();
        let turn = async {
            // The value first, so that those waiting for it keep no other command out.
            let value = if bytes > 0 { Some(self.values.take_in_turn(bytes).await?) } else { None };
            Ok(Permit::new(self.commands.take(1).await?, value))
        };
        let deadline = arrived + timeout - MIN_RUN_TIME.min(timeout / 2);
        let permit = self.queue.wait(deadline, turn).await?;
        self.check_open()?;
        Ok((permit, timeout.saturating_sub(arrived.elapsed())))
    }

    /// Admits a refresh. It competes only with other refreshes, also while it waits.
    pub(super) async fn admit_refresh(&self) -> Result<Admission, Refusal> {
        let deadline = Instant::now() + Self::timeout();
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

    /// Admits a listing, and reserves memory for the largest one.
    pub(super) async fn listing_permit(&self) -> Result<Permit, Refusal> {
        self.scan_permit(MAX_LISTING_BYTES).await
    }

    /// Admits a scan of many keys that holds up to this many bytes.
    pub(super) async fn scan_permit(&self, bytes: usize) -> Result<Permit, Refusal> {
        let deadline = Instant::now() + Self::timeout();
        let memory = LISTINGS.reserve(bytes, deadline).await?;
        let turn = self.queue.wait(deadline, self.listings.take(1)).await?;
        self.check_open()?;
        Ok(Permit::with_memory(turn, memory))
    }
}

#[cfg(test)]
mod tests {
    use actix::{Actor, Context, Handler};
    use futures::poll;

    use super::*;
    use crate::actors::{List, Submit};

    struct Idle;

    impl Actor for Idle {
        type Context = Context<Self>;
    }

    impl Handler<Submit> for Idle {
        type Result = ();
        fn handle(&mut self, _: Submit, _: &mut Context<Self>) {}
    }

    impl Handler<List> for Idle {
        type Result = ();
        fn handle(&mut self, _: List, _: &mut Context<Self>) {}
    }

    fn service() -> Service {
        tokio::time::pause();
        let idle = Idle.start();
        Service::new(vec![idle.clone().recipient()], idle.recipient())
    }

    #[actix_web::test]
    async fn a_command_waits_for_a_permit_and_that_counts_towards_its_timeout() {
        let (service, second) = (service(), Duration::from_secs(1));
        let mut held = Vec::from_iter(std::iter::from_fn(|| service.try_admit_command(0)));
        assert_eq!(held.len(), Service::MAX_COMMANDS);
        let mut waiting = Box::pin(service.admit_command(1, 3 * second));
        assert!(poll!(&mut waiting).is_pending());
        tokio::time::advance(second).await;
        held.pop();
        assert!(service.try_admit_command(0).is_none(), "a newcomer does not overtake");
        assert_eq!(waiting.await.unwrap().1, 2 * second);
    }

    #[actix_web::test]
    async fn a_value_that_cannot_start_in_time_is_rejected_before_its_deadline() {
        let (service, bytes) = (service(), 1 << 20);
        let _held = Vec::from_iter(std::iter::from_fn(|| service.try_admit_command(bytes)));
        let (arrived, timeout) = (Instant::now(), Service::timeout_for(bytes));
        assert_eq!(service.admit_command(bytes, timeout).await.err(), Some(Refusal::Overloaded));
        assert!((timeout - MIN_RUN_TIME..timeout).contains(&arrived.elapsed()));
        assert_eq!(service.admit_command(100, timeout).await.unwrap().1, timeout);
    }

    #[actix_web::test]
    async fn a_client_can_only_lengthen_a_timeout_and_only_so_far() {
        let service = service();
        for (wait, timeout) in [(Duration::ZERO, Service::TIMEOUT), (Duration::MAX, MAX_WAIT)] {
            assert_eq!(service.admit_refresh().await.unwrap().extended_to(wait).timeout, timeout);
        }
    }

    #[actix_web::test]
    async fn refreshes_have_a_limit_that_other_commands_cannot_exhaust() {
        let service = service();
        let _commands = Vec::from_iter(std::iter::from_fn(|| service.try_admit_command(0)));
        let mut refreshes = Vec::new();
        while let Ok(admission) = service.admit_refresh().await {
            assert_eq!(admission.timeout, Service::TIMEOUT);
            refreshes.push(admission);
        }
        assert_eq!(refreshes.len(), Service::MAX_COMMANDS);
    }
}
