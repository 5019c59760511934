//! The lock that `gryadkactl lock` and `elect` take for one name. A cluster may serve two separate
//! keyspaces, etcd's v2 and v3, so a contender takes a lock in each one that it can use.
//!
//! The v3 lock comes first. Every Raft member serves it, so it excludes etcd's clients, and
//! contenders whose nodes have the v2 API off. The v2 lock excludes the clients that know only v2,
//! and supplies the fencing token. A contender never waits for one lock while it holds the other,
//! so it cannot deadlock with a script that nests them in either order.
//!
//! Each lock has a queue. A contender joins both as early as it can, so that a later client that
//! knows only one of them does not pass it. If its turn comes first in v3, it waits for its turn in
//! v2, and then queues in v3 again.

use std::mem::take;
use std::time::Instant;

use client::{Lease, LeaseKeeper, Lock};
use os::terminal::warn;

use super::command::LockCommand;
use super::keyspaces::{Queue, keyspaces};
use super::v3::V3Lock;
use crate::cluster::ClusterHandle;
use crate::error::KeyError;
use crate::error::login::is_denied_v2;
use crate::gryadka_commands::v2_keys::Keys;
use crate::gryadka_commands::v2_keys::watch::tolerate_outage;
use crate::output::format::KeyFormat;

/// What an attempt does about other contenders.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// It takes a free lock, even if others are waiting for the v2 lock.
    Once,
    /// It gives up if the lock is held or others are waiting.
    InTurn,
    /// It waits for its turn, and through any outage.
    Waiting,
}

/// One contender. It has at least one of the two locks. It omits the v2 lock once its user is
/// denied that lock, and the v3 lock if an attempt that does not wait is denied.
pub(super) struct NamedLock<'a> {
    v3: Option<V3Lock<'a>>,
    v2: Option<Lock>,
    pub(super) lease_keeper: LeaseKeeper,
    pub(super) acquired_at: Option<Instant>,
}

impl<'a> NamedLock<'a> {
    pub(super) async fn new(
        cluster: &ClusterHandle,
        command: &'a LockCommand,
    ) -> Result<Self, KeyError> {
        let (v3, v2) = keyspaces(cluster, command.is_v3).await?;
        let mut lock = NamedLock {
            v3: None,
            v2: None,
            lease_keeper: LeaseKeeper::default(),
            acquired_at: None,
        };
        if let Some(queue) = v3 {
            lock.v3 = Some(V3Lock::new(cluster, command, queue).await?);
        }
        if let Some(nodes) = &v2 {
            let connection = Keys::of(nodes, KeyFormat::Simple).into_connection().await?;
            lock.v2 = Some(connection.lock(&command.name, &command.value, command.ttl));
        }
        Ok(lock)
    }

    /// Acquires the lock. Returns `None` if an attempt that does not wait has given up.
    pub(super) async fn acquire(&mut self, attempt: Attempt) -> Result<Option<Lease>, KeyError> {
        while self.take_both(attempt).await? {
            let v3 = self.v3.as_mut().map(|it| take(&mut it.lease_keeper));
            let v2 = self.v2.as_mut().map(|it| take(it.lease_keeper()));
            let keeper = v2.into_iter().chain(v3).reduce(LeaseKeeper::and).expect("one is left");
            // An outage between the two steps may have outlasted the v3 lock.
            if let Ok(lease) = keeper.lease() {
                (self.lease_keeper, self.acquired_at) = (keeper, Some(Instant::now()));
                return Ok(Some(lease));
            }
        }
        Ok(None)
    }

    /// Takes the v3 lock and then the v2 lock. Returns false if another client holds either.
    async fn take_both(&mut self, attempt: Attempt) -> Result<bool, KeyError> {
        let waits = attempt == Attempt::Waiting;
        match (&mut self.v2, attempt) {
            // An error is reported later, if the attempt gets as far as the v2 lock.
            (Some(v2), Attempt::InTurn) if self.v3.is_some() => drop(v2.arrive().await),
            (Some(v2), Attempt::Waiting) => v2.join_queue(),
            (None, _) | (_, Attempt::Once | Attempt::InTurn) => {}
        }
        while self.take_v3(waits).await? {
            let Some(v2) = &mut self.v2 else { return Ok(true) };
            let acquired = match attempt {
                Attempt::Once => v2.try_acquire().await,
                Attempt::InTurn | Attempt::Waiting => v2.try_acquire_in_turn().await,
            };
            let failure = match acquired {
                Ok(Some(_)) => return Ok(true),
                other => other.err(),
            };
            if let Some(v3) = &mut self.v3 {
                if failure.as_ref().is_some_and(is_denied_v2) {
                    // Only the v3 lock is left, so take it as etcd's clients do: behind every older
                    // key under `NAME/` (`AllKeys`), not only the other contenders' keys. Queue
                    // again, because the current lease's ID marks a contender that also takes the
                    // v2 lock, and observers hide those.
                    (self.v2, v3.queue) = (None, Queue::AllKeys);
                    v3.leave().await;
                    continue;
                }
                v3.leave().await;
            }
            match failure {
                None if waits => v2.wait_for_turn().await.or_else(tolerate_outage)?,
                None => break,
                Some(error) if waits => tolerate_outage(error)?,
                Some(error) => return Err(error.into()),
            }
        }
        Ok(false)
    }

    /// Returns false if another client holds the v3 lock.
    ///
    /// The command's first attempt never waits, so it is the one that finds and drops a denied v3
    /// lock. With `waits`, a denial means that the user has lost the right since, and is an error.
    async fn take_v3(&mut self, waits: bool) -> Result<bool, KeyError> {
        let Some(v3) = &mut self.v3 else { return Ok(true) };
        if waits {
            return v3.acquire().await.map(|_| true);
        }
        match v3.try_acquire().await {
            Err(_) if v3.is_denied && self.v2.is_some() => {
                warn("warning: this user is denied the v3 lock, so only the v2 lock is taken");
                v3.leave().await;
                self.v3 = None;
                Ok(true)
            }
            result => Ok(result?.is_some()),
        }
    }

    /// Additional environment variables for the command.
    pub(super) fn variables(&self) -> Vec<(&'static str, String)> {
        self.v3.as_ref().map_or_default(V3Lock::variables)
    }

    /// Releases the lock. Returns whether it was still held, or `None` if that is unconfirmed.
    pub(super) async fn release(self) -> Option<bool> {
        drop(self.lease_keeper);
        // The v2 lock goes first, so that the next contender in the v3 queue finds it free.
        let v2 = if let Some(v2) = self.v2 { v2.release().await.ok() } else { Some(true) };
        let v3 = if let Some(mut v3) = self.v3 { v3.leave().await } else { Some(true) };
        if v2 == Some(false) || v3 == Some(false) { Some(false) } else { v2.and(v3) }
    }
}
