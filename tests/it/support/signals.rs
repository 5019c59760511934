//! Signals and tracers, which take effect some time after they were sent or started.

use std::{fs, io};

use super::{Process, wait_until};

/// Waits until the kernel's status of each live thread of a process passes a test.
pub(super) fn wait_for_threads(process: &Process, what: &str, passes: impl Fn(&str) -> bool) {
    let directory = format!("/proc/{}/task", process.id().expect("it was started"));
    wait_until(what, || {
        let threads = fs::read_dir(&directory).into_iter().flatten().flatten();
        let mut statuses = threads.flat_map(|it| fs::read_to_string(it.path().join("status")));
        statuses.all(|status| status.contains("(zombie)") || passes(&status))
    });
}

/// Sends SIGSTOP, and waits until it has taken effect. Until one thread gets a core and receives the
/// signal, the others go on responding and writing.
pub fn freeze(process: &Process) {
    process.signal("STOP");
    wait_for_threads(process, "the process stops", |status| status.contains("(stopped)"));
}

/// Repeats a `read` or `recv` that a signal has interrupted. The kernel does not restart one that
/// has a timeout, and any thread may get the SIGCHLD of another test's child.
pub fn uninterrupted<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            result => return result,
        }
    }
}
