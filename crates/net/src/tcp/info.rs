//! Queries the kernel about a TCP connection. The result is only a hint, and may be missing.

use std::os::fd::AsFd;
use std::time::Duration;

use actix_rt::net::TcpStream;

/// The kernel's statistics for a connection.
pub struct Activity {
    /// The bytes that the other host has acknowledged or sent.
    pub bytes: u64,
    /// How long ago the latest acknowledgement or data arrived.
    pub idle: Duration,
    pub round_trip: Duration,
    /// Whether sent bytes are unacknowledged, or a response is incomplete.
    pub is_in_transit: bool,
}

pub fn activity(socket: &TcpStream) -> Option<Activity> {
    // The start of `struct tcp_info`, in words. See tcp(7).
    const WORDS: usize = 34;
    const UNACKED: usize = 6;
    const LAST_DATA_RECEIVED_MS: usize = 13;
    const LAST_ACK_RECEIVED_MS: usize = 14;
    const ROUND_TRIP_US: usize = 17;
    const BYTES_ACKED: usize = 30;
    const BYTES_RECEIVED: usize = 32;

    let info = os::kernel::tcp_info::<WORDS>(socket.as_fd())?;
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
