//! Sets the TCP options of accepted sockets. A socket works without them, so a failure is only
//! logged.

use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

use crate::http;

/// How many unsent response bytes the kernel buffers per connection (`TCP_NOTSENT_LOWAT`).
const UNSENT_BYTES: u32 = 128 << 10;
/// The TCP keepalive interval, which detects an idle client whose host has vanished.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// Sets the socket options that send each response immediately, and that close a connection whose
/// peer has stopped reading.
pub fn prepare(stream: &TcpStream) {
    let socket = SockRef::from(stream);
    let prepared = socket
        .set_tcp_nodelay(true)
        .and_then(|()| socket.set_tcp_user_timeout(Some(http::SEND_TIMEOUT)))
        .and_then(|()| socket.set_tcp_notsent_lowat(UNSENT_BYTES));
    if let Err(error) = prepared {
        log::debug!("a connection without its options: {error}");
    }
}

pub fn keep_alive(stream: &TcpStream) {
    let probes =
        TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL).with_interval(KEEPALIVE_INTERVAL);
    if let Err(error) = SockRef::from(stream).set_tcp_keepalive(&probes) {
        log::debug!("could not enable TCP keepalive: {error}");
    }
}

/// Keeps the kernel from buffering more than about twice `bytes` of the client's requests. A window
/// must hold a whole segment, or the client stalls, so the loopback's buffers stay larger.
pub fn limit_receive_buffer(stream: &TcpStream, bytes: usize) {
    let socket = SockRef::from(stream);
    let limit = |segment_bytes| socket.set_recv_buffer_size(bytes.max(segment_bytes as usize));
    if let Err(error) = socket.tcp_mss().and_then(limit) {
        log::debug!("could not limit a receive buffer: {error}");
    }
}
