//! Starts the helper processes of `gryadkactl lock`, and signals and reaps its descendants.

use std::collections::HashMap;
use std::io::{self, PipeReader};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::{fs, process};

use nix::sys::signal::Signal as NamedSignal;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, wait};

/// Fields of `/proc/PID/stat`, counted from the one after the name.
const PARENT: usize = 1;
const GROUP: usize = 2;
const FOREGROUND_GROUP: usize = 5;

/// How a process ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Code(i32),
    Signal(NamedSignal),
}

impl Exit {
    pub(crate) fn of_signal(number: i32) -> Exit {
        NamedSignal::try_from(number).map_or(Exit::Code(128 + number), Exit::Signal)
    }

    /// The exit code that a shell reports.
    pub(crate) fn code(self) -> i32 {
        match self {
            Exit::Code(code) => code,
            Exit::Signal(signal) => 128 + signal as i32,
        }
    }
}

/// A command that runs this binary in the role that `name` selects.
pub fn this_program(name: &str) -> process::Command {
    let mut command = process::Command::new("/proc/self/exe");
    command.arg0(name);
    command
}

/// The path at which a child can open this pipe, so the command can keep stdin and stdout.
pub fn path_of(pipe: &PipeReader) -> String {
    format!("/proc/{}/fd/{}", process::id(), pipe.as_raw_fd())
}

/// Whether Ctrl-C on a terminal reaches this process.
pub fn is_in_foreground() -> bool {
    stat("self", GROUP).is_some_and(|group| stat("self", FOREGROUND_GROUP) == Some(group))
}

/// Makes this process the parent of orphaned descendants, so that none escapes by daemonizing.
pub fn adopt_orphans() -> io::Result<()> {
    if fs::read_link("/proc/self")?.to_str() != Some(&process::id().to_string()) {
        return Err(io::Error::other("/proc belongs to another PID namespace"));
    }
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// Signals all descendants, parents first.
pub fn signal_descendants(signal: Signal) {
    let mut children: HashMap<i32, Vec<Pid>> = HashMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if let Some(pid) = name.parse().ok().and_then(Pid::from_raw)
            && let Some(parent) = stat(&name, PARENT)
        {
            children.entry(parent).or_default().push(pid);
        }
    }
    let mut parents = vec![getpid()];
    while let Some(parent) = parents.pop() {
        for child in children.remove(&parent.as_raw_pid()).unwrap_or_default() {
            // Ignore errors: the child may have exited. Callers wait until no child is left.
            let _ = kill_process(child, signal);
            parents.push(child);
        }
    }
}

/// Reports each child that has exited. Returns whether any child is left.
pub fn reap(mut exited: impl FnMut(Pid, Exit)) -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) => {
                let signalled = status.terminating_signal().map(Exit::of_signal);
                exited(pid, signalled.unwrap_or(Exit::Code(status.exit_status().unwrap_or(1))));
            }
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

fn stat(pid: &str, field: usize) -> Option<i32> {
    let line = fs::read(format!("/proc/{pid}/stat")).ok()?;
    // Split at the last parenthesis, because the process name may contain any bytes.
    String::from_utf8_lossy(&line).rsplit_once(") ")?.1.split(' ').nth(field)?.parse().ok()
}
