//! The *guard*: a helper process of `gryadkactl lock`, which stops the user's command when the
//! lock's lease runs out. `Guard` is the handle in `gryadkactl`, and `run` is the process itself.
//! It starts the command through the *launcher*, a child that waits for a go-ahead and then
//! `exec`s.
//!
//! The guard receives deadlines through a pipe and stops all its descendants when one passes or the
//! pipe closes, so it also works if `gryadkactl` is killed or frozen. The command stays in the
//! caller's process group, where it can use the terminal. The guard leaves that group, so signals
//! for the whole job miss it.

use std::ffi::{OsStr, OsString};
use std::io::{self, PipeReader, PipeWriter, Write};
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use client::Lease;
use nix::unistd::{self, getpgid, getpgrp};
use rustix::process::{Pid, Signal, kill_process, setpgid};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::time::sleep;

use super::launcher::Launcher;
use super::processes::{Exit, adopt_orphans, path_of, reap, signal_descendants, this_program};
use super::signals::{Signals, catch_exits, die_of, is_forwarded};

/// The `argv[0]` that makes the binary run as a guard.
pub const NAME: &str = "gryadka-lock-guard";
/// The time from SIGTERM to SIGKILL when processes are stopped ahead of the deadlines.
const GRACE: Duration = Duration::from_secs(2);
/// The longest sleep between checks of the deadlines, since timers stop during a system suspend.
const MAX_SLEEP: Duration = Duration::from_millis(100);
/// A process can fork while it is being killed, so SIGKILL is repeated.
const KILL_INTERVAL: Duration = Duration::from_millis(10);
/// The exit code after losing a lock: `EX_TEMPFAIL` of sysexits.h.
pub const EXIT_LOST: Exit = Exit::Code(75);

#[derive(Serialize, Deserialize)]
enum Message {
    Extend(Deadlines),
    Forward { signal: i32, has_reached_group: bool },
}

/// When to send SIGTERM and SIGKILL, as times since boot.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Deadlines {
    terminate: Duration,
    kill: Duration,
}

/// The time since boot by the hardware clock, which time daemons do not adjust, including suspends.
fn since_boot() -> Duration {
    let read = |id| Duration::try_from(clock_gettime(id)).expect("the clock is not negative");
    loop {
        let [before, boot, raw, after] =
            [ClockId::Monotonic, ClockId::Boottime, ClockId::MonotonicRaw, ClockId::Monotonic]
                .map(read);
        // Retry if the readings were interrupted, because the pause would look like a suspend.
        if after - before < Duration::from_millis(1) {
            // `boot - before` is the time spent suspended, which the raw clock lacks.
            return (raw + boot).saturating_sub(before);
        }
    }
}

/// The lock holder's handle on its guard.
pub struct Guard {
    child: Child,
    pipe: Option<PipeWriter>,
    /// Kept open, because the guard opens the pipe through this descriptor's path in `/proc`.
    _reader: PipeReader,
}

impl Guard {
    /// Starts the guard. `plan` holds the launcher's arguments.
    pub(crate) fn spawn(
        plan: &[OsString],
        key: &str,
        lease: Lease,
        variables: Vec<(&str, String)>,
    ) -> io::Result<Guard> {
        adopt_orphans()?;
        let (reader, writer) = io::pipe()?;
        let child = Command::from(this_program(NAME))
            .arg(path_of(&reader))
            .args(plan)
            .env("GRYADKA_LOCK_KEY", key)
            .env("GRYADKA_FENCING_TOKEN", lease.token.to_string())
            .envs(variables)
            .spawn()?;
        // Catch SIGCHLD only now, so that the guard inherits the caller's setting. The guard's exit
        // is not missed: the guard waits for its first message, and the signal handler stays
        // installed after the stream is dropped.
        drop(catch_exits()?);
        let mut guard = Guard { child, pipe: Some(writer), _reader: reader };
        guard.extend(lease);
        Ok(guard)
    }

    pub fn extend(&mut self, lease: Lease) {
        // Read the clock before the lease's remaining time, so a pause makes the deadlines earlier.
        let boot = since_boot();
        let (terminate, kill) = (boot + lease.time_to_stop(), boot + lease.time_valid());
        self.send(&Message::Extend(Deadlines { terminate, kill }));
    }

    /// Sends a signal to the command, unless the command got it as a member of the process group.
    pub(crate) fn forward(&mut self, signal: i32, has_reached_group: bool) {
        self.send(&Message::Forward { signal, has_reached_group });
    }

    /// Stops the command and its descendants.
    pub fn stop(&mut self) {
        self.pipe = None;
    }

    fn send(&mut self, message: &Message) {
        let line = serde_json::to_string(message).expect("numbers") + "\n";
        self.pipe.take_if(|pipe| pipe.write_all(line.as_bytes()).is_err());
    }

    /// Waits until no process of the command is left, and returns how the command ended.
    pub(crate) async fn wait(&mut self) -> io::Result<Exit> {
        let status = self.child.wait().await?;
        if let Some(code) = status.code() {
            return Ok(Exit::Code(code));
        }
        // The guard blocks forwarded signals. It dies of one only to report that the command did.
        if let Some(exit @ Exit::Signal(signal)) = status.signal().map(Exit::of_signal)
            && is_forwarded(signal)
        {
            return Ok(exit);
        }
        // The guard was killed, so this process has adopted the command and must stop it.
        while reap(|_, _| {}) {
            signal_descendants(Signal::KILL);
            sleep(KILL_INTERVAL).await;
        }
        Err(io::Error::other(format!("{NAME} died ({status}), so the command was killed")))
    }
}

/// Runs the guard, and returns its exit code.
pub fn run(pipe: &OsStr, plan: &[OsString]) -> io::Result<i32> {
    let mut signals = Signals::block()?;
    match actix::System::new().block_on(guard(pipe, plan, &mut signals))? {
        Exit::Signal(signal) if is_forwarded(signal) => die_of(signal),
        exit => Ok(exit.code()),
    }
}

async fn guard(pipe: &OsStr, plan: &[OsString], signals: &mut Signals) -> io::Result<Exit> {
    adopt_orphans()?;
    let mut messages = BufReader::new(pipe::OpenOptions::new().open_receiver(pipe)?).lines();
    let Some(Message::Extend(deadlines)) = receive(&mut messages).await else {
        return Ok(EXIT_LOST);
    };
    let mut launcher = Launcher::spawn(plan)?;
    let mut exits = catch_exits()?;
    let mut job = Job { command: Some(launcher.pid), group: getpgrp(), deadlines, code: None };
    // Leave the caller's process group. That fails only for a session leader, which this is not.
    let _ = setpgid(None, None);
    // Forward pending signals, which may have reached the group before the launcher existed. The
    // launcher still blocks them, so a signal that it already has is not delivered twice.
    while let Some(signal) = signals.take_any() {
        job.handle(Message::Forward { signal: signal as i32, has_reached_group: false });
    }
    if since_boot() < deadlines.terminate {
        launcher.start_command()?;
    } else {
        job.stop(EXIT_LOST, Duration::ZERO);
    }
    let mut is_connected = true;
    while let Some(pause) = job.enforce() {
        tokio::select! {
            message = receive(&mut messages), if is_connected => match message {
                Some(Message::Forward { signal, has_reached_group }) => {
                    // The guard has left the group. If it got the signal anyway, the sender picked
                    // single processes, as `kill $(pidof gryadkactl)` does, and not the group.
                    let is_shared = signal.try_into().is_ok_and(|signal| signals.take(signal));
                    let has_reached_group = has_reached_group && !is_shared;
                    job.handle(Message::Forward { signal, has_reached_group });
                }
                Some(message) => job.handle(message),
                None => {
                    is_connected = false;
                    job.stop(EXIT_LOST, since_boot() + GRACE);
                }
            },
            _ = exits.recv() => {}
            () = sleep(pause) => {}
        }
    }
    Ok(job.code.unwrap_or(EXIT_LOST))
}

async fn receive(messages: &mut Lines<BufReader<pipe::Receiver>>) -> Option<Message> {
    serde_json::from_str(&messages.next_line().await.ok()??).ok()
}

/// The command and its descendants.
struct Job {
    /// The command's PID; `None` once it is reaped, because the PID may then be reused.
    command: Option<Pid>,
    /// The caller's process group, which the command may leave. It is 0 if its leader is outside
    /// the PID namespace, which rustix's type cannot hold.
    group: unistd::Pid,
    deadlines: Deadlines,
    /// The exit status, which is decided when stopping begins.
    code: Option<Exit>,
}

impl Job {
    fn handle(&mut self, message: Message) {
        match message {
            Message::Extend(deadlines) if self.code.is_none() => self.deadlines = deadlines,
            Message::Extend(_) => {}
            Message::Forward { signal, has_reached_group } => {
                if let Some((pid, signal)) = self.command.zip(Signal::from_named_raw(signal))
                    && !(has_reached_group
                        && getpgid(Some(unistd::Pid::from_raw(pid.as_raw_pid()))) == Ok(self.group))
                {
                    // Ignore the error, which only occurs for a command that runs as another user.
                    let _ = kill_process(pid, signal);
                }
            }
        }
    }

    /// Sends the signals that are due. Returns the time until the next check, or `None` when
    /// all processes have exited.
    fn enforce(&mut self) -> Option<Duration> {
        let is_running = reap(|pid, code| {
            if self.command.take_if(|command| *command == pid).is_some() {
                self.stop(code, since_boot() + GRACE);
            }
        });
        if !is_running {
            return None;
        }
        let (now, Deadlines { terminate, kill }) = (since_boot(), self.deadlines);
        if now >= terminate {
            self.stop(EXIT_LOST, kill);
        }
        if now >= kill {
            signal_descendants(Signal::KILL);
            return Some(KILL_INTERVAL);
        }
        let next = if self.code.is_none() { terminate } else { kill };
        Some(next.saturating_sub(since_boot()).min(MAX_SLEEP))
    }

    fn stop(&mut self, code: Exit, kill: Duration) {
        if self.code.is_none() {
            self.code = Some(code);
            self.deadlines.kill = self.deadlines.kill.min(kill);
            signal_descendants(Signal::TERM);
        }
    }
}
