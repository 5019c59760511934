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
        let portions = Portions { relayed: Some(certificates), ..Portions::new(stream) };
        // The relay closes its side only when the client has cancelled the request.
        portions.activity.since.set(Since::without_grace());
        portions
    }

    /// The connection itself.
    pub fn tcp(&self) -> &TcpStream {
        match &self.stream {
            Either::Left(tcp) => tcp,
            Either::Right(tls) => tls.get_ref().0,
        }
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
mod tests {
    use actix_web::HttpMessage;
    use actix_web::test::TestRequest;
    use futures::StreamExt;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::serving::connection::turns::PORTION_LINES;

    /// A connection that has had its first turn, with nothing to take.
    async fn connected() -> (TcpStream, Portions) {
        let (client, mut portions) = new().await;
        assert_eq!(turn(&mut portions).await, b"");
        while portions.waits.get() {
            tokio::task::yield_now().await;
        }
        (client, portions)
    }

    async fn new() -> (TcpStream, Portions) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (client, server) = tokio::join!(TcpStream::connect(address), listener.accept());
        (client.unwrap(), Portions::new(Either::Left(server.unwrap().0)))
    }

    /// What one turn takes: what is there before the connection is pending.
    async fn turn(portions: &mut Portions) -> Vec<u8> {
        let mut taken = Vec::new();
        std::future::poll_fn(|cx| {
            let mut bytes = [0; 8192];
            let mut buf = ReadBuf::new(&mut bytes);
            match Pin::new(&mut *portions).poll_read(cx, &mut buf) {
                Poll::Pending => Poll::Ready(()),
                Poll::Ready(read) => {
                    read.unwrap();
                    assert!(!buf.filled().is_empty(), "it ended");
                    taken.extend_from_slice(buf.filled());
                    cx.waker().wake_by_ref();
                    Poll::Pending
                }
            }
        })
        .await;
        taken
    }

    #[actix_web::test]
    async fn an_offer_to_upgrade_is_ignored_in_the_head_alone() {
        let (mut client, mut portions) = connected().await;
        let activity = portions.activity();
        let head = "PUT / HTTP/1.1\r\nHost: x\r\nConnection: Upgrade, HTTP2-Settings\r\n\
                    connection:upgrade\r\nX-Connection: upgrade\r\n\r\n";
        let ignored = head.replace(" Upgrade,", " ignored,");
        let ignored = ignored.replace("\nconnection:upgrade", "\nconnection:ignored");
        for length in [0, 8_000, 9_000, 15_000] {
            let body = format!("{}\nconnection: upgrade\nconnection: upgrade", "x".repeat(length));
            client.write_all(format!("{head}{body}").as_bytes()).await.unwrap();
            let (expected, mut taken) = (format!("{ignored}{body}"), Vec::new());
            while taken.len() < expected.len() {
                taken.extend(turn(&mut portions).await);
                tokio::task::yield_now().await;
            }
            assert!(taken == expected.as_bytes(), "{length}");
            activity.end(false);
        }
    }

    #[actix_web::test]
    async fn a_turn_takes_a_portion_and_nothing_is_lost() {
        let (mut client, mut portions) = connected().await;
        let sent: Vec<u8> = (0..200_000_u32).flat_map(|n| n.to_string().into_bytes()).collect();
        let sent: Vec<u8> = sent
            .into_iter()
            .enumerate()
            .map(|(i, b)| if i % 7 == 0 && i < 70_000 { b'\n' } else { b })
            .collect();
        let expected = sent.clone();
        let sending = actix_web::rt::spawn(async move {
            client.write_all(&sent).await.unwrap();
            client
        });
        let (mut taken, mut turns) = (Vec::new(), 0);
        while taken.len() < expected.len() {
            let portion = turn(&mut portions).await;
            let lines = portion.iter().filter(|byte| **byte == b'\n').count();
            assert!(lines <= PORTION_LINES && portion.len() < PORTION_BYTES + 8192);
            turns += usize::from(!portion.is_empty());
            taken.extend(portion);
            tokio::task::yield_now().await;
        }
        assert!(taken == expected);
        assert!(turns >= 10_000 / PORTION_LINES, "{turns}");
        drop(sending.await.unwrap());
        let end = portions.read(&mut [0; 10]).await.unwrap();
        assert_eq!(end, 0);
    }

    #[actix_web::test]
    async fn who_sends_a_body_piece_by_piece_waits_for_turns_too() {
        let (mut client, mut portions) = connected().await;
        portions.activity().enter(Stage::ReadingBody { bytes: None });
        let mut taken = 0;
        for until in [PORTION_BYTES / 2, PORTION_BYTES] {
            assert!(!portions.waits.get());
            client.write_all(&[b'x'; PORTION_BYTES / 2]).await.unwrap();
            while taken < until {
                portions.tcp().readable().await.unwrap();
                taken += turn(&mut portions).await.len();
            }
        }
        assert!(portions.waits.get());
    }

    #[actix_web::test]
    async fn a_new_connection_waits_for_its_turn() {
        let (mut client, mut portions) = new().await;
        client.write_all(b"GET").await.unwrap();
        portions.tcp().readable().await.unwrap();
        assert_eq!(turn(&mut portions).await, b"");
        let mut bytes = [0; 3];
        portions.read_exact(&mut bytes).await.unwrap();
        assert_eq!(&bytes, b"GET");
    }

    #[actix_web::test]
    async fn nothing_is_taken_while_an_answer_waits() {
        let (mut client, mut portions) = connected().await;
        let answer = vec![b'a'; 1 << 20];
        let mut sent = 0;
        let fill = |portions: &mut Portions, sent: &mut usize| {
            let waker = futures::task::noop_waker();
            let mut cx = Context::from_waker(&waker);
            while let Poll::Ready(written) = Pin::new(&mut *portions).poll_write(&mut cx, &answer) {
                *sent += written.unwrap();
            }
        };
        // The system has room for some.
        fill(&mut portions, &mut sent);
        client.write_all(b"GET").await.unwrap();
        portions.tcp().readable().await.unwrap();
        assert_eq!(turn(&mut portions).await, b"");
        let mut taken = vec![0; sent];
        client.read_exact(&mut taken).await.unwrap();
        portions.tcp().writable().await.unwrap();
        let written = portions.write(b"b").await.unwrap();
        assert_eq!((written, turn(&mut portions).await), (1, b"GET".to_vec()));
    }

    #[actix_web::test]
    async fn a_connection_on_which_nobody_is_answered_ends() {
        let (_client, mut portions) = connected().await;
        tokio::time::pause();
        let activity = portions.activity();
        let mut request = TestRequest::default().to_srv_request();
        // While somebody is answered it lasts.
        activity.begin(&mut request);
        assert!(tokio::time::timeout(10 * TIMEOUT, portions.read_u8()).await.is_err());
        activity.end(false);
        let started = Instant::now();
        assert_eq!(portions.read(&mut [0; 10]).await.unwrap(), 0);
        assert!(started.elapsed() >= TIMEOUT && started.elapsed() < 2 * TIMEOUT);
    }

    #[actix_web::test]
    async fn what_comes_next_waits_for_the_answer() {
        let (mut client, mut portions) = connected().await;
        let activity = portions.activity();
        let mut request = TestRequest::default().set_payload("body").to_srv_request();
        activity.begin(&mut request);
        client.write_all(b"next").await.unwrap();
        portions.tcp().readable().await.unwrap();
        assert_eq!(turn(&mut portions).await, b"");
        assert!(activity.leaves_body());
        let mut body = request.take_payload();
        assert_eq!(body.next().await.unwrap().unwrap(), "body");
        assert!(body.next().await.is_none() && !activity.leaves_body());
        assert_eq!(turn(&mut portions).await, b"");
        activity.end(false);
        assert_eq!(turn(&mut portions).await, b"next");
        client.write_all(b"more").await.unwrap();
        portions.tcp().readable().await.unwrap();
        activity.end(true);
        assert_eq!(portions.read(&mut [0; 10]).await.unwrap(), 0);
        // What comes still is thrown away, until nothing can come, in turns as well.
        assert!(futures::poll!(std::pin::pin!(portions.shutdown())).is_pending());
        assert!(portions.waits.get());
        let shutdown = tokio::time::timeout(Duration::from_millis(1), portions.shutdown()).await;
        assert!(shutdown.is_err());
        assert_eq!(client.read(&mut [0; 10]).await.unwrap(), 0);
        drop(client);
        portions.shutdown().await.unwrap();
    }
}
