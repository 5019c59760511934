//! A client connection that passes its bytes to the HTTP server in bounded portions.
//!
//! The HTTP server reads everything available, parses all its requests and chunks immediately, and
//! continues even while their responses wait. A request of 50 bytes takes about 7,000 in memory,
//! and a one-byte chunk costs as much as a whole body. So this wrapper applies these rules:
//!
//! - While a request is handled, only the body that it waits for is read. Nothing is read while a
//!   response waits for the client to receive it.
//! - One turn of the event loop reads the headers of one request and at most one portion of a body.
//!   A portion is limited in bytes and, if the length is unknown, in lines, since each chunk has a
//!   line. A client that sends more [waits for another turn](super::read_scheduler).
//! - During a watch, the connection is read only to notice a disconnect.
//! - After the last response, input is discarded for a moment, so that the kernel does not discard
//!   the response. Then the connection closes.
//! - A connection without a request in progress times out even if bytes keep arriving, such as
//!   request headers that never end.
//!
//! The request handlers report their progress through the shared `Activity`, whose `Stage` decides
//! what may be read. A `Turn` counts the bytes and lines of the current portion.

use std::cell::Cell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use actix_web::web::{Buf, Bytes};
use socket2::{SockRef, TcpKeepalive};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::activity::{Activity, INACTIVITY_TIMEOUT, Stage};
use super::client_gone::{Since, has_closed};
use super::read_scheduler::{CHUNK_BYTES, Turn, wait_for_turn};
use crate::frontend::SEND_TIMEOUT;

/// How long input is drained after the last response.
const LAST_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the kernel probes an idle watcher, whose host may have vanished.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// A connection, with TLS or without.
pub type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

pub(crate) fn tcp(stream: &Stream) -> &TcpStream {
    match stream {
        Either::Left(tcp) => tcp,
        Either::Right(tls) => tls.get_ref().0,
    }
}

/// Makes closing the current client's socket discard its buffers, if the node has evicted that
/// connection. After an orderly close, the kernel would keep them for a client that does not read.
pub(crate) fn reset_if_evicted(stream: &Stream) {
    if service::clients::current_session().is_some_and(|session| session.has_ended()) {
        let _ = socket2::SockRef::from(tcp(stream)).set_linger(Some(Duration::ZERO));
    }
}

/// A connection that yields its bytes in bounded portions.
pub struct ChunkedReader {
    stream: Stream,
    /// For a request that is relayed from an HTTP/2 connection to the HTTP/1 server, the
    /// certificates that the original TLS connection presented.
    relayed: Option<Vec<CertificateDer<'static>>>,
    activity: Rc<Activity>,
    timer: Pin<Box<Sleep>>,
    turn: Turn,
    /// Whether the connection is queued until a later event loop iteration lets it read again.
    waits: Rc<Cell<bool>>,
    /// Bytes that were read beyond the limit per iteration, and that the HTTP server gets later.
    held: Bytes,
    /// Whether a response waits to be sent.
    is_blocked: bool,
    /// The send timeout for a Unix socket, for which the kernel has none.
    stalled: Option<Pin<Box<Sleep>>>,
    /// Whether the sending side has been shut down.
    is_shut: bool,
    has_keepalive: bool,
}

impl ChunkedReader {
    /// Wraps a new connection.
    pub fn new(stream: Stream) -> Self {
        ChunkedReader {
            stream,
            relayed: None,
            stalled: None,
            activity: Activity::new(),
            timer: Box::pin(sleep(INACTIVITY_TIMEOUT)),
            // Starting with no allowance spreads a burst of new connections over loop iterations.
            turn: Turn::over(),
            waits: Rc::default(),
            held: Bytes::new(),
            is_blocked: false,
            is_shut: false,
            has_keepalive: false,
        }
    }

    /// Wraps one relayed request, whose original TLS connection presented these certificates.
    pub(crate) fn relayed(stream: Stream, certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut portions = ChunkedReader::new(stream);
        portions.relayed = Some(certificates);
        // The relay closes its side only when the client has cancelled the request.
        portions.activity.since.set(Since::without_grace());
        portions
    }

    /// The underlying socket.
    pub(crate) fn tcp(&self) -> &TcpStream {
        tcp(&self.stream)
    }

    /// Whether the client uses TLS.
    pub(crate) fn is_tls(&self) -> bool {
        matches!(self.stream, Either::Right(_)) || self.relayed.is_some()
    }

    /// The certificates that the peer has presented.
    pub(crate) fn certificates(&self) -> &[CertificateDer<'static>] {
        match &self.stream {
            Either::Left(_) => self.relayed.as_deref().unwrap_or_default(),
            Either::Right(tls) => tls.get_ref().1.peer_certificates().unwrap_or_default(),
        }
    }

    /// The connection's state, which request handlers share.
    pub fn activity(&self) -> Rc<Activity> {
        self.activity.clone()
    }

    /// Whether the deadline for the next request has passed. If not, a timer wakes the task then.
    /// The deadline only moves later, so the timer is reset when it fires, and not per request.
    fn is_overdue(&mut self, until: Instant, cx: &mut Context<'_>) -> bool {
        while self.timer.as_mut().poll(cx).is_ready() {
            if until <= Instant::now() {
                return true;
            }
            self.timer.as_mut().reset(until);
        }
        false
    }

    /// Whether the HTTP server may read, or `None` if it never may again. After `Some(false)`, the
    /// task is woken when reading is allowed.
    fn may_read(&mut self, cx: &mut Context<'_>) -> Option<bool> {
        match self.activity.stage.get() {
            Stage::Ended => return None,
            Stage::Waiting { until, .. } if self.is_overdue(until, cx) => return None,
            // Register for a wake-up, because an idle connection may be evicted.
            Stage::Waiting { .. } => {
                self.activity.wakes(cx.waker());
                if self.activity.is_dismissed() {
                    return None;
                }
            }
            Stage::Answering | Stage::ReadingBody { bytes: Some(0) } => {
                self.activity.wakes(cx.waker());
                return Some(false);
            }
            Stage::ReadingBody { .. } => {}
        }
        // Renew a spent allowance now, but use it only after the queue has cleared `waits`.
        if self.turn.is_over() {
            self.turn.begin();
            wait_for_turn(&self.waits, cx.waker());
        }
        Some(!self.is_blocked && !self.waits.get())
    }

    /// Fails when the client of a streaming response has gone. Holds back pipelined requests,
    /// up to one portion.
    #[cold]
    fn poll_disconnect(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.activity.wakes(cx.waker());
        if !std::mem::replace(&mut self.has_keepalive, true) {
            let probes = TcpKeepalive::new().with_time(KEEPALIVE_INTERVAL);
            // Ignore a failure: a Unix socket has no keepalive, and needs none.
            let _ = SockRef::from(self.tcp())
                .set_tcp_keepalive(&probes.with_interval(KEEPALIVE_INTERVAL));
        }
        loop {
            let mut bytes = [0; 512];
            let mut buf = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buf))?;
            if buf.filled().is_empty() || self.held.len() > CHUNK_BYTES {
                return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
            }
            self.held = [&self.held, buf.filled()].concat().into();
        }
    }

    /// Counts `bytes` against the current turn, and returns how many the HTTP server may have now.
    ///
    /// A body of known length is cut at its end, so that a pipelined request stays unread. Its
    /// stage is then `ReadingBody` with 0 bytes, which stops reading. Other input is cut at the
    /// turn's limit on lines. `has_head` ensures that `ignore_upgrade` never rewrites a body.
    fn take(&mut self, bytes: &mut [u8]) -> usize {
        let stage = self.activity.stage.get();
        if let Stage::ReadingBody { bytes: Some(missing) } = stage {
            let length = bytes.len().min(missing);
            self.turn.bytes += length;
            let left = Some(missing - length);
            self.activity.stage.set(Stage::ReadingBody { bytes: left });
            return length;
        }
        let begins_line = self.turn.begins_line();
        let length = self.turn.take(bytes, matches!(stage, Stage::Waiting { .. }));
        if let Stage::Waiting { until, has_head: false } = stage {
            let has_head = ignore_upgrade(&mut bytes[..length], begins_line);
            self.activity.stage.set(Stage::Waiting { until, has_head });
        }
        length
    }
}

/// Overwrites the `upgrade` option of a `Connection` header in `read` with a meaningless word of
/// the same length. A server may ignore an upgrade (RFC 9110 §7.8), but the HTTP server would close
/// the connection after responding. Returns whether the request headers end in `read`. Bytes after
/// their end are not examined.
fn ignore_upgrade(read: &mut [u8], begins_line: bool) -> bool {
    const NAME: &[u8] = b"connection:";
    let lines = read.split_inclusive_mut(|byte| *byte == b'\n');
    for line in lines.skip(usize::from(!begins_line)) {
        if matches!(&*line, b"\n" | b"\r\n") {
            return true;
        }
        let Some((name, value)) = line.split_at_mut_checked(NAME.len()) else { continue };
        if !name.eq_ignore_ascii_case(NAME) {
            continue;
        }
        for option in value.split_mut(|byte| *byte == b',') {
            let start = option.len() - option.trim_ascii_start().len();
            let end = option.trim_ascii_end().len();
            if start < end && option[start..end].eq_ignore_ascii_case(b"upgrade") {
                option[start..end].copy_from_slice(b"ignored");
            }
        }
    }
    false
}

impl Drop for ChunkedReader {
    fn drop(&mut self) {
        reset_if_evicted(&self.stream);
    }
}

impl AsyncRead for ChunkedReader {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.activity.is_streaming.get() {
            return this.poll_disconnect(cx);
        }
        // Check for a disconnect here: the HTTP server always reads before it resumes a handler.
        this.activity.has_closed.set(has_closed(this.tcp()));
        match this.may_read(cx) {
            Some(true) => {}
            Some(false) => return Poll::Pending,
            // An empty read means the end of the input.
            None => return Poll::Ready(Ok(())),
        }
        let start = buf.filled().len();
        if this.held.is_empty() {
            let Poll::Ready(read) = Pin::new(&mut this.stream).poll_read(cx, buf) else {
                // Start a new turn only between requests, so a trickled body gets no extra turns.
                if let Stage::Waiting { .. } = this.activity.stage.get() {
                    this.turn.begin();
                }
                return Poll::Pending;
            };
            read?;
            let read = &mut buf.filled_mut()[start..];
            let length = this.take(read);
            if length < read.len() {
                this.held = Bytes::copy_from_slice(&read[length..]);
                buf.set_filled(start + length);
            }
        } else {
            let length = this.held.len().min(buf.remaining());
            buf.put_slice(&this.held[..length]);
            let length = this.take(&mut buf.filled_mut()[start..]);
            buf.set_filled(start + length);
            this.held.advance(length);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ChunkedReader {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let Poll::Ready(written) = Pin::new(&mut this.stream).poll_write(cx, bytes) else {
            // `nodelay` fails on a Unix socket, which needs a timer of its own.
            if !std::mem::replace(&mut this.is_blocked, true) && this.tcp().nodelay().is_err() {
                this.stalled = Some(Box::pin(sleep(SEND_TIMEOUT)));
            }
            let Some(stalled) = &mut this.stalled else { return Poll::Pending };
            return stalled.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()));
        };
        if std::mem::take(&mut this.is_blocked) {
            this.stalled = None;
            // Wake the task to resume reading, which was suspended while the write was blocked.
            cx.waker().wake_by_ref();
        }
        Poll::Ready(written)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let flushed = Pin::new(&mut this.stream).poll_flush(cx);
        // A pending flush blocks reading too, because TLS buffers what the socket cannot take.
        if std::mem::replace(&mut this.is_blocked, flushed.is_pending()) && flushed.is_ready() {
            cx.waker().wake_by_ref();
        }
        flushed
    }

    /// Shuts down the sending side, and then drains the input for a limited time.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.is_shut {
            ready!(Pin::new(&mut this.stream).poll_shutdown(cx))?;
            this.is_shut = true;
            if this.activity.is_dismissed() {
                // An evicted connection was idle, so there is no response to protect by draining.
                return Poll::Ready(Ok(()));
            }
            this.timer.as_mut().reset(Instant::now() + LAST_TIMEOUT);
        }
        if this.timer.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Ok(()));
        }
        if this.waits.get() {
            return Poll::Pending;
        }
        let mut bytes = [0; CHUNK_BYTES];
        let mut buf = ReadBuf::new(&mut bytes);
        match Pin::new(&mut this.stream).poll_read(cx, &mut buf) {
            Poll::Ready(Ok(())) if !buf.filled().is_empty() => {
                wait_for_turn(&this.waits, cx.waker());
                Poll::Pending
            }
            Poll::Ready(_) => Poll::Ready(Ok(())),
            Poll::Pending => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests;
