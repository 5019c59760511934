//! The way of a batch to another node and of its replies back, over HTTP.

use std::cell::{Cell, RefCell};
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::Duration;

use actix_web::body::{BodySize, MessageBody};
use actix_web::http::StatusCode;
use bytes::Bytes;
use tokio::sync::oneshot;

use super::batch::{
    BATCH_CONTENT_TYPE, BATCH_PATH, Batch, BatchReplies, FORMER_WIRE_VERSION, MAX_REPLY_BYTES,
    WIRE_HEADER, WIRE_VERSION, decode, encode_in, level_of_version,
};
use super::link::MAX_BATCHES;
use crate::client::{Bounds, ErrorKind, http_client, peer_url, tls_generation};
use crate::identity::FeatureLevel;
use crate::raft::RpcError;

/// How long a connection may take to be made, its name to be looked up
/// included. It is short because a network that drops packets silently makes
/// the system wait ever longer before it tries again; a new attempt does not.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(200);

/// How long the other node may take for TLS on it: it is busy with other things too.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a connection is kept without a batch, which is less than the other node keeps
/// it.
const IDLE: Duration = Duration::from_secs(15);

/// The way to the peer listener of another node. Clones share its connections,
/// which are enough for one link.
///
/// A connection goes back to the pool only when the whole answer was read from
/// it. One whose batch timed out is closed, so a connection that died silently
/// takes one batch with it and never a second.
#[derive(Clone)]
pub struct PeerClient {
    url: String,
    pool: Rc<RefCell<Pool>>,
    /// The newest wire version that both nodes read, as its last answer told.
    version: Rc<Cell<u8>>,
}

/// Connections made with the same certificates.
struct Pool {
    client: awc::Client,
    generation: Option<u64>,
}

impl Pool {
    fn new() -> Pool {
        let (connections, connect) = (MAX_BATCHES, CONNECT_TIMEOUT);
        let bounds = Bounds { connections, connect, handshake: HANDSHAKE_TIMEOUT, idle: IDLE };
        Pool { generation: tls_generation(), client: http_client(bounds) }
    }

    /// Reconnects after a reload, so that both ends verify again. Batches in flight finish.
    fn client(&mut self) -> &awc::Client {
        if self.generation.is_some() && self.generation != tls_generation() {
            *self = Pool::new();
        }
        &self.client
    }
}

/// Why there are no replies.
enum Failure {
    /// No byte of the batch has left.
    NotSent(String),
    /// The node could not read it.
    Unread(String),
    MaybeServed(String),
}

impl PeerClient {
    /// To the peer listener at this base URL.
    pub fn new(url: &str) -> Self {
        let version = Rc::new(Cell::new(WIRE_VERSION));
        PeerClient { url: peer_url(url), pool: Rc::new(RefCell::new(Pool::new())), version }
    }

    /// Where it leads.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The newest feature level that both nodes support, as of the last response.
    pub(crate) fn shared_level(&self) -> FeatureLevel {
        level_of_version(self.version.get())
    }

    /// Sends a batch and waits for the replies: for as long as the batch says
    /// once it is on its way, and for a connection before that.
    ///
    /// When the node turns out to read another version, it is asked once more.
    pub async fn exchange(&self, batch: &Batch) -> Result<BatchReplies, RpcError> {
        let least = batch.calls.least_version();
        let version = self.version.get().max(least);
        let mut result = self.exchange_in(version, batch).await;
        let told = self.version.get().max(least);
        if told != version && matches!(result, Err(Failure::Unread(_))) {
            result = self.exchange_in(told, batch).await;
        }
        result.map_err(|failure| {
            let named = |why| format!("{}: {why}", self.url);
            match failure {
                Failure::NotSent(why) | Failure::Unread(why) => RpcError::NotSent(named(why)),
                Failure::MaybeServed(why) => RpcError::MaybeDelivered(named(why)),
            }
        })
    }

    async fn exchange_in(&self, version: u8, batch: &Batch) -> Result<BatchReplies, Failure> {
        let timeout = Duration::from_millis(batch.timeout_ms.into());
        let (body, mut leaves) = BatchBody::new(encode_in(version, batch));
        let mut replies = pin!(self.post(body));
        tokio::select! {
            biased;
            result = &mut replies => result.map_err(|failure| match (failure, leaves.try_recv()) {
                (Failure::MaybeServed(why), Err(_)) => Failure::NotSent(why),
                (failure, _) => failure,
            }),
            Ok(()) = &mut leaves => match tokio::time::timeout(timeout, replies).await {
                Ok(result) => result,
                Err(_) => Err(Failure::MaybeServed(format!("no answer within {timeout:?}"))),
            },
        }
    }

    async fn post(&self, body: BatchBody) -> Result<BatchReplies, Failure> {
        let request = self.pool.borrow_mut().client().post(format!("{}{BATCH_PATH}", self.url));
        let request = request.content_type(BATCH_CONTENT_TYPE);
        let sent = request.send_body(body).await.map_err(ErrorKind::from);
        let mut response = sent.map_err(|kind| Failure::MaybeServed(kind.to_string()))?;
        let told = response.headers().get(WIRE_HEADER).and_then(|told| told.to_str().ok());
        let told = told.and_then(|told| told.parse().ok()).unwrap_or(FORMER_WIRE_VERSION);
        self.version.set(told.clamp(FORMER_WIRE_VERSION, WIRE_VERSION));
        let body = response.body().limit(MAX_REPLY_BYTES + 1024).await;
        let body = body.map_err(|error| Failure::MaybeServed(error.to_string()))?;
        if !response.status().is_success() {
            let start: String = String::from_utf8_lossy(&body).chars().take(300).collect();
            let why = format!("{}: {}", response.status(), start.trim_end());
            let is_unread = response.status() == StatusCode::BAD_REQUEST;
            return Err(if is_unread { Failure::Unread(why) } else { Failure::MaybeServed(why) });
        }
        decode(&body).map_err(|error| Failure::MaybeServed(error.to_string()))
    }
}

/// A request body that tells when it is taken, which is when a connection
/// stands. Before that no byte of a batch has left, whatever became of the
/// request; the errors of the HTTP client do not say so: it calls an answer
/// that broke off a failure to connect, too.
struct BatchBody {
    bytes: Bytes,
    leaves: Option<oneshot::Sender<()>>,
}

impl BatchBody {
    fn new(bytes: Vec<u8>) -> (BatchBody, oneshot::Receiver<()>) {
        let (leaves, receiver) = oneshot::channel();
        (BatchBody { bytes: bytes.into(), leaves: Some(leaves) }, receiver)
    }
}

impl MessageBody for BatchBody {
    type Error = Infallible;

    fn size(&self) -> BodySize {
        BodySize::Sized(self.bytes.len() as u64)
    }

    fn poll_next(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Infallible>>> {
        let Some(leaves) = self.leaves.take() else { return Poll::Ready(None) };
        // Who no longer listens has given the batch up.
        let _ = leaves.send(());
        Poll::Ready(Some(Ok(std::mem::take(&mut self.bytes))))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering::Relaxed};

    use actix_web::{App, HttpResponse, HttpServer, web};

    use super::*;
    use crate::rpc::BatchCalls;

    /// A node that reads one wire version only, as all did before version 10.
    struct Strict {
        reads: AtomicU8,
        asked: AtomicUsize,
    }

    async fn serve(body: Bytes, node: web::Data<Strict>) -> HttpResponse {
        node.asked.fetch_add(1, Relaxed);
        let version = node.reads.load(Relaxed);
        let mut answer = match version == body[0] {
            true => HttpResponse::Ok(),
            false => HttpResponse::BadRequest(),
        };
        if version > FORMER_WIRE_VERSION {
            answer.insert_header((WIRE_HEADER, version.to_string()));
        }
        answer.body(encode_in(version, &BatchReplies::Replica(Vec::new())))
    }

    #[actix_web::test]
    async fn a_node_of_the_release_before_is_asked_in_its_version() {
        let node = Strict { reads: AtomicU8::new(FORMER_WIRE_VERSION), asked: AtomicUsize::new(0) };
        let node = web::Data::from(Arc::new(node));
        let app = node.clone();
        let server = HttpServer::new(move || {
            App::new().app_data(app.clone()).route(BATCH_PATH, web::post().to(serve))
        });
        let server = server.workers(1).disable_signals().bind(("127.0.0.1", 0)).unwrap();
        let client = PeerClient::new(&format!("http://{}", server.addrs()[0]));
        actix_web::rt::spawn(server.run());
        let calls = BatchCalls::Replica { from: 1, to: 2, calls: Vec::new() };
        let batch = Batch { cluster: "c".into(), sender: "p".into(), timeout_ms: 10_000, calls };
        // It is asked twice when it has got another release, and then once.
        for (reads, asked) in [
            (FORMER_WIRE_VERSION, 2),
            (FORMER_WIRE_VERSION, 1),
            (WIRE_VERSION, 2),
            (WIRE_VERSION, 1),
            (FORMER_WIRE_VERSION, 2),
        ] {
            node.reads.store(reads, Relaxed);
            assert!(client.exchange(&batch).await.is_ok());
            assert_eq!(node.asked.swap(0, Relaxed), asked, "version {reads}");
        }
        node.reads.store(WIRE_VERSION + 1, Relaxed);
        let result = client.exchange(&batch).await;
        assert!(matches!(result, Err(RpcError::NotSent(why)) if why.contains("400")));
    }
}
