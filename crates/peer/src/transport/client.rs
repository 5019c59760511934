//! `PeerClient`, which posts a batch of calls to another node over HTTP and returns the replies.
//!
//! If a response is overdue, it may send *copies* of the batch on new connections. A batch that
//! must not be served twice needs a *ticket* for that: a session ID from the receiver and a
//! sequence number, by which the receiver recognizes duplicates.
//!
//! Start at `PeerClient::exchange`. Each response also shows which *wire version* (format of
//! messages) the other node reads, and its *responder*: whether the expected node is at that
//! address. The pool closes its connections if another one is.

use std::cell::{Cell, RefCell};
use std::future::{pending, poll_fn};
use std::mem::replace;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use actix_web::http::StatusCode;
use bytes::Bytes;
use identity::FeatureLevel;
use net::dns::Responder;
use prometheus::IntCounter;
use raft::RpcError;
use service::node::clocks;
use service::node::clocks::ClockReading;
use service::node::context::Context;
use tokio_rustls::rustls;

use super::error::CallError;
use super::http1::Response;
use super::pool::{Connection, Pool};
use super::responder::{self, WRONG_NODE_HEADER};
use super::schemes;
use crate::batch::{
    BATCH_CONTENT_TYPE, BATCH_PATH, Batch, BatchCalls, BatchReplies, FORMER_WIRE_VERSION,
    MAX_REPLY_BYTES, WIRE_HEADER, WIRE_VERSION, check_peer, decode, encode_in,
};
use crate::former_errors::{TYPED_ERRORS_HEADER, infer_error_kinds};
use crate::link::resend::{MAX_RESENT_BYTES, Resend, Resender};
use crate::link::stall::{Transfer, Transfers};
use crate::link::window::MAX_BATCHES;
use crate::metrics::TRAFFIC;
use crate::session::{SESSION_HEADER, Ticket};
use crate::timeouts;
use crate::timeouts::{MIN_ROUND_TRIP, SILENCE};

/// The timeout error. It omits the duration, which varies, so that the log can throttle repeats.
pub(crate) const NO_ANSWER: &str = "no answer in time";
/// How etcd's peer listener responds to a batch.
const ETCD_NOT_FOUND: &str = "404 page not found";
const IS_ETCD: &str = "it responds like a member of etcd, and gryadka cannot share a cluster with \
                       etcd; replace all members together, as docs/etcd/from-etcd.md describes";

/// A client for another node's peer listener. Clones share its connection pool, which is sized for
/// one `Link`.
///
/// A connection returns to the pool only after its whole response was read. So a connection that
/// died silently costs one batch, which times out, and is never used for a second.
#[derive(Clone)]
pub struct PeerClient {
    context: Arc<Context>,
    url: Rc<str>,
    pool: Rc<Pool>,
    /// The newest wire version that both nodes read, as of the latest response.
    version: Rc<Cell<u8>>,
    copies: Option<Rc<Copies>>,
    failures: IntCounter,
    clock: Rc<ClockProbe>,
    transfers: Rc<Transfers>,
}

/// Tracks the periodic request for the other node's clock, which is a header on a batch.
#[derive(Default)]
struct ClockProbe {
    asked: Cell<Option<Instant>>,
    /// The latest reading, kept until the replies show that the expected node sent it.
    reading: Cell<Option<ClockReading>>,
}

/// What a client needs to send copies of overdue batches.
struct Copies {
    needs_ticket: bool,
    resender: Resender,
    /// The pool through which copies connect. It stays empty, as each copy closes its connection.
    pool: Pool,
    /// The next ticket of each idle session.
    tickets: RefCell<Vec<Ticket>>,
}

/// The parameters of one HTTP POST of a batch.
#[derive(Clone, Copy)]
struct Post<'a> {
    path: &'a str,
    body: &'a Bytes,
    timeout: Duration,
    opens_session: bool,
    /// `None` for the original.
    copy: Option<AsCopy<'a>>,
}

#[derive(Clone, Copy)]
struct AsCopy<'a> {
    pool: &'a Pool,
    /// Counts the copies of this batch that were sent.
    sent: &'a Cell<u32>,
}

/// Why a batch got no replies. The variants tell whether it may have been served.
enum Failure {
    /// No byte of the batch was sent.
    NotSent(CallError),
    /// The receiver did not serve the batch, because it cannot decode it or is the wrong node.
    Unread(CallError),
    /// The node does not know the ticket or the path.
    NotFound(CallError),
    MaybeServed(CallError),
}

impl PeerClient {
    /// Creates a client for the peer listener at this base URL.
    pub fn new(context: &Arc<Context>, url: &str) -> Self {
        PeerClient::resending(context, url, Resend::Never)
    }

    /// Like [`Self::new`], for batches that may be resent.
    pub(crate) fn resending(context: &Arc<Context>, url: &str, resend: Resend) -> Self {
        let copies = (resend != Resend::Never).then(|| {
            let (resender, tickets) = Default::default();
            let needs_ticket = resend == Resend::InSession;
            Rc::new(Copies { needs_ticket, resender, pool: Pool::new(context), tickets })
        });
        let version = Rc::new(Cell::new(WIRE_VERSION));
        let url = schemes::peer_url(context, url);
        let failures = TRAFFIC.failures.with_label_values(&[&url]);
        PeerClient {
            context: context.clone(),
            url: url.as_str().into(),
            pool: Rc::new(Pool::new(context)),
            version,
            copies,
            failures,
            clock: Rc::default(),
            transfers: Rc::new(Transfers::to(&url)),
        }
    }

    /// The peer listener's base URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The newest feature level that both nodes support, as of the last response.
    pub fn shared_level(&self) -> FeatureLevel {
        FeatureLevel::of_wire_version(self.version.get())
    }

    /// Since when no bytes have moved on this link, if that is known.
    pub(crate) fn silent_from(&self) -> Option<tokio::time::Instant> {
        self.transfers.silent_from()
    }

    /// Whether a large batch or response is being transferred and is making progress.
    pub(crate) fn is_transferring(&self) -> bool {
        self.transfers.is_any_transferring()
    }

    /// Whether to avoid new connections, because their handshakes would worsen an overload.
    pub(crate) fn spares_handshakes(&self) -> bool {
        self.transfers.spares_handshakes()
    }

    /// Sends a batch and waits for the replies. The batch's timeout begins once there is a
    /// connection, and begins again whenever bytes move on it.
    ///
    /// If the node turns out to need another URL scheme or wire version, the batch is sent again.
    pub async fn exchange(&self, batch: &Batch) -> Result<BatchReplies, RpcError> {
        let version = self.version.get();
        let began = Instant::now();
        let mut result = self.exchange_in_version(version, batch).await;
        if let Err(Failure::NotSent(why) | Failure::Unread(why)) = &result
            && schemes::learn(&self.url, why)
        {
            result = self.exchange_in_version(version, batch).await;
        }
        let offered = self.version.get();
        if offered != version && matches!(result, Err(Failure::Unread(_))) {
            result = self.exchange_in_version(offered, batch).await;
        }
        match &result {
            Ok(replies) => {
                self.pool.note_response(began.elapsed());
                self.note_responder(&batch.calls, replies);
            }
            Err(Failure::NotSent(why))
                if matches!(why.tls.as_deref(), Some(rustls::Error::InvalidCertificate(_))) =>
            {
                self.pool.report(Responder::Other(why.to_string()));
            }
            Err(_) => {}
        }
        result.map_err(|failure| {
            self.failures.inc();
            let named = |why| format!("{}: {why}", self.url);
            match failure {
                Failure::NotSent(why) | Failure::Unread(why) => RpcError::NotSent(named(why)),
                Failure::NotFound(why) | Failure::MaybeServed(why) => {
                    RpcError::MaybeDelivered(named(why))
                }
            }
        })
    }

    /// Reports the responder to the pool, and records its clock reading if it is the expected node.
    fn note_responder(&self, calls: &BatchCalls, replies: &BatchReplies) {
        let responder = responder::of_replies(calls, replies);
        if let Some(reading) =
            self.clock.reading.take().filter(|_| responder == Responder::Expected)
        {
            let known = &self.context.clocks;
            match calls {
                BatchCalls::Acceptor { to, .. } => known.note(clocks::acceptor_name(to), reading),
                BatchCalls::Replica { from, to, .. } if from == to => {}
                BatchCalls::Replica { to, .. } => known.note(clocks::replica_name(*to), reading),
            }
        }
        self.pool.report(responder);
    }

    async fn exchange_in_version(
        &self,
        version: u8,
        batch: &Batch,
    ) -> Result<BatchReplies, Failure> {
        let timeout = Duration::from_millis(batch.timeout_ms.into());
        let body = Bytes::from(encode_in(version, batch));
        // Send with copies if the batch needs no ticket, or a ticket is free. Otherwise, or if the
        // receiver has forgotten the session, send it once, and ask for a session if it needs one.
        let copies = self.copies.as_deref().filter(|_| body.len() <= MAX_RESENT_BYTES);
        let post =
            Post { path: BATCH_PATH, body: &body, timeout, opens_session: false, copy: None };
        if let Some(copies) = copies {
            if !copies.needs_ticket {
                // `false` is `outlasts_breaks`: the batch fails if its connection breaks.
                return self.send_with_copies(copies, post, false).await;
            }
            let ticket = copies.tickets.borrow_mut().pop();
            if let Some(ticket) = ticket {
                // Resend after a broken connection only if the writes have IDs to look up in the
                // Raft log. Otherwise fail quickly, so later writes do not wait for a dead leader.
                let has_ids = batch.calls.has_write_ids();
                let path = &format!("{BATCH_PATH}/{}/{}", ticket.session, ticket.number);
                let result = self.send_with_copies(copies, Post { path, ..post }, has_ids).await;
                if !matches!(result, Err(Failure::NotFound(_))) {
                    let next = Ticket { number: ticket.number + 1, ..ticket };
                    copies.tickets.borrow_mut().push(next);
                    return result;
                }
                copies.tickets.borrow_mut().clear();
            }
        }
        let began = Instant::now();
        let transfer = self.transfers.begin(body.len());
        let replies =
            self.send(Post { opens_session: copies.is_some(), ..post }, &transfer).await?;
        // Record the latency now, so that the first batch with a ticket knows when it is overdue.
        copies.iter().for_each(|it| it.resender.note_response(Some(began.elapsed())));
        Ok(replies)
    }

    /// Sends a batch, and copies of it while its response is overdue. With `outlasts_breaks`, it
    /// also sends copies after the original's connection has broken.
    async fn send_with_copies(
        &self,
        Copies { resender, pool, .. }: &Copies,
        post: Post<'_>,
        outlasts_breaks: bool,
    ) -> Result<BatchReplies, Failure> {
        let (began, expected, sent) = (Instant::now(), resender.expected(), Cell::new(0));
        let (original, connected) = (self.transfers.begin(post.body.len()), Cell::new(0));
        let copy = async || {
            // Send no copy while the original makes progress, since it would take bandwidth from it
            // (scenario `narrow` of `bin/campaign links`).
            let silent_from = original.progress().silent_from();
            if silent_from.is_some_and(|at| at.elapsed() < 2 * MIN_ROUND_TRIP) {
                return None;
            }
            let transfer = self.transfers.begin_copy();
            let sending =
                self.send(Post { copy: Some(AsCopy { pool, sent: &sent }), ..post }, &transfer);
            let (mut sending, mut is_counted) = (Box::pin(sending), false);
            let counting = poll_fn(|context| {
                let result = sending.as_mut().poll(context);
                if transfer.progress().is_connected() && !replace(&mut is_counted, true) {
                    connected.set(connected.get() + 1);
                }
                result
            });
            counting.await.ok()
        };
        let copies = async {
            if self.transfers.spares_handshakes() {
                pending::<()>().await;
            }
            resender.resend(&connected, &copy).await
        };
        let (result, took) = tokio::select! {
            biased;
            result = self.send(post, &original) => {
                if result.is_ok() && connected.get() > 0 {
                    resender.note_needless_copy(expected);
                    (result, None)
                } else {
                    (result, Some(began.elapsed()))
                }
            }
            replies = copies => (Ok(replies), None),
        };
        // After a broken connection, a copy fetches the response or delivers the batch.
        let (result, took) = match result {
            Err(Failure::MaybeServed(why)) if outlasts_breaks => {
                let limit = SILENCE.min(post.timeout.saturating_sub(began.elapsed()));
                let resending = resender.resend(&connected, copy);
                let replies = tokio::time::timeout(limit, resending).await;
                (replies.map_err(|_| Failure::MaybeServed(why)), None)
            }
            result => (result, took),
        };
        match result {
            Ok(replies) => {
                resender.note_response(took);
                Ok(replies)
            }
            // The original was not served, but a copy may have been.
            Err(Failure::NotSent(why) | Failure::Unread(why) | Failure::NotFound(why))
                if sent.get() > 0 =>
            {
                Err(Failure::MaybeServed(why))
            }
            Err(failure) => Err(failure),
        }
    }

    /// Sends one request. Its timeout begins once there is a connection.
    async fn send(&self, post: Post<'_>, transfer: &Transfer<'_>) -> Result<BatchReplies, Failure> {
        let (url, pool) = (
            schemes::choose(&self.context, &self.url),
            post.copy.map_or(&*self.pool, |it| it.pool),
        );
        let connection = match pool.take_idle(&url, transfer.progress()) {
            Some(connection) => connection,
            None => Box::pin(connect(&self.context, pool, &url, transfer))
                .await
                .map_err(Failure::NotSent)?,
        };
        let mut request = connection.request("POST", post.path, post.body.clone());
        request.add_header("content-type", BATCH_CONTENT_TYPE);
        request.add_header(TYPED_ERRORS_HEADER, "1");
        if post.opens_session {
            request.add_header(SESSION_HEADER, "new");
        }
        if let Some(AsCopy { sent, .. }) = post.copy {
            sent.set(sent.get() + 1);
            request.close_connection();
        }
        let now = Instant::now();
        let reads_clock = self.clock.asked.get().is_none_or(|at| now - at >= clocks::INTERVAL);
        if reads_clock {
            self.clock.asked.set(Some(now));
            request.add_header(clocks::HEADER, &self.context.environment.unix_ms().to_string());
        }
        TRAFFIC.sent_bytes.inc_by(post.body.len() as u64);
        // Clone the client, because the link may keep this future after the timeout.
        let client = self.clone();
        let replies = Box::pin(async move {
            let response = connection.exchange(request, MAX_REPLY_BYTES + 1024).await;
            client.read(response.map_err(Failure::MaybeServed)?, reads_clock.then_some(now))
        });
        let result = transfer.response(post.timeout, replies).await;
        result.unwrap_or_else(|| Err(Failure::MaybeServed(NO_ANSWER.to_owned().into())))
    }

    /// Records a response's wire version, session and clock, and decodes its replies.
    fn read(
        &self,
        response: Response,
        asked_clock_at: Option<Instant>,
    ) -> Result<BatchReplies, Failure> {
        TRAFFIC.received_bytes.inc_by(response.body.len() as u64);
        let offered = response.number(WIRE_HEADER).unwrap_or(FORMER_WIRE_VERSION);
        if let Err(why) = check_peer(offered) {
            self.pool.report(Responder::Unknown);
            return Err(Failure::Unread(why.into()));
        }
        self.version.set(offered.min(WIRE_VERSION));
        if let Some(Copies { tickets, .. }) = self.copies.as_deref()
            && let Some(session) = response.number(SESSION_HEADER)
            && tickets.borrow().len() < MAX_BATCHES
        {
            tickets.borrow_mut().push(Ticket { session, number: 1 });
        }
        if !response.status.is_success() {
            return Err(self.note_rejection(&response));
        }
        if asked_clock_at.is_some() {
            let header = response.header(clocks::HEADER);
            self.clock.reading.set(header.and_then(|it| ClockReading::parse(it, asked_clock_at)));
        }
        let replies = decode(&response.body).inspect_err(|_| self.pool.report(Responder::Unknown));
        let mut replies =
            replies.map_err(|error| Failure::MaybeServed(error.to_string().into()))?;
        if response.header(TYPED_ERRORS_HEADER).is_none() {
            infer_error_kinds(&mut replies);
        }
        Ok(replies)
    }

    fn note_rejection(&self, response: &Response) -> Failure {
        let status = response.status;
        let start: String = String::from_utf8_lossy(&response.body).chars().take(300).collect();
        let text = match start.trim_end() {
            ETCD_NOT_FOUND if status == StatusCode::NOT_FOUND => IS_ETCD.into(),
            start => format!("{status}: {start}"),
        };
        let why = CallError::rejected(text, response);
        let other = response.header(WRONG_NODE_HEADER).map(|_| responder::of_rejection(&start));
        let is_misdirected = other.is_some();
        // Keep the connections if the node is just slow: new ones would only add to its load.
        if start == responder::TOO_SLOW || status == StatusCode::REQUEST_TIMEOUT {
            self.transfers.note_overload();
        } else {
            self.pool.report(other.unwrap_or(Responder::Unknown));
        }
        match status {
            StatusCode::CONFLICT if is_misdirected => Failure::Unread(why),
            StatusCode::BAD_REQUEST => Failure::Unread(why),
            StatusCode::NOT_FOUND => Failure::NotFound(why),
            _ => Failure::MaybeServed(why),
        }
    }
}

/// Opens a connection. A TLS handshake that ends too late still adds its connection to the pool,
/// because both nodes have paid for it, and the next one would be as slow.
async fn connect(
    context: &Context,
    pool: &Pool,
    url: &str,
    transfer: &Transfer<'_>,
) -> Result<Box<Connection>, CallError> {
    let handshake = pool.connect(url, transfer.progress()).await?;
    let result =
        transfer.handshake(handshake, timeouts::handshake(context), Connection::release).await;
    result.unwrap_or_else(|| Err("timeout during the TLS handshake".to_owned().into()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering::Relaxed;
    use std::sync::atomic::{AtomicU8, AtomicUsize};

    use actix_web::{App, HttpResponse, HttpServer, web};

    use super::*;

    #[actix::test]
    async fn a_node_that_becomes_slow_is_not_flooded_with_connections() {
        static CONNECTIONS: AtomicUsize = AtomicUsize::new(0);
        static DELAY_MS: AtomicU8 = AtomicU8::new(0);
        let respond = async |_: Bytes| {
            tokio::time::sleep(Duration::from_millis(DELAY_MS.load(Relaxed).into())).await;
            HttpResponse::Ok()
                .insert_header((WIRE_HEADER, WIRE_VERSION.to_string()))
                .body(encode_in(WIRE_VERSION, &BatchReplies::Replica(Vec::new())))
        };
        let server = HttpServer::new(move || App::new().route(BATCH_PATH, web::post().to(respond)))
            .on_connect(|_, _| _ = CONNECTIONS.fetch_add(1, Relaxed));
        let server = server.workers(1).disable_signals().bind(("127.0.0.1", 0)).unwrap();
        let url = format!("http://{}", server.addrs()[0]);
        let client = PeerClient::resending(&Arc::default(), &url, Resend::Freely);
        actix_web::rt::spawn(server.run());
        let calls = BatchCalls::Replica { from: 1, to: 2, calls: Vec::new() };
        let batch = Batch { cluster: "c".into(), sender: "p".into(), timeout_ms: 60_000, calls };
        for (batches, delay_ms) in [(50, 0), (12, 250)] {
            CONNECTIONS.store(0, Relaxed);
            DELAY_MS.store(delay_ms, Relaxed);
            for _ in 0..batches {
                client.exchange(&batch).await.unwrap();
            }
        }
        let opened = CONNECTIONS.load(Relaxed);
        assert!(opened < 12, "{opened} connections for 12 batches");
    }
}
