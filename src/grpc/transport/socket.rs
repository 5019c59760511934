//! The socket under an HTTP/2 connection. In each *turn*, which is one poll of the connection by
//! `Socket::drive`, it reads a bounded number of bytes and flushes its writes once.
//!
//! h2 flushes after every DATA frame of a few hundred bytes, which would cost two system calls per
//! response. So its flushes are deferred to the end of the turn.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use futures::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::authority::Frames;
use crate::frontend::Stream;
use crate::frontend::connection::chunked_reads::reset_if_evicted;

const WRITE_BUFFER_BYTES: usize = 64 << 10;
/// The buffer size for a connection that fills the ordinary buffer within a turn.
const LARGE_BUFFER_BYTES: usize = 256 << 10;
/// After reading this much, a connection lets other tasks run.
const TURN_BYTES: usize = 32 << 10;

/// Limits the number of large buffers in the process, because stalled clients may hold them.
static LARGE_BUFFERS: Semaphore = Semaphore::const_new(32);

/// The buffered socket of an HTTP/2 connection. Clones share it.
#[derive(Clone)]
pub struct Socket(Rc<RefCell<State>>);

struct State {
    stream: Stream,
    output: Output,
    /// Overwrites invalid `:authority` headers in the input, which h2 would reject.
    frames: Frames,
    /// The bytes read in the current turn.
    read_bytes: usize,
    read_at: Instant,
}

/// The bytes that wait for the end of the turn. An idle connection has no buffer.
#[derive(Default)]
struct Output {
    buffer: Vec<u8>,
    written_bytes: usize,
    large: Option<SemaphorePermit<'static>>,
}

impl Output {
    fn allocate(&mut self) {
        if self.buffer.capacity() == 0 {
            self.buffer.reserve_exact(WRITE_BUFFER_BYTES);
        }
    }

    fn room_bytes(&self) -> usize {
        self.buffer.capacity() - self.buffer.len()
    }

    fn try_enlarge(&mut self) {
        if self.large.is_none()
            && let Ok(permit) = LARGE_BUFFERS.try_acquire()
        {
            self.buffer.reserve_exact(LARGE_BUFFER_BYTES - self.buffer.len());
            self.large = Some(permit);
        }
    }
}

impl Drop for State {
    fn drop(&mut self) {
        reset_if_evicted(&self.stream);
    }
}

impl State {
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Output { buffer, written_bytes, .. } = &mut self.output;
        while *written_bytes < buffer.len() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &buffer[*written_bytes..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                bytes => *written_bytes += bytes,
            }
        }
        buffer.clear();
        *written_bytes = 0;
        Poll::Ready(Ok(()))
    }

    fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_drain(cx))?;
        self.output = Output::default();
        Pin::new(&mut self.stream).poll_flush(cx)
    }
}

impl Socket {
    pub fn new(stream: Stream) -> Socket {
        let (output, frames) = (Output::default(), Frames::before_preface());
        Socket(Rc::new(
            State { stream, output, frames, read_bytes: 0, read_at: Instant::now() }.into(),
        ))
    }

    /// How long ago the client last sent anything.
    pub fn silence(&self) -> Duration {
        self.0.borrow().read_at.elapsed()
    }

    /// Runs the connection that uses this socket, and flushes after each of its turns.
    pub fn drive(
        &self,
        mut connection: impl Future<Output = Result<(), h2::Error>> + Unpin,
    ) -> impl Future<Output = io::Result<()>> {
        std::future::poll_fn(move |cx| {
            self.0.borrow_mut().read_bytes = 0;
            let polled = connection.poll_unpin(cx).map_err(io::Error::other);
            if polled.is_pending() {
                ready!(self.0.borrow_mut().poll_flush(cx))?;
            }
            polled
        })
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (mut state, start) = (self.0.borrow_mut(), buf.filled().len());
        if state.read_bytes >= TURN_BYTES {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        ready!(Pin::new(&mut state.stream).poll_read(cx, buf))?;
        let read = &mut buf.filled_mut()[start..];
        state.read_bytes += read.len();
        state.read_at = Instant::now();
        state.frames.mask(read);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.0.borrow_mut();
        state.output.allocate();
        if bytes.len() > state.output.room_bytes() {
            state.output.try_enlarge();
        }
        if state.output.room_bytes() == 0 {
            ready!(state.poll_drain(cx))?;
        }
        let taken = bytes.len().min(state.output.room_bytes());
        state.output.buffer.extend_from_slice(&bytes[..taken]);
        Poll::Ready(Ok(taken))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.borrow_mut();
        ready!(state.poll_drain(cx))?;
        Pin::new(&mut state.stream).poll_shutdown(cx)
    }
}
