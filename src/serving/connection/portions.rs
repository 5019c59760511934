//! The connection of a client, which gives the HTTP server its bytes in portions.
//!
//! The HTTP server takes all that a connection has, parses all the requests and
//! chunks in it at once, and goes on to do so while the answers to them wait. Fifty
//! bytes of a request take some seven thousand in memory, and a chunk of one byte
//! costs as much as a whole body. So here
//!
//! - nothing is taken while a request is being answered, but for the body that it
//!   waits for, nor while an answer waits for the client to take it;
//! - a turn of the event loop takes the head of one request, and of a body no more
//!   than a portion, in bytes and, where the length is not known, in lines, since
//!   each chunk has a line; who has more, at once or piece by piece, [waits for
//!   another turn](super::turns);
//! - during a watch the connection is read only to notice a disconnect;
//! - after the last answer nothing is taken: what comes is thrown away for a moment,
//!   so that the system does not throw away the answer, and the connection ends;
//! - a connection on which nobody is being answered ends after a while, whatever
//!   arrives on it, such as the head of a next request that never ends.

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

use super::activity::{Activity, Stage, TIMEOUT};
use super::presence::{Since, has_closed};
use super::turns::{PORTION_BYTES, Turn, wait_for_turn};
use crate::serving::SEND_TIMEOUT;

/// How long it is waited, after the last answer, that nothing comes any more.
const LAST_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the system probes a silent watcher, whose host may have vanished.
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
    if requests::clients::current_session().is_some_and(|session| session.has_ended()) {
        let _ = socket2::SockRef::from(tcp(stream)).set_linger(Some(Duration::ZERO));
    }
}

/// A connection that gives its bytes in portions.
pub struct Portions {
    stream: Stream,
    /// Those of the TLS connection from which a request was relayed.
    relayed: Option<Vec<CertificateDer<'static>>>,
    activity: Rc<Activity>,
    timer: Pin<Box<Sleep>>,
    turn: Turn,
    /// Whether it waits for its next turn.
    waits: Rc<Cell<bool>>,
    /// What was read beyond a turn.
    held: Bytes,
    /// Whether an answer waits to be sent.
    is_blocked: bool,
    /// Ends that wait on a Unix socket, where the system does not.
    stalled: Option<Pin<Box<Sleep>>>,
    /// Whether nothing more is sent.
    is_shut: bool,
    has_keepalive: bool,
}

impl Portions {
    /// The portions of a new connection.
    pub fn new(stream: Stream) -> Self {
        Portions {
            stream,
            relayed: None,
            stalled: None,
            activity: Activity::new(),
            timer: Box::pin(sleep(TIMEOUT)),
            // Many that come together are not read all at once.
            turn: Turn::over(),
            waits: Rc::default(),
            held: Bytes::new(),
            is_blocked: false,
            is_shut: false,
            has_keepalive: false,
        }
    }

    /// The same for one request from a connection on which these certificates were presented.
    pub(crate) fn relayed(stream: Stream, certificates: Vec<CertificateDer<'static>>) -> Self {
        let mut portions = Portions::new(stream);
        portions.relayed = Some(certificates);
        // The relay closes its side only when the client has cancelled the request.
        portions.activity.since.set(Since::without_grace());
        portions
    }

    /// The connection itself.
    pub fn tcp(&self) -> &TcpStream {
        tcp(&self.stream)
    }

    /// Whether the client uses TLS.
    pub(crate) fn is_tls(&self) -> bool {
        matches!(self.stream, Either::Right(_)) || self.relayed.is_some()
    }

    /// The certificates that the other side has shown.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        match &self.stream {
            Either::Left(_) => self.relayed.as_deref().unwrap_or_default(),
            Either::Right(tls) => tls.get_ref().1.peer_certificates().unwrap_or_default(),
        }
    }

    /// For those who answer.
    pub fn activity(&self) -> Rc<Activity> {
        self.activity.clone()
    }

    /// Whether no request came for too long. If not, the task is woken when so.
    fn is_overdue(&mut self, until: Instant, cx: &mut Context<'_>) -> bool {
        while self.timer.as_mut().poll(cx).is_ready() {
            if until <= Instant::now() {
                return true;
            }
            self.timer.as_mut().reset(until);
        }
        false
    }

    /// Whether the HTTP server may take something; `None`: never again. If not, the
    /// task is woken when it may.
    fn may_read(&mut self, cx: &mut Context<'_>) -> Option<bool> {
        match self.activity.stage.get() {
            Stage::Ended => return None,
            Stage::Waiting { until, .. } if self.is_overdue(until, cx) => return None,
            // It may be ended while it waits.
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
            // A Unix socket has none, and needs none.
            let _ = SockRef::from(self.tcp())
                .set_tcp_keepalive(&probes.with_interval(KEEPALIVE_INTERVAL));
        }
        loop {
            let mut bytes = [0; 512];
            let mut buf = ReadBuf::new(&mut bytes);
            ready!(Pin::new(&mut self.stream).poll_read(cx, &mut buf))?;
            if buf.filled().is_empty() || self.held.len() > PORTION_BYTES {
                return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
            }
            self.held = [&self.held, buf.filled()].concat().into();
        }
    }

    /// How many of these bytes this turn takes.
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

/// Overwrites an offer to change the protocol with a word of the same length that
/// means nothing, in a part of a head. The offer may be ignored (RFC 9110 §7.8), but the
/// HTTP server ends the connection behind the answer to one. Tells whether the head ends
/// here: what stands behind it is not looked at.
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

impl Drop for Portions {
    fn drop(&mut self) {
        reset_if_evicted(&self.stream);
    }
}

impl AsyncRead for Portions {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.activity.is_streaming.get() {
            return this.poll_disconnect(cx);
        }
        // The HTTP server tries to read whenever it wakes up, before it resumes a handler.
        this.activity.has_closed.set(has_closed(this.tcp()));
        match this.may_read(cx) {
            Some(true) => {}
            Some(false) => return Poll::Pending,
            None => return Poll::Ready(Ok(())),
        }
        let start = buf.filled().len();
        if this.held.is_empty() {
            let Poll::Ready(read) = Pin::new(&mut this.stream).poll_read(cx, buf) else {
                // Who sends a body piece by piece has no more turns than others.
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

impl AsyncWrite for Portions {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let Poll::Ready(written) = Pin::new(&mut this.stream).poll_write(cx, bytes) else {
            if !std::mem::replace(&mut this.is_blocked, true) && this.tcp().nodelay().is_err() {
                this.stalled = Some(Box::pin(sleep(SEND_TIMEOUT)));
            }
            let Some(stalled) = &mut this.stalled else { return Poll::Pending };
            return stalled.as_mut().poll(cx).map(|()| Err(io::ErrorKind::TimedOut.into()));
        };
        if std::mem::take(&mut this.is_blocked) {
            this.stalled = None;
            // Reading was refused meanwhile.
            cx.waker().wake_by_ref();
        }
        Poll::Ready(written)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let flushed = Pin::new(&mut this.stream).poll_flush(cx);
        // TLS takes more than the system does, and keeps it.
        if std::mem::replace(&mut this.is_blocked, flushed.is_pending()) && flushed.is_ready() {
            cx.waker().wake_by_ref();
        }
        flushed
    }

    /// Ends the sending side, and then takes what comes still, for a while.
    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.is_shut {
            ready!(Pin::new(&mut this.stream).poll_shutdown(cx))?;
            this.is_shut = true;
            if this.activity.is_dismissed() {
                // No answer is on its way.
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
        let mut bytes = [0; PORTION_BYTES];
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
