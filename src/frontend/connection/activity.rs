//! The state of a client connection. Request handlers update it, and
//! [`ChunkedReader`](super::chunked_reads::ChunkedReader) uses it to decide when to read from the socket.
//!
//! The connection's thread owns the `Activity`. Other threads see only its `IdleState`, through
//! which they may evict (*dismiss*) an idle connection to make room for a new one.

use std::cell::{Cell, LazyCell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use actix_web::dev::{Payload, ServiceRequest};
use actix_web::error::PayloadError;
use actix_web::http::header::CONTENT_LENGTH;
use actix_web::web::Bytes;
use actix_web::{HttpMessage, HttpRequest};
use futures::Stream;
use kv::RequestError;
use tokio::time::Instant;

use super::client_gone::Since;
use super::idle_state::IdleState;

/// How long a connection may go without a request being handled. It is longer than the
/// keep-alive timeout of an idle connection.
pub(super) const INACTIVITY_TIMEOUT: Duration = Duration::from_secs(80);

/// A response header that tells nginx and similar proxies to pass each line on at once.
pub(crate) const UNBUFFERED: (&str, &str) = ("x-accel-buffering", "no");

/// A connection's current state, as reported by its request handlers.
pub struct Activity {
    /// Identifies the connection to v2 watches; 0 until one needs it.
    id: Cell<u64>,
    pub(super) stage: Cell<Stage>,
    /// Whether the request has a body that was not read to its end.
    has_more: Cell<bool>,
    /// Whether a response without a known end is being sent.
    pub(super) is_streaming: Cell<bool>,
    /// Whether the client has closed its side, as of the last attempt to read.
    pub(super) has_closed: Cell<bool>,
    /// When the connection was accepted or last got a response. A request's age counts from then.
    pub(super) since: Cell<Since>,
    /// Whether the request could delete a key or shorten its TTL, once its handler knows.
    is_harmful: RefCell<Option<Harm>>,
    /// The waker of the task that reads the socket, or that is waiting for permission to read.
    reader: RefCell<Option<Waker>>,
    pub(super) idleness: Arc<IdleState>,
    /// A copy of the waker registered with `idleness`, which avoids taking its lock.
    registered: RefCell<Option<Waker>>,
}

/// Whether a write could delete a key or shorten a TTL, computed only if its client has gone.
type Harm = LazyCell<bool, Box<dyn FnOnce() -> bool>>;

pub(crate) const ABANDONED: &str = "the client closed its connection before the write was done";

/// Marks a write to be cancelled if its client disconnects and `is_harmful` is true: a late delete
/// or short TTL could free the next holder's lock. Fails if the write is to be cancelled right now.
pub(crate) fn withdraw_if_abandoned(
    request: &HttpRequest,
    is_harmful: impl FnOnce() -> bool + 'static,
) -> Result<(), RequestError> {
    let Some(activity) = request.conn_data::<Rc<Activity>>() else { return Ok(()) };
    activity.is_harmful.replace(Some(LazyCell::new(Box::new(is_harmful))));
    if activity.is_withdrawn() { Err(RequestError::Failed(ABANDONED.into())) } else { Ok(()) }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// Waiting for a request until `until`. Once `has_head` is set, further input is its body.
    Waiting { until: Instant, has_head: bool },
    /// A request is being handled.
    Answering,
    /// A request is being handled and needs more of its body. `bytes` is the remaining length,
    /// if known.
    ReadingBody { bytes: Option<usize> },
    /// The last request on this connection has been handled.
    Ended,
}

impl Stage {
    fn waiting() -> Self {
        Stage::Waiting { until: Instant::now() + INACTIVITY_TIMEOUT, has_head: false }
    }
}

impl Activity {
    pub(super) fn new() -> Rc<Self> {
        let activity = Rc::new(Activity {
            id: Cell::new(0),
            stage: Cell::new(Stage::waiting()),
            has_more: Cell::new(false),
            is_streaming: Cell::new(false),
            has_closed: Cell::new(false),
            since: Cell::new(Since::now()),
            is_harmful: RefCell::default(),
            reader: RefCell::default(),
            idleness: Arc::new(IdleState::new()),
            registered: RefCell::default(),
        });
        activity.enter(activity.stage.get());
        activity
    }

    /// The connection's random ID. Its address is not unique, as a later connection may reuse it.
    pub(super) fn id(&self) -> u64 {
        self.id.update(|id| if id == 0 { rand::random() } else { id });
        self.id.get()
    }

    /// Records that handling of a request begins, and wraps its body to track reads.
    pub fn begin(self: &Rc<Self>, request: &mut ServiceRequest) {
        self.enter(Stage::Answering);
        let payload = request.take_payload();
        self.has_more.set(!matches!(payload, Payload::None));
        if self.has_more.get() {
            let length = request.headers().get(CONTENT_LENGTH);
            let missing_bytes = length.and_then(|length| length.to_str().ok()?.trim().parse().ok());
            let body = Body { payload, missing_bytes, activity: self.clone() };
            request.set_payload(Payload::Stream { payload: Box::pin(body) });
        }
    }

    /// Whether part of the request's body is unread. If so, the response must be the last one on
    /// the connection.
    pub fn leaves_body(&self) -> bool {
        self.has_more.get()
    }

    /// Records that the request has a response. `is_last` means that the connection closes next.
    pub fn end(&self, is_last: bool) {
        self.since.set(Since::now());
        self.is_harmful.take();
        self.enter(match is_last {
            true => Stage::Ended,
            false => Stage::waiting(),
        });
    }

    /// Whether the client has stopped waiting for a write that could delete a key or shorten a TTL.
    /// A recent request does not count, because some tools close their side right after sending it.
    pub(crate) fn is_withdrawn(&self) -> bool {
        let is_harmful = || self.is_harmful.borrow().as_ref().is_some_and(|harm| **harm);
        self.has_closed.get() && self.since.get().is_old() && is_harmful()
    }

    /// Registers the task to wake when the stage changes or the connection is evicted.
    pub(super) fn wakes(&self, waker: &Waker) {
        remember(&self.reader, waker);
        self.wakes_when_dismissed(waker);
    }

    /// Registers the task to wake when the connection is evicted.
    pub(super) fn wakes_when_dismissed(&self, waker: &Waker) {
        if remember(&self.registered, waker) {
            self.idleness.register(waker);
        }
    }

    /// Whether the connection was evicted while idle, to make room for another.
    pub(super) fn is_dismissed(&self) -> bool {
        self.idleness.is_dismissed()
    }

    pub(super) fn enter(&self, stage: Stage) {
        self.stage.set(stage);
        self.idleness.set(match stage {
            Stage::Waiting { until, .. } if !self.is_streaming.get() => Some(until),
            _ => None,
        });
        if stage != Stage::Answering
            && let Some(reader) = self.reader.take()
        {
            reader.wake();
        }
    }
}

/// Stores a waker, and returns whether it is a new one.
fn remember(slot: &RefCell<Option<Waker>>, waker: &Waker) -> bool {
    let mut slot = slot.borrow_mut();
    let is_new = !slot.as_ref().is_some_and(|known| known.will_wake(waker));
    if is_new {
        *slot = Some(waker.clone());
    }
    is_new
}

/// While it exists, the connection has no idle timeout and fails when the client disconnects.
pub(crate) struct Streaming(Rc<Activity>);

impl Streaming {
    pub(super) fn begin(activity: Rc<Activity>) -> Self {
        activity.is_streaming.set(true);
        Streaming(activity)
    }

    /// Gives the connection a new ID. A v2 watch calls this if it may have discarded an event that
    /// the protocol has recorded as sent to the old ID.
    pub(crate) fn renew_id(&self) {
        self.0.id.set(0);
    }
}

impl Drop for Streaming {
    fn drop(&mut self) {
        self.0.is_streaming.set(false);
        self.0.enter(match self.0.stage.get() {
            Stage::Waiting { .. } => Stage::waiting(),
            stage => stage,
        });
    }
}

/// A request body that lets the connection read more input only when the handler waits for it.
struct Body {
    payload: Payload,
    /// The number of bytes still expected, if the request has a `Content-Length`.
    missing_bytes: Option<usize>,
    activity: Rc<Activity>,
}

impl Stream for Body {
    type Item = Result<Bytes, PayloadError>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let polled = Pin::new(&mut self.payload).poll_next(cx);
        match &polled {
            // The handler has received all of the body that the HTTP server has read so far.
            Poll::Pending => {
                self.activity.enter(Stage::ReadingBody { bytes: self.missing_bytes });
            }
            Poll::Ready(chunk) => {
                self.activity.enter(Stage::Answering);
                match (chunk, &mut self.missing_bytes) {
                    (Some(Ok(chunk)), Some(missing)) => *missing -= chunk.len().min(*missing),
                    (Some(_), _) => {}
                    (None, _) => self.activity.has_more.set(false),
                }
            }
        }
        polled
    }
}

impl Drop for Body {
    fn drop(&mut self) {
        if let Stage::ReadingBody { .. } = self.activity.stage.get() {
            self.activity.enter(Stage::Answering);
        }
    }
}
