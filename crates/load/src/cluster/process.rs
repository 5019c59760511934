//! Runs and supervises a child process, such as a server in a cluster that a test or a benchmark
//! starts.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use super::ClusterError;

/// A restartable child process with a log file. Dropping it kills its whole process group.
#[derive(Debug)]
pub struct Process {
    command: Command,
    log: PathBuf,
    child: Option<Child>,
}

/// Returns a command whose program is killed when its standard input closes, so that it exits with
/// this process even after a crash. gryadka nodes do that themselves with `--exit-with-stdin`.
pub fn ends_with_stdin(program: impl AsRef<OsStr>) -> Command {
    // A background shell waits for the end of the input on descriptor 3, and then kills the process
    // group (`-$$`). The program replaces the main shell, and so keeps its PID.
    const GUARD: &str = r#"exec 3<&0; (read _ <&3; kill -KILL -$$) & exec "$@" </dev/null 3<&-"#;
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", GUARD, "sh"]).arg(program);
    shell
}

impl Process {
    /// Prepares a process without starting it, and truncates its log file.
    pub fn new(mut command: Command, log: &Path) -> Result<Process, ClusterError> {
        let output = File::create(log).and_then(|file| Ok((file.try_clone()?, file)));
        let (output, errors) = output.map_err(ClusterError::of_file(log))?;
        // A separate process group shields the child from Ctrl-C, so that we can stop it cleanly.
        command.process_group(0).stdin(Stdio::piped()).stdout(output).stderr(errors);
        Ok(Process { command, log: log.to_path_buf(), child: None })
    }

    /// Starts the process, unless it is running.
    pub fn start(&mut self) -> Result<(), ClusterError> {
        if !self.is_running() {
            let child = self.command.spawn().map_err(|error| {
                let program = self.command.get_program().to_string_lossy().into_owned();
                ClusterError::Program { program, error }
            })?;
            self.child = Some(child);
        }
        Ok(())
    }

    /// The PID, or `None` if the process was never started or after `kill`.
    pub fn id(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// The exit status, if the process has exited other than through `kill`.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        self.child.as_mut()?.try_wait().expect("it is a child of this process")
    }

    /// Whether the process was started and has not exited.
    pub fn is_running(&mut self) -> bool {
        self.child.is_some() && self.ended().is_none()
    }

    /// Sends the process a signal by name, such as `TERM`, unless the process is gone.
    pub fn signal(&self, name: &str) {
        let signal = match name {
            "CONT" => Signal::CONT,
            "HUP" => Signal::HUP,
            "INT" => Signal::INT,
            "KILL" => Signal::KILL,
            "STOP" => Signal::STOP,
            "TERM" => Signal::TERM,
            "USR1" => Signal::USR1,
            _ => panic!("SIG{name} is not supported"),
        };
        if let Some(child) = &self.child {
            let _ = kill_process(Pid::from_child(child), signal);
        }
    }

    /// Closes the standard input, which makes a node exit.
    pub(crate) fn close_stdin(&mut self) {
        self.child.as_mut().map(|child| child.stdin.take());
    }

    /// Kills the process and its process group with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Ignore errors, which mean that the process is already gone.
            let _ = child.kill();
            let _ = kill_process_group(Pid::from_child(&child), Signal::KILL);
            let _ = child.wait();
        }
    }

    /// The process's output since [`Process::new`].
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// The path of the log file.
    pub fn log_path(&self) -> &Path {
        &self.log
    }

    /// The last lines of its log.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(10)..].join("\n")
    }

    /// The resident memory in bytes; 0 if the process is not running.
    pub fn memory_bytes(&self) -> u64 {
        let pages = self.procfs().and_then(|it| it.statm().ok()).map_or(0, |it| it.resident);
        pages * procfs::page_size()
    }

    /// The user and system CPU time since the process was started.
    pub fn processor_time(&self) -> Duration {
        let ticks = self.procfs().and_then(|it| it.stat().ok()).map_or(0, |it| it.utime + it.stime);
        Duration::from_millis(1000 * ticks / procfs::ticks_per_second())
    }

    /// What the kernel reports about the process, if it is running.
    pub fn procfs(&self) -> Option<procfs::process::Process> {
        procfs::process::Process::new(self.id()? as i32).ok()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- {} ends with:\n{}", self.log.display(), self.log_tail());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    /// Waits for a process that is expected to exit.
    fn end_of(process: &mut Process) -> ExitStatus {
        let began = Instant::now();
        loop {
            match process.ended() {
                Some(status) => return status,
                None => assert!(began.elapsed() < Duration::from_secs(30), "it does not end"),
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    #[test]
    fn a_program_ends_with_its_owner_and_by_signals_and_starts_again() {
        let dir = tempfile::tempdir().unwrap();
        let mut sleep = ends_with_stdin("sleep");
        sleep.arg("1000");
        let mut process = Process::new(sleep, &dir.path().join("log")).unwrap();
        process.start().unwrap();
        process.signal("TERM");
        assert!(!end_of(&mut process).success());
        process.start().unwrap();
        assert!(process.is_running());
        // This is what happens when the parent process exits.
        process.close_stdin();
        assert!(!end_of(&mut process).success());
        process.start().unwrap();
        process.kill();
        assert!(!process.is_running());
    }
}
