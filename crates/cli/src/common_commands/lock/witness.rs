//! The witness: an idle process in the caller's process group.
//!
//! A signal does not say whether it was sent to one process or to its whole group, as Ctrl-C and
//! `kill %1` are. If the witness got it too, so did the command, and `lock` must not forward it.

use std::io::{self, Read, Write};
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::processes::this_program;
use super::signals::Signals;

/// The `argv[0]` that makes the binary run as a witness. `pkill -f gryadka` must not match it.
pub const NAME: &str = "signal-witness";
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// A handle on the witness. If that process fails, it reports no signals, so all are forwarded.
pub struct Witness(Option<Child>);

impl Witness {
    pub fn spawn() -> Witness {
        let mut command = Command::from(this_program(NAME));
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        Witness(command.spawn().ok())
    }

    /// Whether the witness has received `signal` since the last query for it.
    pub async fn has_seen(&mut self, signal: Signal) -> bool {
        let response = timeout(RESPONSE_TIMEOUT, self.ask(signal)).await.ok().flatten();
        if response.is_none() {
            self.stop().await;
        }
        response == Some(1)
    }

    async fn ask(&mut self, signal: Signal) -> Option<u8> {
        let child = self.0.as_mut()?;
        child.stdin.as_mut()?.write_u8(signal as u8).await.ok()?;
        child.stdout.as_mut()?.read_u8().await.ok()
    }

    pub async fn stop(&mut self) {
        if let Some(mut child) = self.0.take() {
            // Ignore the error, which only means that the process has already exited.
            let _ = child.kill().await;
        }
    }
}

/// Responds to queries until standard input closes.
pub fn run() -> io::Result<()> {
    let mut signals = Signals::block()?;
    for number in io::stdin().lock().bytes() {
        let has_seen = signals.take(Signal::try_from(i32::from(number?))?);
        io::stdout().write_all(&[has_seen.into()])?;
        io::stdout().flush()?;
    }
    Ok(())
}
