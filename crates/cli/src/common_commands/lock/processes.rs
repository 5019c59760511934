//! Starts the helper processes of `gryadkactl lock`, and signals and reaps its descendants.

use std::collections::HashMap;
use std::io::{self, PipeReader};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::{fs, process};

use nix::sys::signal::Signal as NamedSignal;
use procfs::process::{Process, Stat, all_processes};
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, wait};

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
    own_stat().is_some_and(|stat| stat.pgrp == stat.tpgid)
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
    for stat in all_processes().into_iter().flatten().flat_map(|process| process?.stat()) {
        children.entry(stat.ppid).or_default().extend(Pid::from_raw(stat.pid));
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

pub fn own_stat() -> Option<Stat> {
    Process::myself().and_then(|process| process.stat()).ok()
}
