//! The guard: a process between `gryadkactl` and the command that enforces the lease.
//!
//! It receives deadlines through a pipe and stops all its descendants when one passes or the
//! pipe closes, so it also works if `gryadkactl` is killed or frozen. The command stays in the
//! caller's process group, where it can use the terminal. The guard leaves that group, so
//! signals for the whole job miss it.

use std::ffi::OsString;
use std::io::{self, PipeReader, PipeWriter, Write};
use std::os::fd::AsRawFd;
use std::process;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, setpgid};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::sleep;

use super::processes::{Signals, adopt_orphans, reap, signal_descendants};
use crate::output::warn;
use client::Lease;

/// The `argv[0]` that makes the binary run as a guard.
const NAME: &str = "gryadka-lock-guard";
/// The time from SIGTERM to SIGKILL when processes are stopped ahead of the deadlines.
const GRACE: Duration = Duration::from_secs(2);
/// Timers stand still while the machine is suspended, so the clock is read this often.
const MAX_SLEEP: Duration = Duration::from_millis(100);
/// A process can fork while it is being killed, so SIGKILL is repeated.
const KILL_INTERVAL: Duration = Duration::from_millis(10);
/// The exit code after losing a lock: `EX_TEMPFAIL` of sysexits.h.
pub const EXIT_LOST: i32 = 75;
const EXIT_CANNOT_RUN: i32 = 126;
const EXIT_NOT_FOUND: i32 = 127;

#[derive(Serialize, Deserialize)]
enum Message {
    Extend(Deadlines),
    Forward(i32),
}

/// When to send SIGTERM and SIGKILL, as times since boot.
#[derive(Clone, Copy, Serialize, Deserialize)]
struct Deadlines {
    terminate: Duration,
    kill: Duration,
}

/// The hardware's clock, which time daemons do not slew, plus the time spent suspended.
fn since_boot() -> Duration {
    let read = |id| Duration::try_from(clock_gettime(id)).expect("the clock is not negative");
    loop {
        let [before, boot, raw, after] =
            [ClockId::Monotonic, ClockId::Boottime, ClockId::MonotonicRaw, ClockId::Monotonic]
                .map(read);
        // A pause between the readings would look like a suspension.
        if after - before < Duration::from_millis(1) {
            return (raw + boot).saturating_sub(before);
        }
    }
}

/// The lock holder's handle on its guard.
pub struct Guard {
    child: Child,
    pipe: Option<PipeWriter>,
    /// The guard opens it through `/proc`, which leaves the standard streams to the command.
    _reader: PipeReader,
}

impl Guard {
    pub fn spawn(command: &[String], key: &str, lease: Lease) -> io::Result<Guard> {
        adopt_orphans()?;
        let (reader, writer) = io::pipe()?;
        let child = Command::new("/proc/self/exe")
            .arg0(NAME)
            .arg(format!("/proc/{}/fd/{}", process::id(), reader.as_raw_fd()))
            .args(command)
            .env("GRYADKA_LOCK_KEY", key)
            .env("GRYADKA_FENCING_TOKEN", lease.token.to_string())
            .spawn()?;
        let mut guard = Guard { child, pipe: Some(writer), _reader: reader };
        guard.extend(lease);
        Ok(guard)
    }

    pub fn extend(&mut self, lease: Lease) {
        // In this order, a pause between the two readings only makes the deadlines earlier.
        let boot = since_boot();
        let (terminate, kill) = (boot + lease.time_to_stop(), boot + lease.time_valid());
        self.send(&Message::Extend(Deadlines { terminate, kill }));
    }

    pub fn forward(&mut self, signal: Signal) {
        self.send(&Message::Forward(signal.as_raw()));
    }

    /// Stops the command and its descendants.
    pub fn stop(&mut self) {
        self.pipe = None;
    }

    fn send(&mut self, message: &Message) {
        let line = serde_json::to_string(message).expect("numbers") + "\n";
        self.pipe.take_if(|pipe| pipe.write_all(line.as_bytes()).is_err());
    }

    /// Waits until no process of the command is left, and returns the exit code.
    pub async fn wait(&mut self) -> io::Result<i32> {
        let status = self.child.wait().await?;
        if let Some(code) = status.code() {
            return Ok(code);
        }
        while reap(|_, _| {}) {
            signal_descendants(Signal::KILL);
            sleep(KILL_INTERVAL).await;
        }
        Err(io::Error::other(format!("{NAME} died ({status}), so the command was killed")))
    }
}

/// If this process was started as the guard of a lock, runs the guard and exits. A binary that
/// uses [`hold_lock`](super::hold_lock) must call this first.
#[doc(hidden)]
pub fn run_if_lock_guard() {
    let words: Vec<OsString> = std::env::args_os().collect();
    let [name, pipe, program, arguments @ ..] = &words[..] else { return };
    if name != NAME {
        return;
    }
    let mut command = process::Command::new(program);
    command.args(arguments);
    let code = actix::System::new().block_on(run(pipe, command)).unwrap_or_else(|error| {
        warn(format!("cannot run {program:?}: {error}"));
        if error.kind() == io::ErrorKind::NotFound { EXIT_NOT_FOUND } else { EXIT_CANNOT_RUN }
    });
    process::exit(code)
}

async fn run(pipe: &OsString, mut command: process::Command) -> io::Result<i32> {
    adopt_orphans()?;
    let _survived = Signals::catch()?;
    let mut exits = signal(SignalKind::child())?;
    let mut messages = BufReader::new(pipe::OpenOptions::new().open_receiver(pipe)?).lines();
    let deadlines = match receive(&mut messages).await {
        Some(Message::Extend(deadlines)) if since_boot() < deadlines.terminate => deadlines,
        Some(Message::Extend(_) | Message::Forward(_)) | None => return Ok(EXIT_LOST),
    };
    let command = Some(Pid::from_child(&command.spawn()?));
    // Only a session leader cannot do this, and the guard is never one.
    let _ = setpgid(None, None);
    let (mut job, mut is_connected) = (Job { command, deadlines, code: None }, true);
    while let Some(pause) = job.enforce() {
        tokio::select! {
            message = receive(&mut messages), if is_connected => match message {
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
    /// `None` once it is reaped and its PID may be reused.
    command: Option<Pid>,
    deadlines: Deadlines,
    /// The exit code, which is decided when stopping begins.
    code: Option<i32>,
}

impl Job {
    fn handle(&mut self, message: Message) {
        match message {
            Message::Extend(deadlines) if self.code.is_none() => self.deadlines = deadlines,
            Message::Extend(_) => {}
            Message::Forward(number) => {
                if let Some((pid, signal)) = self.command.zip(Signal::from_named_raw(number)) {
                    // It fails only for a command that runs as another user.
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

    fn stop(&mut self, code: i32, kill: Duration) {
        if self.code.is_none() {
            self.code = Some(code);
            self.deadlines.kill = self.deadlines.kill.min(kill);
            signal_descendants(Signal::TERM);
        }
    }
}
