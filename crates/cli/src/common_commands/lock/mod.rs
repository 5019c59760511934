//! `gryadkactl lock` and `elect`: holds a lock while a command runs, or until a signal. Start at
//! `hold_lock`. Three helper processes supervise the command. The *guard* stops it when the lease
//! ends, the *launcher* `exec`s it, and the *witness* shows whether a signal went to the whole
//! process group, so that it need not be forwarded. `named` makes one lock of a name's v3 and v2
//! keys, and `keyspaces` finds which of them the nodes serve.

mod command;
mod guard;
mod keyspaces;
mod launcher;
mod named;
mod processes;
mod signals;
pub(crate) mod v3;
mod witness;

use std::ffi::OsString;
use std::pin::pin;
use std::time::Duration;
use std::{io, process};

use client::{Lease, LeaseKeeper, LockLost};
use futures::future::LocalBoxFuture;
use futures::{StreamExt, stream};
use guard::{EXIT_LOST, Guard};
use named::{Attempt, NamedLock};
use nix::sys::signal::Signal;
use os::terminal::warn;
use processes::{Exit, is_in_foreground};
use signals::{Signals, die_of};
use tokio::time::{sleep, timeout};
use witness::Witness;

use crate::cluster::ClusterHandle;
use crate::error::KeyError;
use crate::output::say;

pub use command::LockCommand;
pub use signals::pass_on_ctrl_c;

const RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit of the attempt that ends `--wait`. An outage must not prolong the wait by much.
const LAST_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a sender such as systemd may take to signal the processes one by one.
const SIGNAL_SPREAD: Duration = Duration::from_millis(25);
const EXIT_CANNOT_RUN: i32 = 126;
const EXIT_NOT_FOUND: i32 = 127;

/// If this process was started as a helper of [`hold_lock`] or [`pass_on_ctrl_c`], does that job
/// and exits. A binary that uses them must call this first.
pub fn run_if_lock_guard() {
    let words: Vec<OsString> = std::env::args_os().collect();
    let Some((name, arguments)) = words.split_first() else { return };
    let code = match (name.to_str(), arguments) {
        (Some(guard::NAME), [pipe, plan @ ..]) => guard::run(pipe, plan),
        (Some(launcher::NAME), [pipe, plan @ ..]) => Err(launcher::run(pipe, plan).unwrap_err()),
        (Some(witness::NAME), []) => witness::run().map(|()| 0),
        (Some(signals::INTERRUPTED), []) => die_of(Signal::SIGINT),
        _ => return,
    };
    process::exit(code.unwrap_or_else(|error| {
        warn(&error);
        if error.kind() == io::ErrorKind::NotFound { EXIT_NOT_FOUND } else { EXIT_CANNOT_RUN }
    }))
}

/// Acquires the lock, and runs `command`.
/// Without a command it prints the fencing token and waits for a signal. Returns the exit code.
///
/// If a signal to this process ends the wait or kills the command, the lock is released and the
/// signal re-raised, as flock(1) would die of it. Only then does a shell script stop on Ctrl-C.
///
/// Only `gryadkactl` should call this: it takes over the signals and children of the process, which
/// must have no other thread.
pub fn hold_lock(
    cluster: LocalBoxFuture<'_, ClusterHandle>,
    options: &LockCommand,
    command: &[OsString],
) -> Result<i32, KeyError> {
    let key = options.name.as_str();
    let mut signals = Signals::block().map_err(|error| failure(key, error))?;
    // Never drop the runtime, because that would wait for any DNS lookup still in progress.
    let system = std::mem::ManuallyDrop::new(actix::System::new());
    let exit = system.block_on(async {
        actix::spawn(crate::cluster::certificates::reload_certificates());
        let lock = tokio::select! {
            lock = async { NamedLock::new(&cluster.await, options).await } => lock?,
            signal = signals.next() => {
                return signal.map(Exit::Signal).map_err(|error| failure(key, error));
            }
        };
        contend(lock, options, command, &mut signals).await
    })?;
    match exit {
        Exit::Signal(signal) if signals.was_received(signal) => die_of(signal),
        exit => Ok(exit.code()),
    }
}

/// Acquires the lock, runs `command` and releases the lock.
async fn contend(
    mut lock: NamedLock<'_>,
    options: &LockCommand,
    command: &[OsString],
    signals: &mut Signals,
) -> Result<Exit, KeyError> {
    let key = options.name.as_str();
    let mut result = hold(&mut lock, options, command, signals).await;
    let left =
        lock.acquired_at.map_or_default(|at| options.hold_at_least.saturating_sub(at.elapsed()));
    let lingers = result.is_ok()
        && !left.is_zero()
        && lock.lease_keeper.lease().is_ok()
        && !signals.was_asked_to_stop();
    if lingers
        && linger(&mut lock, left, signals).await == Some(Signal::SIGINT)
        && is_in_foreground()
    {
        result = Ok(Exit::Signal(Signal::SIGINT));
    }
    // Discard pending signals, so that only a new one interrupts the release.
    while signals.take_any().is_some() {}
    match release(lock, signals).await {
        Ok(Some(Signal::SIGINT)) if is_in_foreground() => Ok(Exit::Signal(Signal::SIGINT)),
        Ok(_) | Err(LockLost::NotAcquired) => result,
        // The command has finished under the lock, so its exit code stands.
        Err(lost) if lingers => {
            warn(format!("warning: {key:?}: after the command had ended, {lost}"));
            result
        }
        Err(lost) => {
            warn(format!("{key:?}: {lost}"));
            Ok(EXIT_LOST)
        }
    }
}

fn failure(key: &str, error: io::Error) -> KeyError {
    KeyError::Silent(format!("lock {key:?}: {error}"))
}

async fn hold(
    lock: &mut NamedLock<'_>,
    options: &LockCommand,
    command: &[OsString],
    signals: &mut Signals,
) -> Result<Exit, KeyError> {
    let key = options.name.as_str();
    let failed = |error| failure(key, error);
    let lease = tokio::select! {
        biased;
        signal = signals.next() => return signal.map(Exit::Signal).map_err(failed),
        lease = acquire(lock, key, options.wait) => lease?,
    };
    if command.is_empty() {
        say(&lease.token.to_string());
        return tokio::select! {
            _ = lock.lease_keeper.lost() => Ok(EXIT_LOST),
            signal = signals.next() => Ok(match signal.map_err(failed)? {
                Signal::SIGINT if is_in_foreground() => Exit::Signal(Signal::SIGINT),
                _ => Exit::Code(0),
            }),
        };
    }
    let plan = launcher::plan(&signals.blocked_here, command);
    let guard = Guard::spawn(&plan, key, lease, lock.variables()).map_err(failed)?;
    // The witness process detects signals that were sent to the whole process group. Start it last,
    // so that any signal that it sees has also reached the guard or the command.
    let mut witness = Witness::spawn();
    let exit = supervise(&mut lock.lease_keeper, guard, signals, &mut witness).await;
    witness.stop().await;
    exit.map_err(failed)
}

/// Keeps the lock for `time` after its command has ended, unless it is lost or a signal asks to stop.
/// Returns that signal.
async fn linger(lock: &mut NamedLock<'_>, time: Duration, signals: &mut Signals) -> Option<Signal> {
    tokio::select! {
        () = sleep(time) => None,
        _ = lock.lease_keeper.lost() => None,
        signal = signals.next_request_to_stop() => signal.ok(),
    }
}

async fn acquire(
    lock: &mut NamedLock<'_>,
    key: &str,
    wait: Option<Duration>,
) -> Result<Lease, KeyError> {
    // The first attempt does not wait, and is not limited by `wait`.
    let waits = wait != Some(Duration::ZERO);
    let mut lease = lock.acquire(if waits { Attempt::InTurn } else { Attempt::Once }).await?;
    if lease.is_none() && waits {
        let waited = timeout(wait.unwrap_or(Duration::MAX), lock.acquire(Attempt::Waiting)).await;
        lease = match waited {
            Ok(acquired) => acquired?,
            // The lock may be free, and the wait too short to find the waiters ahead dead.
            Err(_) => timeout(LAST_ATTEMPT_TIMEOUT, lock.acquire(Attempt::Once))
                .await
                .ok()
                .and_then(|it| it.ok()?),
        };
    }
    lease.ok_or_else(|| KeyError::Unexpected(format!("{key:?} is held by another client")))
}

async fn supervise(
    lease_keeper: &mut LeaseKeeper,
    mut guard: Guard,
    signals: &mut Signals,
    witness: &mut Witness,
) -> io::Result<Exit> {
    // Use a stream, so that a query to the witness neither delays a renewal nor is canceled by one.
    let mut arrivals = pin!(
        stream::unfold((signals, witness), |(signals, witness)| async move {
            let signal = signals.next().await.ok()?;
            sleep(SIGNAL_SPREAD).await;
            // The witness process cannot count signals, so merge repeats within `SIGNAL_SPREAD`.
            signals.take(signal);
            let has_reached_group = witness.has_seen(signal).await;
            Some(((signal, has_reached_group), (signals, witness)))
        })
        .fuse()
    );
    loop {
        tokio::select! {
            exit = guard.wait() => return exit,
            Some((signal, has_reached_group)) = arrivals.next() => {
                guard.forward(signal as i32, has_reached_group);
            }
            renewed = lease_keeper.renewed() => match renewed {
                Ok(lease) => guard.extend(lease),
                // The guard has the same deadline, and stops the command itself.
                Err(LockLost::NotRenewed) => return guard.wait().await,
                Err(_) => {
                    guard.stop();
                    return guard.wait().await;
                }
            },
        }
    }
}

/// Releases the lock, and fails if it was lost earlier. Returns any signal that interrupted this.
async fn release(lock: NamedLock<'_>, signals: &mut Signals) -> Result<Option<Signal>, LockLost> {
    let lease = lock.lease_keeper.lease();
    // If only one of the lock's two keys was revoked, the other must not block the next holder.
    if let Err(lost) = &lease
        && !matches!(lost, LockLost::NotAcquired | LockLost::Revoked)
    {
        return Err(lost.clone());
    }
    let (released, signal) = tokio::select! {
        released = timeout(RELEASE_TIMEOUT, lock.release()) => {
            (released.ok().flatten(), None)
        }
        Ok(signal) = signals.next() => (None, Some(signal)),
    };
    // A missing key proves a revocation only if the lease did not run out during the release.
    let is_valid = !lease?.time_valid().is_zero();
    match released {
        Some(false) if is_valid => return Err(LockLost::Revoked),
        Some(_) => {}
        None => warn("warning: the release was not confirmed; the lock expires with its TTL"),
    }
    Ok(signal)
}
