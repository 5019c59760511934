//! Serves requests other than gRPC on an HTTP/2 connection, by relaying each to the HTTP/1 server.
//!
//! curl, browsers and Go's clients offer HTTP/2 for any request, and a proxy may send gRPC and
//! other requests on one connection. Each relayed request gets a pair of sockets, so it meets the
//! same checks, limits and timeouts as any other.

use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::time::Duration;

use actix_http::ResponseHead;
use actix_http::h1::{ClientCodec, MessageType};
use bytes::{Buf, Bytes, BytesMut};
use futures::future::LocalBoxFuture;
use futures::{FutureExt, StreamExt};
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use http::request::Parts;
use http::{Method, Request, Response};
use tokio::io::AsyncWriteExt;
use tokio::net::UnixStream;
use tokio::net::unix::{ReadHalf, WriteHalf};
use tokio::time::timeout;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_util::codec::FramedRead;

use super::caps::Cap;
use super::sockets::as_tcp;
use crate::frontend::connection::connections::Connection;
use crate::http::{ChunkedReader, SEND_TIMEOUT, Stream};

/// HTTP/1's hop-by-hop headers, which HTTP/2 forbids (RFC 9113 §8.2.2).
const HOP_HEADERS: [&str; 4] = ["connection", "keep-alive", "transfer-encoding", "upgrade"];
/// How much of a rejected request is read before its response is sent regardless.
const MAX_DISCARDED_BYTES: usize = 64 << 20;
/// How long discarding a request may take.
const DISCARD_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves an HTTP/1 connection until it closes.
pub type Http1 = Rc<dyn Fn(ChunkedReader, SocketAddr) -> LocalBoxFuture<'static, ()>>;

/// The state that the relayed requests of one connection share.
pub struct Relay {
    pub http1: Http1,
    pub cap: Cap,
    pub peer: IpAddr,
    /// The host for a request whose `:authority` was overwritten, because h2 would reject it.
    pub host: String,
    pub certificates: Vec<CertificateDer<'static>>,
}

impl Relay {
    /// Relays one request. After an error, the stream is reset.
    pub async fn serve(
        &self,
        request: Request<RecvStream>,
        mut response: SendResponse<Bytes>,
        connection: &Connection,
    ) -> io::Result<()> {
        // Count both sockets of the pair against the listener's limit. This task uses the `near`
        // one, and the HTTP/1 server uses the `far` one.
        let (Some(_own), Some(counted)) = (self.cap.count_socket(), self.cap.count_socket()) else {
            response.send_reset(Reason::REFUSED_STREAM);
            return Ok(());
        };
        let (mut near, far) = UnixStream::pair()?;
        let far = ChunkedReader::relayed(Stream::Left(as_tcp(far)?), self.certificates.clone());
        // The HTTP/1 server runs in its own task, so it decides what happens if the client leaves.
        let serving = service::clients::fork((self.http1)(far, (self.peer, 0).into()));
        tokio::task::spawn_local(async move {
            serving.await;
            drop(counted);
        });
        let ((head, mut body), (reader, writer)) = (request.into_parts(), near.split());
        // A streamed response, such as a watch, holds three sockets: the client's and the pair.
        // Count them against the separate limit for watchers, so that they crowd out no one. The
        // HTTP/1 server does that for `far` when a watch begins, and this closure for the others.
        let join_watchers = || {
            let near = self.cap.connections.track();
            near.set_busy(true);
            near.join_watchers().and(connection.join_watchers()).ok().map(|()| near)
        };
        let mut reader = FramedRead::new(reader, ClientCodec::default());
        let host = crate::grpc::authority_of(&head.uri).unwrap_or(&self.host);
        let mut sending = Box::pin(send_request(writer, &head, host, &mut body).fuse());
        let reply = tokio::select! {
            reply = reader.next() => reply.ok_or(io::ErrorKind::UnexpectedEof)?.map_err(io::Error::other)?,
            _ = poll_fn(|context| response.poll_reset(context)) => return Ok(()),
            Err(error) = &mut sending => return Err(io::Error::other(error)),
        };
        // The response may begin before the request has ended. If the response's length is known,
        // discard the rest of the request. Otherwise it is a stream, and both directions continue.
        let is_empty =
            head.method == Method::HEAD || reader.decoder().message_type() == MessageType::None;
        if is_empty || reply.headers.contains_key("content-length") {
            drop(sending);
            let _ = timeout(DISCARD_TIMEOUT, discard(&mut body)).await;
            return send_response(&reply, (!is_empty).then_some(reader), response).await;
        }
        let _watching = join_watchers();
        tokio::select! {
            result = send_response(&reply, Some(reader), response) => result,
            Err(error) = sending => Err(io::Error::other(error)),
        }
    }
}

/// Reads the rest of a request that the server has responded to. h2 resets a stream that is dropped
/// before its end, and curl 7 then reports the reset instead of the response.
async fn discard(body: &mut RecvStream) -> Result<(), h2::Error> {
    let mut discarded = 0;
    while discarded < MAX_DISCARDED_BYTES && !body.is_end_stream() {
        let window = body.flow_control();
        window.release_capacity(window.used_capacity())?;
        let Some(data) = body.data().await else { break };
        discarded += data?.len();
    }
    Ok(())
}

/// Forwards the request. Returns `Ok` if the server stops reading, because its response says why.
async fn send_request(
    mut writer: WriteHalf<'_>,
    head: &Parts,
    host: &str,
    body: &mut RecvStream,
) -> Result<(), h2::Error> {
    let is_chunked = !body.is_end_stream() && !head.headers.contains_key("content-length");
    // Frames are copied out as they arrive, because h2 needs far more memory for a small frame than
    // its size. Flow control bounds the copy: the window reopens only once `unsent` is empty.
    // Body bytes collect in `received`, and move to `unsent` whenever that has been written.
    // `taken` counts the body bytes of the latest move, by which the window then reopens.
    let (mut unsent, mut taken, mut has_ended) = (encode(head, host, is_chunked), 0, false);
    let mut received = BytesMut::new();
    loop {
        if unsent.is_empty() {
            body.flow_control().release_capacity(taken)?;
            taken = received.len();
            match (is_chunked, taken) {
                (false, 0) if has_ended => return Ok(()),
                (true, 0) if has_ended => return writer.write_all(b"0\r\n\r\n").await.or(Ok(())),
                (true, 1..) => {
                    unsent = [format!("{taken:x}\r\n").as_bytes(), &received.split(), b"\r\n"]
                        .concat()
                        .into();
                }
                _ => unsent = received.split().freeze(),
            }
        }
        tokio::select! {
            biased;
            data = body.data(), if !has_ended => match data {
                Some(data) => received.extend_from_slice(&data?),
                None => has_ended = true,
            },
            written = writer.write(&unsent), if !unsent.is_empty() => match written {
                Ok(bytes) => unsent.advance(bytes),
                Err(_) => return Ok(()),
            },
        }
    }
}

/// Encodes HTTP/1 headers. h2 has already rejected line breaks, hop headers and wrong lengths.
fn encode(head: &Parts, host: &str, is_chunked: bool) -> Bytes {
    let target = head.uri.path_and_query().map_or("/", |it| it.as_str());
    let mut text =
        format!("{} {target} HTTP/1.1\r\nconnection: close\r\n", head.method).into_bytes();
    let given = head.headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes()));
    let given = given.filter(|(name, _)| !["expect", "host"].contains(name));
    let chunked = is_chunked.then_some(("transfer-encoding", &b"chunked"[..]));
    for (name, value) in [("host", host.as_bytes())].into_iter().chain(given).chain(chunked) {
        text.extend([name.as_bytes(), b": ", value, b"\r\n"].concat());
    }
    text.extend(b"\r\n");
    text.into()
}

async fn send_response(
    head: &ResponseHead,
    body: Option<FramedRead<ReadHalf<'_>, ClientCodec>>,
    mut response: SendResponse<Bytes>,
) -> io::Result<()> {
    let mut builder = Response::builder().status(head.status.as_u16());
    for (name, value) in head.headers.iter().filter(|it| !HOP_HEADERS.contains(&it.0.as_str())) {
        builder = builder.header(name.as_str(), value.as_bytes());
    }
    let head = builder.body(()).map_err(io::Error::other)?;
    let mut stream = response.send_response(head, body.is_none()).map_err(io::Error::other)?;
    let Some(body) = body else { return Ok(()) };
    let mut body = body.map_decoder(ClientCodec::into_payload_codec);
    loop {
        let chunk = tokio::select! {
            chunk = body.next() => chunk.ok_or(io::ErrorKind::UnexpectedEof)?,
            _ = poll_fn(|context| stream.poll_reset(context)) => return Ok(()),
        };
        match chunk.map_err(io::Error::other)? {
            Some(chunk) => send(&mut stream, chunk).await?,
            None => return stream.send_data(Bytes::new(), true).map_err(io::Error::other),
        }
    }
}

/// Sends `chunk` in parts, as the client's flow-control window allows.
async fn send(stream: &mut SendStream<Bytes>, mut chunk: Bytes) -> io::Result<()> {
    while !chunk.is_empty() {
        stream.reserve_capacity(chunk.len());
        while stream.capacity() == 0 {
            let room = timeout(SEND_TIMEOUT, poll_fn(|context| stream.poll_capacity(context)));
            room.await?.ok_or(io::ErrorKind::BrokenPipe)?.map_err(io::Error::other)?;
        }
        let part = chunk.split_to(stream.capacity().min(chunk.len()));
        stream.send_data(part, false).map_err(io::Error::other)?;
    }
    Ok(())
}
