//! Receives signals for `gryadkactl lock`, which forwards them to the command that it runs. Their
//! dispositions stay unchanged, because the command inherits them.
//!
//! The signals are blocked and read from a descriptor. The helper processes that supervise the
//! command inherit the blocked signals, so none of them can die of one by accident, not even while
//! it starts.

use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::{io, process};

use nix::sys::signal::{SigSet, Signal, raise};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use rustix::process::{DumpableBehavior, set_dumpable_behavior};
use tokio::net::unix::pipe;
use tokio::signal::unix::{self, SignalKind};

use super::processes::{Exit, is_in_foreground, own_stat, this_program};

/// The `argv[0]` that makes the binary die of SIGINT.
pub const INTERRUPTED: &str = "gryadka-interrupted";

const FORWARDED: [Signal; 7] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGALRM,
];

/// The signals by which a user, a terminal or a service manager ends a job.
const REQUESTS_TO_STOP: [Signal; 4] =
    [Signal::SIGHUP, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGTERM];

/// Whether a signal is forwarded. Ignored signals are not, so `nohup` applies to the command too.
pub fn is_forwarded(signal: Signal) -> bool {
    let ignored = own_stat().map_or(0, |stat| stat.sigignore);
    FORWARDED.contains(&signal) && ignored & (1 << (signal as i32 - 1)) == 0
}

/// The signals that are passed on to a command.
pub struct Signals {
    queue: SignalFd,
    /// The signals that `block` blocked, excluding those that were blocked when the process began.
    pub blocked_here: Vec<Signal>,
    /// The signals that were read from `queue`, but not yet returned to the caller.
    pending: SigSet,
    /// All signals that have ever been read from `queue`.
    received: SigSet,
}

impl Signals {
    /// Blocks the forwarded signals and starts queueing them. Call it before starting any thread.
    pub(crate) fn block() -> io::Result<Signals> {
        let caught: SigSet = FORWARDED.into_iter().filter(|signal| is_forwarded(*signal)).collect();
        let inherited = SigSet::thread_get_mask()?;
        caught.thread_block()?;
        Ok(Signals {
            queue: SignalFd::with_flags(&caught, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?,
            blocked_here: caught.iter().filter(|signal| !inherited.contains(*signal)).collect(),
            pending: SigSet::empty(),
            received: SigSet::empty(),
        })
    }

    /// Waits for a signal. It is safe to cancel.
    pub async fn next(&mut self) -> io::Result<Signal> {
        loop {
            if let Some(signal) = self.take_any() {
                return Ok(signal);
            }
            // This is not a pipe, but tokio's pipe type is a safe way to wait for any descriptor.
            let queue = self.queue.as_fd().try_clone_to_owned()?;
            pipe::Receiver::from_owned_fd_unchecked(queue)?.readable().await?;
        }
    }

    /// Removes a signal that has arrived.
    pub(crate) fn take_any(&mut self) -> Option<Signal> {
        self.read_queue();
        let signal = self.pending.iter().next()?;
        self.pending.remove(signal);
        Some(signal)
    }

    /// Removes `signal`, and returns whether it had arrived.
    pub(crate) fn take(&mut self, signal: Signal) -> bool {
        self.read_queue();
        let has_arrived = self.pending.contains(signal);
        self.pending.remove(signal);
        has_arrived
    }

    fn read_queue(&mut self) {
        while let Ok(Some(info)) = self.queue.read_signal() {
            if let Ok(signal) = Signal::try_from(info.ssi_signo as i32) {
                self.pending.add(signal);
                self.received.add(signal);
            }
        }
    }

    pub(crate) fn was_received(&self, signal: Signal) -> bool {
        self.received.contains(signal)
    }

    pub(crate) fn was_asked_to_stop(&self) -> bool {
        REQUESTS_TO_STOP.iter().any(|signal| self.was_received(*signal))
    }

    /// Waits for one of `REQUESTS_TO_STOP`, and discards other signals. It is safe to cancel.
    pub(crate) async fn next_request_to_stop(&mut self) -> io::Result<Signal> {
        loop {
            let signal = self.next().await?;
            if REQUESTS_TO_STOP.contains(&signal) {
                return Ok(signal);
            }
        }
    }
}

/// Installs a SIGCHLD handler, because the kernel discards exit statuses if SIGCHLD is ignored.
/// Children that are started later no longer inherit the caller's SIGCHLD setting.
pub fn catch_exits() -> io::Result<unix::Signal> {
    let exits = unix::signal(SignalKind::child())?;
    SigSet::from(Signal::SIGCHLD).thread_unblock()?;
    Ok(exits)
}

/// Ends the process by a signal that has no handler.
pub fn die_of(signal: Signal) -> ! {
    // Disable core dumps, because this process's dump could overwrite the command's.
    let _ = set_dumpable_behavior(DumpableBehavior::NotDumpable);
    let _ = SigSet::from(signal).thread_unblock().and_then(|()| raise(signal));
    // PID 1 of a container survives its own signals, so exit with the matching code.
    process::exit(Exit::Signal(signal).code())
}

/// Re-raises a SIGINT that a handler has caught, if it may have come from the keyboard.
/// A shell continues its script after Ctrl-C unless the command dies of the signal.
pub fn pass_on_ctrl_c() {
    if is_in_foreground() {
        // Re-execute this binary to drop the handler, which safe Rust cannot otherwise remove.
        let _ = this_program(INTERRUPTED).exec();
    }
}
