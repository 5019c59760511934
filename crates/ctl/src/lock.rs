//! `gryadkactl lock` and `elect`: holds a lock while a command runs, or until a signal.

mod guard;
mod processes;

use std::io;
use std::time::Duration;

pub use guard::run_if_lock_guard;
use guard::{EXIT_LOST, Guard};
use processes::{Signals, code_of_signal, is_from_terminal};
use tokio::time::timeout;

use super::KeyError;
use super::output::{say, warn};
use super::watch::tolerate_outage;
use client::{Lease, Lock, LockLost};

const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);

/// Acquires the lock at `key`, waiting at most `wait` for another holder, and runs `command`.
/// Without a command it prints the fencing token and waits for a signal. Returns the exit code.
///
/// It takes over the signals and children of the process, so it is for `gryadkactl` only.
#[doc(hidden)]
pub async fn hold_lock(
    mut lock: Lock,
    key: &str,
    wait: Option<Duration>,
    command: &[String],
) -> Result<i32, KeyError> {
    let failed = |error: io::Error| KeyError::Silent(format!("lock {key:?}: {error}"));
    let mut signals = Signals::catch().map_err(failed)?;
    let acquired = tokio::select! {
        lease = acquire(&mut lock, key, wait) => lease.map_err(Err),
        signal = signals.next() => Err(Ok(code_of_signal(signal.as_raw()))),
    };
    let result = match acquired {
        Ok(lease) if command.is_empty() => {
            say(&lease.token.to_string());
            tokio::select! {
                _ = lock.lost() => Ok(EXIT_LOST),
                _ = signals.next() => Ok(0),
            }
        }
        Ok(lease) => match Guard::spawn(command, key, lease) {
            Ok(guard) => supervise(&mut lock, guard, &mut signals).await.map_err(failed),
            Err(error) => Err(failed(error)),
        },
        Err(result) => result,
    };
    match release(lock, &mut signals).await {
        Ok(()) | Err(LockLost::NotAcquired) => result,
        Err(lost) => {
            warn(format!("{key:?}: {lost}"));
            Ok(EXIT_LOST)
        }
    }
}

async fn acquire(lock: &mut Lock, key: &str, wait: Option<Duration>) -> Result<Lease, KeyError> {
    if let Some(lease) = lock.try_acquire().await? {
        return Ok(lease);
    }
    let waiting = async {
        loop {
            match lock.acquire().await {
                Ok(lease) => return Ok(lease),
                Err(error) => tolerate_outage(error)?,
            }
        }
    };
    let held = |_| KeyError::Unexpected(format!("{key:?} is held by another client"));
    timeout(wait.unwrap_or(Duration::MAX), waiting).await.map_err(held)?
}

async fn supervise(lock: &mut Lock, mut guard: Guard, signals: &mut Signals) -> io::Result<i32> {
    loop {
        tokio::select! {
            code = guard.wait() => return code,
            signal = signals.next() => if !is_from_terminal(signal) {
                guard.forward(signal);
            },
            renewed = lock.renewed() => match renewed {
                Ok(lease) => guard.extend(lease),
                // The guard has reached the same deadline.
                Err(LockLost::NotRenewed) => return guard.wait().await,
                Err(_) => {
                    guard.stop();
                    return guard.wait().await;
                }
            },
        }
    }
}

/// Fails if the lock was not held to the end.
async fn release(lock: Lock, signals: &mut Signals) -> Result<(), LockLost> {
    let lease = lock.lease();
    if let Err(lost @ (LockLost::NotRenewed | LockLost::Revoked)) = lease {
        return Err(lost);
    }
    let released = tokio::select! {
        released = timeout(RELEASE_TIMEOUT, lock.release()) => released.ok().and_then(Result::ok),
        _ = signals.next() => None,
    };
    // A key that expired during a slow release was still held while the command ran.
    let is_valid = !lease?.time_valid().is_zero();
    match released {
        Some(false) if is_valid => return Err(LockLost::Revoked),
        Some(_) => {}
        None => warn("warning: the release was not confirmed; the lock expires with its TTL"),
    }
    Ok(())
}
