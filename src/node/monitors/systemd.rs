//! Reports the process's state to systemd, as `sd_notify(3)` describes.

use std::ffi::OsString;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::{Duration, Instant};

use health::{Start, Verdict};

/// How long a start may take before its status is shown, and how often that status is updated.
const STATUS_INTERVAL: Duration = Duration::from_secs(3);
/// How much longer systemd is asked to wait for a member that catches up.
const EXTENSION: Duration = Duration::from_secs(60);

/// The status that was last reported to systemd.
#[derive(Default)]
pub struct SystemdReports {
    status: String,
    explained_at: Option<Instant>,
}

impl SystemdReports {
    /// Reports the progress of a start. Returns whether it has succeeded.
    pub fn announce_start(&mut self, start: Start) -> bool {
        let (why, is_advancing) = match start.verdict() {
            Verdict::Ready => {
                notify_systemd("READY=1");
                return true;
            }
            Verdict::CatchingUp(why) => (why, true),
            Verdict::Blocked(why) => (why, false),
        };
        if self.explained_at.get_or_insert_with(Instant::now).elapsed() >= STATUS_INTERVAL {
            self.explained_at = Some(Instant::now());
            self.show(&format!("not ready: {why}"));
            if is_advancing {
                notify_systemd(&format!("EXTEND_TIMEOUT_USEC={}", EXTENSION.as_micros()));
            }
        }
        false
    }

    /// Sets the line that `systemctl status` shows.
    pub fn show(&mut self, status: &str) {
        if self.status != status {
            self.status = status.into();
            notify_systemd(&format!("STATUS={}", status.replace(char::is_control, " ")));
        }
    }
}

fn socket_name() -> Option<OsString> {
    std::env::var_os("NOTIFY_SOCKET").filter(|it| !it.is_empty())
}

/// Whether systemd has started this process, and waits for its reports.
pub fn systemd_listens() -> bool {
    socket_name().is_some()
}

/// Sends a line such as `READY=1`, if systemd listens.
pub fn notify_systemd(state: &str) {
    let Some(name) = socket_name() else { return };
    let send = || {
        let address = match name.as_bytes().strip_prefix(b"@") {
            Some(name) => SocketAddr::from_abstract_name(name)?,
            None => SocketAddr::from_pathname(&name)?,
        };
        let socket = UnixDatagram::unbound()?;
        socket.set_write_timeout(Some(Duration::from_secs(1)))?;
        socket.send_to_addr(format!("{state}\n").as_bytes(), &address)
    };
    if let Err(error) = send() {
        log::warn!("could not send {state} to NOTIFY_SOCKET: {error}");
    }
}
