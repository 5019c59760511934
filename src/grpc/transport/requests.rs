//! Splits the body of a gRPC call into messages, within the limits on size and memory.
//!
//! h2 needs about 256 bytes for each frame that it buffers, while a lease renewal has only 16. So a
//! call's `Inbox` moves its frames into one buffer as they arrive, even while the handler is busy.
//! It opens the flow-control window only for bytes that are taken or have reserved memory.
//!
//! Start at `open`, and then read `Inbox::next`. Each message has a *prefix* of five bytes: a flag
//! for compression, and its length. A message above `SMALL_BYTES` is *large*, and is *covered* once
//! memory is reserved for it. All other unread bytes are the call's *backlog*, which has a budget
//! of its own.

use std::cell::RefCell;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use etcd_proto::{Code, Error};
use futures::stream::try_unfold;
use h2::RecvStream;
use service::clients::Transfer;
use service::memory::{Budget, Reservation, SMALL_BYTES};
use service::node::context::{Context as NodeContext, MAX_TIMEOUT};
use service::v3_error;
use tokio::time::{Instant, timeout};

use super::gzip::inflate;
use crate::grpc::call::{Messages, Requests};
use crate::grpc::codec::{PREFIX_BYTES, offload};
use crate::grpc::method::{Method, REQUEST_TIMEOUT, Shape, not_one_message, too_slow};
use crate::grpc::methods::backlog_budget;
use crate::grpc::metrics::RECEIVED_BYTES;

/// A stream's flow-control window, which bounds what a call receives while it waits for memory.
pub const STREAM_WINDOW_BYTES: u32 = 128 << 10;
/// A longer compressed message is inflated off the event loop.
const INLINE_GZIP_BYTES: usize = 512;

/// Waits for memory for a large request. The client's own deadline may end the wait earlier.
async fn reserve(node: &NodeContext, bytes: usize) -> Result<Reservation, Error> {
    let deadline = Instant::now() + MAX_TIMEOUT;
    node.memory().requests.reserve(bytes, deadline).await.map_err(v3_error)
}

pub fn too_large(max_bytes: usize) -> Error {
    let mut why = format!("grpc: received message larger than max ({max_bytes} bytes)");
    let highest = mvcc::RequestLimits::HIGHEST.bytes;
    if max_bytes > highest {
        why = format!("{why}; --max-request-bytes is capped at {highest}");
    }
    Error::new(Code::ResourceExhausted, why)
}

/// Returns the requests of a call. Unless they have all arrived, it also returns the inbox that the
/// caller must drive to receive the rest.
pub fn open(
    node: &Arc<NodeContext>,
    mut body: RecvStream,
    method: &Method,
    max_message_bytes: usize,
    is_gzip: bool,
    context: &mut Context<'_>,
) -> (Requests, Option<Inbox>) {
    let is_unary = method.shape == Shape::Unary;
    let first = if is_unary { body.poll_data(context) } else { Poll::Pending };
    if let Poll::Ready(Some(Ok(frame))) = &first
        && let Some(message) = small_message(frame)
        && body.is_end_stream()
    {
        // Reopen the window. That fails only on a reset stream, which ends the call anyway.
        let _ = body.flow_control().release_capacity(frame.len());
        RECEIVED_BYTES.inc_by(frame.len() as u64);
        // Copied, so that its keys and values keep no buffer of the connection alive.
        return (Requests::One(Bytes::copy_from_slice(message)), None);
    }
    let inbox =
        Inbox::new(node, body, backlog_budget(node.memory(), method.path), max_message_bytes);
    if let Poll::Ready(frame) = first {
        inbox.0.borrow_mut().accept(frame);
    }
    (Requests::Stream(inbox.messages(method.shape, is_gzip)), Some(inbox))
}

/// The message of a frame that holds exactly one, if it needs neither inflating nor a reservation.
fn small_message(frame: &[u8]) -> Option<&[u8]> {
    let (&[flag, length @ ..], message) = frame.split_first_chunk::<PREFIX_BYTES>()?;
    let is_whole = u32::from_be_bytes(length) as usize == message.len();
    (flag == 0 && is_whole && frame.len() <= SMALL_BYTES).then_some(message)
}

/// The bytes that a call has received and its handler has not taken. Clones share them.
#[derive(Clone)]
pub struct Inbox(Rc<RefCell<State>>);

struct State {
    node: Arc<NodeContext>,
    body: RecvStream,
    max_message_bytes: usize,
    /// The received bytes, of which those from `start` on are unread.
    buffer: Vec<u8>,
    start: usize,
    /// How many unread bytes the window has already been opened for. They all belong to the next
    /// message, so taking that message resets the count.
    released_bytes: usize,
    /// The size of the large message that the `message` field covers, or 0 once it is taken.
    covered_bytes: usize,
    /// The reservation for the large message that is arriving, or was taken last.
    message: Option<Reservation>,
    /// Tracks the client's speed while a large message is arriving.
    transfer: Option<Transfer>,
    /// The reservation for the unread bytes beyond `covered_bytes`.
    backlog: Reservation,
    end: Option<Result<(), Error>>,
    reader: Option<Waker>,
}

impl Inbox {
    /// Creates an empty inbox. The call fails if its unread bytes exceed the `backlog` budget.
    fn new(
        node: &Arc<NodeContext>,
        body: RecvStream,
        backlog: &Arc<Budget>,
        max_message_bytes: usize,
    ) -> Inbox {
        Inbox(Rc::new(RefCell::new(State {
            node: node.clone(),
            body,
            max_message_bytes,
            buffer: Vec::new(),
            start: 0,
            released_bytes: 0,
            covered_bytes: 0,
            message: None,
            transfer: None,
            backlog: backlog.nothing(),
            end: None,
            reader: None,
        })))
    }

    /// Receives frames for as long as the call runs.
    pub async fn receive_during<T>(&self, mut call: Pin<&mut impl Future<Output = T>>) -> T {
        poll_fn(|context| {
            self.0.borrow_mut().receive(context);
            call.as_mut().poll(context)
        })
        .await
    }

    /// After an early rejection, waits briefly for the rest of a small request. Otherwise h2 resets
    /// the stream, and some clients, such as curl 7.88, then discard the response.
    pub async fn linger(&self) {
        let rest = pin!(timeout(REQUEST_TIMEOUT / 10, self.wait_for(SMALL_BYTES)));
        _ = self.receive_during(rest).await;
    }

    /// Returns the messages undecoded, so that large ones can be decoded off the event loop. A
    /// large message keeps its reservation until the next is requested or, in a unary call, until
    /// [`Inbox::release_message`]. With `is_gzip`, each message may be compressed.
    fn messages(&self, shape: Shape, is_gzip: bool) -> Messages<Bytes> {
        Box::pin(try_unfold(self.clone(), move |inbox| async move {
            if shape != Shape::Unary {
                inbox.release_message();
            }
            Ok(inbox.next(shape, is_gzip).await?.map(|message| (message, inbox)))
        }))
    }

    pub fn release_message(&self) {
        self.0.borrow_mut().message = None;
    }

    async fn next(&self, shape: Shape, is_gzip: bool) -> Result<Option<Bytes>, Error> {
        // Only a bidirectional stream may wait for input without a timeout.
        let receive = async |bytes| match shape {
            Shape::Duplex => self.wait_for(bytes).await,
            _ => self.wait_briefly_for(bytes).await,
        };
        if !receive(PREFIX_BYTES).await? {
            return Ok(None);
        }
        let (length, is_compressed) = self.0.borrow().prefix(is_gzip)?;
        let bytes = PREFIX_BYTES + length;
        if bytes > SMALL_BYTES {
            // The inflated size is not known yet, so also reserve for the largest allowed message.
            let inflated_bytes = if is_compressed { self.0.borrow().max_message_bytes } else { 0 };
            Box::pin(self.receive_large(bytes, bytes + inflated_bytes)).await?;
        } else {
            receive(bytes).await?;
        }
        RECEIVED_BYTES.inc_by(bytes as u64);
        let message = self.0.borrow_mut().take(bytes);
        // Only a bidirectional stream has several requests. Any other call's body must end here.
        if shape != Shape::Duplex && receive(1).await? {
            return Err(not_one_message());
        }
        match is_compressed {
            true => Box::pin(self.decompress(message, bytes > SMALL_BYTES)).await.map(Some),
            false => Ok(Some(message)),
        }
    }

    /// Decompresses a message. Unless the result is small, memory for the largest allowed message
    /// is reserved first.
    async fn decompress(&self, compressed: Bytes, is_reserved: bool) -> Result<Bytes, Error> {
        let (node, max_bytes) = (self.0.borrow().node.clone(), self.0.borrow().max_message_bytes);
        if !is_reserved {
            // Choose the thread by the compressed size, because even empty blocks take time.
            let (input, is_cheap) = (compressed.clone(), compressed.len() <= INLINE_GZIP_BYTES);
            let attempt = move || inflate(&input, SMALL_BYTES);
            if let Some(small) = if is_cheap { attempt() } else { offload(&node, attempt).await }? {
                return Ok(small);
            }
            self.release_message();
            let reserved = reserve(&node, max_bytes).await?;
            self.0.borrow_mut().message = Some(reserved);
        }
        let inflated = offload(&node, move || inflate(&compressed, max_bytes)).await?;
        let message = inflated.ok_or_else(|| too_large(max_bytes))?;
        self.0.borrow_mut().message.iter_mut().for_each(|it| it.shrink_to(message.len()));
        Ok(message)
    }

    /// Waits for `reserved_bytes` of memory, and then for the rest of a message of size `bytes`.
    /// The window stays closed during the first wait, so the client can send at most
    /// `STREAM_WINDOW_BYTES`. Only the second wait counts against the client's `REQUEST_TIMEOUT`.
    async fn receive_large(&self, bytes: usize, reserved_bytes: usize) -> Result<(), Error> {
        self.release_message();
        // Watch for errors while waiting. h2 buffers a failed call's frames outside the budgets.
        let node = self.0.borrow().node.clone();
        let reserved = tokio::select! {
            biased;
            reserved = reserve(&node, reserved_bytes) => reserved,
            Err(error) = self.wait_for(bytes) => return Err(error),
        };
        self.0.borrow_mut().cover(bytes, reserved?);
        self.0.borrow_mut().transfer = Some(Transfer::begin());
        let arrived = self.wait_briefly_for(bytes).await;
        self.0.borrow_mut().transfer = None;
        arrived.map(drop)
    }

    async fn wait_briefly_for(&self, bytes: usize) -> Result<bool, Error> {
        timeout(REQUEST_TIMEOUT, self.wait_for(bytes)).await.map_err(|_| too_slow())?
    }

    /// Waits for this many unread bytes. False if the body has ended between two messages.
    async fn wait_for(&self, bytes: usize) -> Result<bool, Error> {
        poll_fn(|context| {
            let mut state = self.0.borrow_mut();
            Poll::Ready(match (&state.end, state.unread().len()) {
                (_, unread) if unread >= bytes => Ok(true),
                (Some(Err(error)), _) => Err(error.clone()),
                (Some(Ok(())), 0) => Ok(false),
                (Some(Ok(())), _) => Err(Error::new(Code::Internal, "the request is truncated")),
                (None, _) => {
                    state.reader = Some(context.waker().clone());
                    return Poll::Pending;
                }
            })
        })
        .await
    }
}

impl State {
    fn unread(&self) -> &[u8] {
        &self.buffer[self.start..]
    }

    fn receive(&mut self, context: &mut Context<'_>) {
        let mut has_changed = false;
        while self.end.is_none()
            && let Poll::Ready(frame) = self.body.poll_data(context)
        {
            has_changed = true;
            self.accept(frame);
        }
        // Wake the reader only if it is another task. This task polls the handler next anyway.
        if let Some(reader) = self.reader.take_if(|_| has_changed)
            && !reader.will_wake(context.waker())
        {
            reader.wake();
        }
    }

    fn accept(&mut self, frame: Option<Result<Bytes, h2::Error>>) {
        self.end = match frame {
            Some(Ok(data)) => self.append(&data).err().map(Err),
            Some(Err(error)) => Some(Err(Error::new(Code::Canceled, error.to_string()))),
            None => Some(Ok(())),
        };
    }

    fn append(&mut self, data: &[u8]) -> Result<(), Error> {
        if !self.backlog.try_resize_or_borrow(self.backlog_bytes(self.unread().len() + data.len()))
        {
            return Err(v3_error(self.backlog.budget().reject()));
        }
        if self.start > self.unread().len() {
            self.compact();
        }
        self.grow_for(data.len());
        self.buffer.extend_from_slice(data);
        self.transfer.iter().for_each(|transfer| transfer.advance(data.len()));
        self.open_window(self.covered_bytes);
        Ok(())
    }

    /// Grows the buffer in one step to the most that a large message can send while it waits for
    /// memory. Gradual growth would leave as many bytes in freed buffers as the backlog holds.
    fn grow_for(&mut self, more_bytes: usize) {
        let (unread_bytes, spare_bytes) =
            (self.unread().len(), self.buffer.spare_capacity_mut().len());
        if more_bytes > spare_bytes
            && unread_bytes + more_bytes > SMALL_BYTES
            && let Some(&[_, length @ ..]) = self.unread().first_chunk::<PREFIX_BYTES>()
        {
            let bytes = PREFIX_BYTES + u32::from_be_bytes(length).min(STREAM_WINDOW_BYTES) as usize;
            self.buffer.reserve_exact(bytes.saturating_sub(unread_bytes));
        }
    }

    /// The length that the next message's prefix announces, and whether it is compressed.
    fn prefix(&self, is_gzip: bool) -> Result<(usize, bool), Error> {
        let [flag, length @ ..] = *self.unread().first_chunk::<PREFIX_BYTES>().expect("a prefix");
        match u32::from_be_bytes(length) as usize {
            _ if flag > u8::from(is_gzip) => {
                Err(Error::new(Code::Internal, "a message's flag does not match grpc-encoding"))
            }
            length if length > self.max_message_bytes => Err(too_large(self.max_message_bytes)),
            length => Ok((length, flag == 1)),
        }
    }

    /// Assigns `reservation` to the next message, of size `bytes`, and lets the client send it all.
    fn cover(&mut self, bytes: usize, reservation: Reservation) {
        (self.covered_bytes, self.message) = (bytes, Some(reservation));
        self.backlog.shrink_to(self.backlog_bytes(self.unread().len()));
        if bytes > self.unread().len() {
            self.compact();
            self.buffer.reserve_exact(bytes - self.buffer.len());
        }
        self.open_window(bytes);
    }

    /// Removes a message of this size, and returns it without its prefix.
    fn take(&mut self, bytes: usize) -> Bytes {
        self.open_window(bytes);
        (self.released_bytes, self.covered_bytes) = (0, 0);
        // Hand over the buffer only if the message fills most of it, and otherwise copy. Decoded
        // keys and values keep their whole allocation alive.
        let message = if self.start == 0 && 2 * bytes > self.buffer.capacity() {
            let rest = self.buffer[bytes..].to_vec();
            Bytes::from(std::mem::replace(&mut self.buffer, rest)).slice(PREFIX_BYTES..bytes)
        } else {
            self.start += bytes;
            Bytes::copy_from_slice(&self.buffer[self.start - bytes + PREFIX_BYTES..self.start])
        };
        if self.unread().len() < self.buffer.capacity() / 4 {
            (self.buffer, self.start) = (self.unread().to_vec(), 0);
        }
        self.backlog.shrink_to(self.backlog_bytes(self.unread().len()));
        message
    }

    fn compact(&mut self) {
        self.buffer.drain(..std::mem::take(&mut self.start));
    }

    /// Opens the flow-control window for the first `bytes` unread bytes, so the client sends more.
    fn open_window(&mut self, bytes: usize) {
        let more = bytes.min(self.unread().len()).saturating_sub(self.released_bytes);
        if more > 0 {
            self.released_bytes += more;
            // This fails only on a stream that has been reset, which `receive` reports.
            let _ = self.body.flow_control().release_capacity(more);
        }
    }

    /// The unread bytes that count against the backlog budget. Up to one small message is free.
    fn backlog_bytes(&self, unread_bytes: usize) -> usize {
        let bytes = unread_bytes.saturating_sub(self.covered_bytes);
        if bytes > SMALL_BYTES { bytes } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_whole_small_uncompressed_message_skips_the_inbox() {
        assert_eq!(small_message(b"\0\0\0\0\x02ab"), Some(&b"ab"[..]));
        assert_eq!(small_message(b"\0\0\0\0\0"), Some(&b""[..]));
        let large = [&(SMALL_BYTES as u64).to_be_bytes()[3..], &[7; SMALL_BYTES]].concat();
        let (short, long, compressed) = (b"\0\0\0\0\x02a", b"\0\0\0\0\0a", b"\x01\0\0\0\x01a");
        for frame in [&large[..], b"\0\0", short, long, compressed] {
            assert_eq!(small_message(frame), None);
        }
    }
}
