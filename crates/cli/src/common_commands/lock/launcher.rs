//! The launcher: the helper process of `gryadkactl lock` that `exec`s the user's command.
//!
//! It starts with the caller's signal settings, and waits until its parent (`guard.rs`) is ready.
//! Then it unblocks the signals that `gryadkactl` blocked, and replaces itself with the command.

use std::convert::Infallible;
use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, PipeReader, PipeWriter, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::sys::signal::{SigSet, Signal};
use rustix::process::Pid;

use super::processes::{path_of, this_program};

/// The `argv[0]` that makes the binary run as a launcher.
pub const NAME: &str = "gryadka-lock-launcher";

/// The guard's handle on the launcher. It must be kept until the command has ended.
pub struct Launcher {
    pub pid: Pid,
    pipe: PipeWriter,
    _reader: PipeReader,
}

impl Launcher {
    /// Starts a launcher with the arguments from [`plan`]. It waits for `start_command`.
    pub fn spawn(plan: &[OsString]) -> io::Result<Launcher> {
        let (reader, pipe) = io::pipe()?;
        let pid = Pid::from_child(&this_program(NAME).arg(path_of(&reader)).args(plan).spawn()?);
        Ok(Launcher { pid, pipe, _reader: reader })
    }

    pub fn start_command(&mut self) -> io::Result<()> {
        self.pipe.write_all(&[0])
    }
}

/// The arguments that make a launcher unblock `signals` and run `command`.
pub fn plan(signals: &[Signal], command: &[OsString]) -> Vec<OsString> {
    let names: Vec<&str> = signals.iter().map(|signal| signal.as_str()).collect();
    [&[names.join(",").into()], command].concat()
}

/// Waits for the guard's go-ahead, then executes the command. Returns only if that fails.
pub fn run(pipe: &OsStr, plan: &[OsString]) -> io::Result<Infallible> {
    let [signals, program, arguments @ ..] = plan else {
        return Err(io::Error::other("no command"));
    };
    File::open(pipe)?.read_exact(&mut [0])?;
    let names = signals.to_string_lossy();
    let signals: SigSet = names.split(',').filter_map(|name| name.parse::<Signal>().ok()).collect();
    signals.thread_unblock()?;
    let error = Command::new(program).args(arguments).exec();
    Err(io::Error::new(error.kind(), format!("cannot run {program:?}: {error}")))
}
