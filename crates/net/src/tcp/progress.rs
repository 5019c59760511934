//! Tells a slow transfer from a stalled one, so that a request times out only if it has stalled.
//!
//! A successful write proves nothing, because the kernel buffers megabytes. So the kernel is asked
//! how much the other host has acknowledged. That happens only when a timer fires, so fast requests
//! pay nothing. If the kernel has no statistics, only bytes read count as progress.
//!
//! HTTP clients wrap each connection in a `WatchedSocket`. They then wait with `unless_stalled` or,
//! as the links between nodes do, `attach` a `Progress` to the socket and query it themselves.

use std::cell::{Cell, RefCell};
use std::io;
use std::pin::{Pin, pin};
use std::rc::{Rc, Weak};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix_rt::net::{ActixStream, Ready, TcpStream};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, timeout_at};

use super::info::{Activity, activity};

/// TCP may need this many round trips to recover from a loss.
const RECOVERY_ROUND_TRIPS: u32 = 4;
/// The size from which a transfer counts as large. Anything smaller fits into TCP's first window.
const LARGE_BYTES: usize = 8 << 10;
/// A transfer that has been silent for this long is not advancing.
const MAX_PAUSE: Duration = Duration::from_millis(500);
/// The time between two keepalive probes. Linux allows no shorter one.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

tokio::task_local! {
    /// The `Progress` of the request being polled. A socket registers here when it is written to,
    /// because the HTTP client does not say which connection a request uses.
    static CURRENT: Progress;
}

/// The progress of one request. Clones share it.
#[derive(Clone, Default)]
pub struct Progress(Rc<State>);

#[derive(Default)]
struct State {
    socket: RefCell<Weak<RefCell<Socket>>>,
    /// The socket's byte count at the last query, and the resulting value of `silent_from`.
    known: Cell<(u64, Option<Instant>)>,
}

impl Progress {
    /// Wraps `request`, so that this `Progress` tracks whichever connection the request writes to.
    pub fn follow<F: Future>(&self, request: F) -> impl Future<Output = F::Output> + use<F> {
        CURRENT.scope(self.clone(), request)
    }

    pub fn attach(&self, socket: &SocketHandle) {
        self.0.socket.replace(socket.0.clone());
    }

    /// The time from which the request counts as stalled: when bytes last moved, plus the time that
    /// TCP may need to retransmit, so it can be in the future. `None` if nothing is known.
    ///
    /// Only a higher byte count moves this time, because the kernel's `idle` time also restarts at
    /// an acknowledgement that covers no new bytes.
    pub fn silent_from(&self) -> Option<Instant> {
        let socket = self.0.socket.borrow().upgrade();
        if let Some(activity) = socket.and_then(|socket| socket.borrow().activity())
            && activity.bytes > self.0.known.get().0
        {
            let round_trips = if activity.is_in_transit { RECOVERY_ROUND_TRIPS } else { 0 };
            let recovered = Instant::now() + round_trips * activity.round_trip;
            self.0.known.set((activity.bytes, recovered.checked_sub(activity.idle)));
        }
        self.0.known.get().1
    }

    /// Whether a large transfer is advancing, and so deserves more time. This is `is_in_transit`
    /// with two more conditions: the request and its response have reached `LARGE_BYTES`, and the
    /// other host has recently acknowledged or sent something. It is false while the other process
    /// is merely slow to respond, or is not reading.
    pub fn is_transferring(&self) -> bool {
        let Some(socket) = self.0.socket.borrow().upgrade() else { return false };
        let socket = socket.borrow();
        socket.exchanged_bytes >= LARGE_BYTES
            && socket.activity().is_some_and(|it| {
                it.is_in_transit && it.idle < MAX_PAUSE + RECOVERY_ROUND_TRIPS * it.round_trip
            })
    }

    /// Whether sent bytes are known to be unacknowledged, or the response has begun. It is false
    /// between the two, while the request waits for the other process to respond. Unlike
    /// `is_transferring`, it is also true for a small or stalled transfer.
    pub fn is_in_transit(&self) -> bool {
        let socket = self.0.socket.borrow().upgrade();
        socket.and_then(|socket| socket.borrow().activity()).is_some_and(|it| it.is_in_transit)
    }

    /// Whether the other host has accepted the request's connection. TLS may not be ready yet.
    #[doc(hidden)]
    pub fn is_connected(&self) -> bool {
        self.0.socket.borrow().strong_count() > 0
    }

    /// Turns on TCP keepalive until the returned guard is dropped. A host that is only slow
    /// acknowledges the probes, and one that has restarted resets the connection.
    ///
    /// Keepalive is normally off, because an acknowledged probe would look like progress.
    #[doc(hidden)]
    pub fn probe_host(&self) -> impl Sized + use<> {
        let socket = self.0.socket.borrow().clone();
        if let Some(socket) = socket.upgrade() {
            let probes =
                TcpKeepalive::new().with_time(PROBE_INTERVAL).with_interval(PROBE_INTERVAL);
            // Ignore a failure: without probes, the caller's timeout still ends the wait.
            let _ = SockRef::from(&socket.borrow().stream).set_tcp_keepalive(&probes);
        }
        Probing(socket)
    }

    /// Whether both follow the same request.
    pub fn is_same(&self, other: &Progress) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
    }
}

/// Turns off TCP keepalive when it is dropped.
struct Probing(Weak<RefCell<Socket>>);

impl Drop for Probing {
    fn drop(&mut self) {
        if let Some(socket) = self.0.upgrade() {
            let _ = SockRef::from(&socket.borrow().stream).set_keepalive(false);
        }
    }
}

/// Waits up to `timeout` for a request, or returns `None`. A large transfer's progress resets it.
pub async fn unless_stalled<F: Future>(timeout: Duration, request: F) -> Option<F::Output> {
    let progress = Progress::default();
    let (mut request, mut since) = (pin!(progress.follow(request)), Instant::now());
    loop {
        let left = timeout.saturating_sub(since.elapsed());
        let next_check = Instant::now() + left.min(MAX_PAUSE);
        match timeout_at(next_check, &mut request).await {
            Ok(output) => return Some(output),
            Err(_) if progress.is_transferring() => since = Instant::now(),
            Err(_) if left <= MAX_PAUSE => return None,
            Err(_) => {}
        }
    }
}

/// A connection, and the progress of its current request.
#[derive(Debug)]
struct Socket {
    stream: TcpStream,
    /// The size of the request and of its response so far.
    exchanged_bytes: usize,
    /// When the latest part of the response was read, once that has begun.
    read_at: Option<Instant>,
}

impl Socket {
    /// The kernel's statistics or, without them, what the reads have shown. A response that has
    /// begun counts as in transit.
    fn activity(&self) -> Option<Activity> {
        // Some sandboxes leave the counters at zero.
        let reported = activity(&self.stream).filter(|it| it.bytes > 0);
        let Some(read_at) = self.read_at else { return reported };
        let observed = Activity {
            bytes: self.exchanged_bytes as u64,
            idle: read_at.elapsed(),
            round_trip: Duration::ZERO,
            is_in_transit: true,
        };
        Some(reported.map_or(observed, |it| Activity { is_in_transit: true, ..it }))
    }
}

/// A socket that makes itself known to the [`Progress`] of the request that writes to it.
#[derive(Debug)]
pub struct WatchedSocket(Rc<RefCell<Socket>>);

impl WatchedSocket {
    pub fn new(stream: TcpStream) -> WatchedSocket {
        let socket = Socket { stream, exchanged_bytes: 0, read_at: None };
        WatchedSocket(Rc::new(RefCell::new(socket)))
    }

    pub fn handle(&self) -> SocketHandle {
        SocketHandle(Rc::downgrade(&self.0))
    }
}

/// Refers to a [`WatchedSocket`] without keeping it open. The default refers to none.
#[derive(Default)]
pub struct SocketHandle(Weak<RefCell<Socket>>);

impl AsyncRead for WatchedSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (mut socket, before) = (self.0.borrow_mut(), buffer.filled().len());
        ready!(Pin::new(&mut socket.stream).poll_read(context, buffer))?;
        socket.exchanged_bytes += buffer.filled().len() - before;
        socket.read_at = Some(Instant::now());
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for WatchedSocket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        // This fails harmlessly outside `Progress::follow`, which most callers do not use.
        let _ = CURRENT.try_with(|progress| progress.attach(&self.handle()));
        let mut socket = self.0.borrow_mut();
        // A write after a read starts the next request on this connection.
        if socket.read_at.take().is_some() {
            socket.exchanged_bytes = 0;
        }
        let written = ready!(Pin::new(&mut socket.stream).poll_write(context, bytes))?;
        socket.exchanged_bytes += written;
        Poll::Ready(Ok(written))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.borrow_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.borrow_mut().stream).poll_shutdown(context)
    }
}

impl ActixStream for WatchedSocket {
    fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        ActixStream::poll_read_ready(&self.0.borrow().stream, context)
    }

    fn poll_write_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<Ready>> {
        ActixStream::poll_write_ready(&self.0.borrow().stream, context)
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::net::TcpListener;

    use socket2::SockFilter;
    use tokio::io::AsyncReadExt;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn probes_keep_a_slow_hosts_connection_and_end_one_that_the_host_has_lost() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (accepted, _) = listener.accept().unwrap();
        let (mut socket, progress) = (WatchedSocket::new(stream), Progress::default());
        progress.attach(&socket.handle());
        let own = SockRef::from(&socket.0.borrow().stream).try_clone().unwrap();

        let probing = progress.probe_host();
        assert!(timeout(2 * PROBE_INTERVAL, socket.read_u8()).await.is_err());
        drop(probing);
        assert!(!own.keepalive().unwrap());

        // Simulate a restart of the host, which sends no reset, by dropping the reset.
        let drop_every_packet = SockFilter::new(6, 0, 0, 0);
        own.attach_filter(&[drop_every_packet]).unwrap();
        SockRef::from(&accepted).set_linger(Some(Duration::ZERO)).unwrap();
        drop(accepted);
        own.detach_filter().unwrap();
        let _probing = progress.probe_host();
        let result = timeout(60 * PROBE_INTERVAL, socket.read_u8()).await.expect("it ends");
        assert_eq!(result.unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }
}
