//! The socket under an HTTP/2 connection: a bounded read and one write per turn of the event loop.
//!
//! h2 flushes after every DATA frame of a few hundred bytes, which would cost two system calls per
//! response. So its flushes are deferred to the end of the turn.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};

use futures::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};

use super::authority::Frames;
use crate::http::Stream;

const WRITE_BUFFER_BYTES: usize = 64 << 10;
/// After reading this much, a connection lets other tasks run.
const TURN_BYTES: usize = 32 << 10;

/// Clones share the socket.
#[derive(Clone)]
pub struct Socket(Rc<RefCell<State>>);

struct State {
    stream: BufWriter<Stream>,
    frames: Frames,
    /// In this turn.
    read_bytes: usize,
}

impl Socket {
    pub fn new(stream: Stream) -> Socket {
        let stream = BufWriter::with_capacity(WRITE_BUFFER_BYTES, stream);
        Socket(Rc::new(State { stream, frames: Frames::before_preface(), read_bytes: 0 }.into()))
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
                ready!(Pin::new(&mut self.0.borrow_mut().stream).poll_flush(cx))?;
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
        Pin::new(&mut self.0.borrow_mut().stream).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.borrow_mut().stream).poll_shutdown(cx)
    }
}
