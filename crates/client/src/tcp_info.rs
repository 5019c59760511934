//! Asks the system about a TCP connection. The answer is only a hint, and may be missing.
//!
//! Emulators and old kernels return fewer bytes than were asked for. nix panics on that, and has no
//! way to learn the length without unsafe code. So the panic is caught, and the system is not asked
//! again.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use actix_rt::net::TcpStream;

thread_local! {
    static IS_ASKING: Cell<bool> = const { Cell::new(false) };
}

/// Whether a panic on this thread only means that the system's answer is short. A panic hook must
/// let it unwind.
pub fn is_panic_expected() -> bool {
    IS_ASKING.get()
}

/// Runs `query`, unless `is_short` records that it has panicked before.
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
fn ask<T>(is_short: &AtomicBool, query: impl FnOnce() -> Option<T>) -> Option<T> {
    if cfg!(panic = "abort") || is_short.load(Relaxed) {
        return None;
    }
    IS_ASKING.set(true);
    let result = catch_unwind(AssertUnwindSafe(query));
    IS_ASKING.set(false);
    result.inspect_err(|_| is_short.store(true, Relaxed)).ok()?
}

/// What the system knows about a connection.
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub struct Activity {
    /// The bytes that the other host has acknowledged or sent.
    pub bytes: u64,
    /// How long ago the latest acknowledgement or data arrived.
    pub idle: Duration,
    pub round_trip: Duration,
    /// Whether sent bytes are unacknowledged, or a response is incomplete.
    pub is_in_transit: bool,
}

#[cfg(target_os = "linux")]
pub fn activity(socket: &TcpStream) -> Option<Activity> {
    use nix::{getsockopt_impl, libc, sockopt_impl};

    // The start of `struct tcp_info`, in words. See tcp(7).
    sockopt_impl!(TcpInfo, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, [u32; 34]);
    const UNACKED: usize = 6;
    const LAST_DATA_RECEIVED_MS: usize = 13;
    const LAST_ACK_RECEIVED_MS: usize = 14;
    const ROUND_TRIP_US: usize = 17;
    const BYTES_ACKED: usize = 30;
    const BYTES_RECEIVED: usize = 32;
    static IS_SHORT: AtomicBool = AtomicBool::new(false);

    let info = ask(&IS_SHORT, || nix::sys::socket::getsockopt(socket, TcpInfo).ok())?;
    let wide = |at: usize| {
        let [low, high] = if cfg!(target_endian = "little") { [at, at + 1] } else { [at + 1, at] };
        u64::from(info[high]) << 32 | u64::from(info[low])
    };
    let idle_ms = info[LAST_DATA_RECEIVED_MS].min(info[LAST_ACK_RECEIVED_MS]);
    Some(Activity {
        bytes: wide(BYTES_ACKED) + wide(BYTES_RECEIVED),
        idle: Duration::from_millis(idle_ms.into()),
        round_trip: Duration::from_micros(info[ROUND_TRIP_US].into()),
        is_in_transit: info[UNACKED] > 0,
    })
}

#[cfg(not(target_os = "linux"))]
pub fn activity(_: &TcpStream) -> Option<Activity> {
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use nix::{getsockopt_impl, libc, sockopt_impl};

    use super::*;

    #[test]
    fn a_short_answer_counts_as_none_and_is_not_requested_again() {
        sockopt_impl!(TooLong, GetOnly, libc::IPPROTO_TCP, libc::TCP_INFO, [u32; 1024]);
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let is_short = AtomicBool::new(false);
        assert_eq!(ask(&is_short, || Some(is_panic_expected())), Some(true));
        assert_eq!(ask(&is_short, || nix::sys::socket::getsockopt(&socket, TooLong).ok()), None);
        assert!(!is_panic_expected());
        assert_eq!(ask(&is_short, || Some(())), None);
    }
}
