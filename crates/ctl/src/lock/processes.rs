//! The signals and descendants of this process.

use std::collections::HashMap;
use std::future::poll_fn;
use std::io::{self, IsTerminal};
use std::task::Poll;
use std::{fs, process};

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, wait};
use tokio::signal::unix::{self, SignalKind};

const FORWARDED: [Signal; 6] =
    [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];

/// Fields of `/proc/PID/stat`, counted from the one after the name.
const PARENT: usize = 1;
const GROUP: usize = 2;
const FOREGROUND_GROUP: usize = 5;

/// Handlers for the signals that are passed on to a command.
pub struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Ignored signals stay ignored, so that the command inherits the effect of `nohup`.
    pub fn catch() -> io::Result<Signals> {
        let status = fs::read_to_string("/proc/self/status")?;
        let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        let ignored = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
        let caught = FORWARDED.into_iter().filter(|it| ignored & (1 << (it.as_raw() - 1)) == 0);
        let handlers = caught.map(|it| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?)));
        handlers.collect::<io::Result<_>>().map(Signals)
    }

    pub async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut handlers = self.0.iter_mut();
            let ready =
                handlers.find_map(|(it, queue)| queue.poll_recv(context).is_ready().then_some(*it));
            ready.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Whether the signal presumably came from the keyboard, and so reached the command too.
pub fn is_from_terminal(signal: Signal) -> bool {
    [Signal::INT, Signal::QUIT].contains(&signal)
        && io::stdin().is_terminal()
        && stat("self", GROUP) == stat("self", FOREGROUND_GROUP)
}

/// The exit code by which shells report a signal.
pub fn code_of_signal(number: i32) -> i32 {
    128 + number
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
            // It may have exited. Callers wait until no child is left.
            let _ = kill_process(child, signal);
            parents.push(child);
        }
    }
}

/// Reports the exit code of each child that has exited. Returns whether any child is left.
pub fn reap(mut exited: impl FnMut(Pid, i32)) -> bool {
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some((pid, status))) => {
                let signalled = status.terminating_signal().map(code_of_signal);
                exited(pid, status.exit_status().or(signalled).unwrap_or(1));
            }
            Ok(None) => return true,
            Err(_) => return false,
        }
    }
}

fn stat(pid: &str, field: usize) -> Option<i32> {
    let line = fs::read(format!("/proc/{pid}/stat")).ok()?;
    // The name may contain any bytes, parentheses included.
    String::from_utf8_lossy(&line).rsplit_once(") ")?.1.split(' ').nth(field)?.parse().ok()
}
