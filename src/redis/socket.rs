//! Buffers a connection's requests and replies within the node's memory budget.
//!
//! Many clients write a whole pipeline before they read anything. So reading continues while
//! replies are unsent, for as long as the budget has room for them.
//!
//! Up to `SMALL_BYTES` of input or output need no reservation. Anything larger reserves memory from
//! one of the node's budgets: `requests`, `read_responses`, or `backlog` while it waits for the
//! latter.

use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BufMut, BytesMut};
use futures::FutureExt;
use kv::RequestError;
use redis_commands::{MAX_REQUEST_BYTES, Protocol, Reply};
use service::clients::Transfer;
use service::memory::{Reservation, SMALL_BYTES};
use service::node::context::Context as NodeContext;
use service::{Service, clients};
use tokio::io::{AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout};

use crate::frontend::body::MEMORY_TIMEOUT;
use crate::frontend::connection::chunked_reads::{reset_if_evicted, tcp};
use crate::frontend::connection::client_gone::has_closed;
use crate::frontend::{SEND_TIMEOUT, Stream};

/// The size of an idle connection's input buffer.
const INPUT_BYTES: usize = 2 << 10;
/// The most bytes in one read of a request that has a reservation.
const LARGE_READ_BYTES: usize = 128 << 10;
/// Above this many unsent reply bytes, no further command runs until the client reads.
const MAX_UNSENT_BYTES: usize = 16 << 20;
/// How long a closing connection waits for the client to close its side.
const LINGER: Duration = Duration::from_secs(1);

pub(super) struct Socket {
    node: Arc<NodeContext>,
    pub stream: Stream,
    pub input: BytesMut,
    output: BytesMut,
    /// Whether the stream needs a flush, because TLS may still buffer bytes that were written.
    needs_flush: bool,
    request_memory: Option<Reservation>,
    /// The memory reserved for the output buffer's peak size, until the buffer is empty again.
    reply_memory: Reservation,
    /// The size of that reservation, or 0 without one. It does not shrink as replies are sent,
    /// because the buffer keeps its allocation.
    peak_output_bytes: usize,
    /// Tracks how fast the client reads, while a reply with reserved memory is being sent.
    transfer: Option<Transfer>,
    /// Whether the client has reset the connection. What it sent before still runs, as in Redis.
    is_reset: bool,
}

fn is_reset(error: &io::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionReset, UnexpectedEof};
    matches!(error.kind(), BrokenPipe | ConnectionReset | UnexpectedEof)
}

impl Drop for Socket {
    fn drop(&mut self) {
        reset_if_evicted(&self.stream);
    }
}

impl Socket {
    pub fn new(node: Arc<NodeContext>, stream: Stream) -> Self {
        Socket {
            stream,
            input: BytesMut::new(),
            output: BytesMut::new(),
            needs_flush: false,
            request_memory: None,
            reply_memory: node.memory().read_responses.nothing(),
            node,
            peak_output_bytes: 0,
            transfer: None,
            is_reset: false,
        }
    }

    /// Reserves memory for a large request before the next read. `parsed_bytes` is the input that
    /// was parsed but not yet executed. Returns whether the socket holds a reservation.
    pub async fn reserve_input(&mut self, parsed_bytes: usize) -> Result<bool, RequestError> {
        let bytes = parsed_bytes + self.input.len();
        if bytes <= SMALL_BYTES {
            if self.request_memory.take().is_some() {
                self.input = BytesMut::from(&self.input[..]);
            }
            return Ok(false);
        }
        // The protocol does not announce a request's size, so reserve enough for the largest.
        // Growing step by step would let many incomplete requests use up the budget.
        let bytes = bytes.max(MAX_REQUEST_BYTES);
        let deadline = Instant::now() + MEMORY_TIMEOUT;
        self.request_memory = Some(match self.request_memory.take() {
            Some(memory) => self.node.memory().fit(memory, bytes, deadline).await?,
            None => self.node.memory().requests.reserve(bytes, deadline).await?,
        });
        Ok(true)
    }

    /// Frees the memory reserved beyond a complete request of this size. The next large request
    /// must wait for its own reservation.
    pub fn shrink_input(&mut self, request_bytes: usize) {
        if let Some(memory) = &mut self.request_memory {
            memory.shrink_to(request_bytes + self.input.len());
        }
    }

    /// Sends replies while waiting for input. Returns the number of bytes read, which is 0 at the
    /// end of the stream. Cancel-safe.
    pub async fn read(&mut self) -> io::Result<usize> {
        poll_fn(|context| {
            let _ = self.poll_send(context)?;
            self.poll_read(context)
        })
        .await
    }

    /// Reads input that has already arrived, if it fits in memory along with `parsed_bytes`.
    /// Returns whether there was any. An error or the end of the stream shows at the next read.
    pub fn read_now(&mut self, parsed_bytes: usize) -> bool {
        let bytes = parsed_bytes + self.input.len();
        if bytes > SMALL_BYTES {
            let bytes = bytes.max(MAX_REQUEST_BYTES);
            if self.request_memory.is_none() {
                self.request_memory = self.node.memory().requests.try_reserve(bytes);
            }
            if !self.request_memory.as_mut().is_some_and(|memory| memory.try_resize(bytes)) {
                return false;
            }
        }
        let read = unconstrained(poll_fn(|context| self.poll_read(context))).now_or_never();
        matches!(read, Some(Ok(1..)))
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let (least, most) = match self.request_memory {
            Some(_) => (LARGE_READ_BYTES, LARGE_READ_BYTES),
            None => (INPUT_BYTES / 2, SMALL_BYTES),
        };
        if self.input.capacity() - self.input.len() < least {
            self.input.reserve(least.max(INPUT_BYTES));
        }
        let read =
            ready!(pin!(self.stream.read_buf(&mut (&mut self.input).limit(most))).poll(context));
        self.is_reset |= read.as_ref().is_err_and(is_reset);
        let bytes = read.or_else(|error| if self.is_reset { Ok(0) } else { Err(error) })?;
        clients::note_bytes(bytes);
        Poll::Ready(Ok(bytes))
    }

    /// Appends a reply. A large one is dropped if no memory becomes available for it.
    pub async fn push(&mut self, reply: Reply, protocol: Protocol) -> Result<(), RequestError> {
        let start = self.output.len();
        reply.encode(protocol, &mut self.output);
        drop(reply);
        match self.output.len() - start <= SMALL_BYTES || self.try_reserve_output() {
            true => Ok(()),
            false => Box::pin(self.wait_for_memory(start)).await,
        }
    }

    /// Appends messages of a subscription, which are small.
    pub fn push_messages(&mut self, messages: Vec<Reply>, protocol: Protocol) {
        messages.iter().for_each(|message| message.encode_push(protocol, &mut self.output));
    }

    /// Whether the client has closed its side.
    pub fn has_closed(&self) -> bool {
        self.is_reset || has_closed(tcp(&self.stream))
    }

    /// Whether input is waiting in this buffer, in the TLS layer or in the kernel.
    pub fn has_input(&self) -> bool {
        !self.input.is_empty()
            || matches!(&self.stream, Stream::Right(tls) if !tls.get_ref().1.wants_read())
            || rustix::io::ioctl_fionread(tcp(&self.stream)).is_ok_and(|bytes| bytes > 0)
    }

    /// Sends the earlier replies, then reserves memory for the reply at offset `start` of `output`.
    /// Sending first frees their reservation, so that the connection does not wait for a budget of
    /// which it holds a part. The reply counts against `backlog` meanwhile, and is dropped on any
    /// failure.
    async fn wait_for_memory(&mut self, start: usize) -> Result<(), RequestError> {
        let reply = self.output.split_off(start);
        let node = self.node.clone();
        let backlog = &node.memory().backlog;
        let waiting = backlog.try_reserve(reply.len()).ok_or_else(|| backlog.reject())?;
        self.flush().await.map_err(|error| RequestError::Failed(error.to_string()))?;
        let deadline = Instant::now() + Service::REQUEST_TIMEOUT;
        self.reply_memory = node.memory().read_responses.reserve(reply.len(), deadline).await?;
        self.peak_output_bytes = reply.len();
        self.output.extend_from_slice(&reply);
        drop(waiting);
        Ok(())
    }

    /// Waits until another reply may be buffered. Without `may_reserve`, as before a login, a large
    /// buffer is flushed instead of being counted against the budget.
    pub async fn make_room(&mut self, may_reserve: bool) -> io::Result<()> {
        if self.output.len() <= SMALL_BYTES {
            return Ok(());
        }
        self.try_send().await?;
        match self.output.len() <= SMALL_BYTES || may_reserve && self.try_reserve_output() {
            true => Ok(()),
            false => Box::pin(self.flush()).await,
        }
    }

    fn try_reserve_output(&mut self) -> bool {
        let bytes = self.output.len().max(self.peak_output_bytes);
        let fits = bytes <= MAX_UNSENT_BYTES && self.reply_memory.try_resize(bytes);
        if fits {
            self.peak_output_bytes = bytes;
        }
        fits
    }

    /// Sends what it can without waiting. Returns whether that was everything.
    pub async fn try_send(&mut self) -> io::Result<bool> {
        poll_fn(|context| Poll::Ready(Ok(self.poll_send(context)?.is_ready()))).await
    }

    async fn flush(&mut self) -> io::Result<()> {
        timeout(SEND_TIMEOUT, poll_fn(|context| self.poll_send(context))).await?
    }

    /// Sends the buffered replies, or discards them after a reset.
    fn poll_send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if !self.is_reset {
            match ready!(self.poll_write(context)) {
                Err(error) if is_reset(&error) => self.is_reset = true,
                result => return Poll::Ready(result),
            }
        }
        self.output.clear();
        Poll::Ready(Ok(()))
    }

    /// Writes `output`. No timeout is needed: the kernel closes the socket after [`SEND_TIMEOUT`].
    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.output.is_empty() {
            if self.peak_output_bytes > 0 {
                self.transfer.get_or_insert_with(Transfer::begin);
            }
            let sent = match ready!(Pin::new(&mut self.stream).poll_write(context, &self.output))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => sent,
            };
            self.output.advance(sent);
            self.transfer.iter().for_each(|transfer| transfer.advance(sent));
            clients::note_bytes(sent);
            self.needs_flush = true;
        }
        self.transfer = None;
        if self.needs_flush {
            ready!(Pin::new(&mut self.stream).poll_flush(context))?;
            self.needs_flush = false;
            // Free a buffer that has grown large, so that an idle connection holds little. On an
            // empty buffer, `try_reclaim` tests whether the allocation is at least that large.
            if self.output.try_reclaim(4 * SMALL_BYTES) || self.peak_output_bytes > 0 {
                (self.output, self.peak_output_bytes) = (BytesMut::new(), 0);
                self.reply_memory.shrink_to(0);
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Sends the remaining replies, drains the input, and closes. Closing with unread input would
    /// reset the connection, and the client could lose those replies.
    pub async fn close(mut self) -> io::Result<()> {
        (self.input, self.request_memory) = (BytesMut::new(), None);
        self.flush().await?;
        let linger = async {
            self.stream.shutdown().await?;
            tokio::io::copy(&mut self.stream, &mut tokio::io::sink()).await.map(drop)
        };
        timeout(LINGER, linger).await?
    }
}
