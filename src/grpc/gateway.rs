//! etcd's JSON gateway: `POST /v3/kv/range` and the like, over HTTP/1.
//!
//! Start at `respond`. It reads the whole body, and passes it to the same `Endpoint` that serves
//! the method over gRPC. A *turn* (`Grant`) is a permit from the limit on concurrent gateway calls,
//! and a `Reservation` is memory from the node's budget for messages.

use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;

use actix_web::body::SizedStream;
use actix_web::dev::{RequestHead, ServiceRequest, ServiceResponse};
use actix_web::http::header::{ContentType, HeaderValue};
use actix_web::http::{Method, StatusCode};
use actix_web::{HttpResponse, web};
use bytes::Bytes;
use etcd_proto::request_op::Request;
use etcd_proto::{Code, Error, PutRequest, TxnRequest};
use futures::{StreamExt, TryStreamExt, stream};
use mvcc::RequestLimits;
use serde::de::IgnoredAny;
use serde_json::{Deserializer, json};
use service::clients;
use service::clients::Grant;
use service::memory::{Outgoing, Reservation};
use service::node::context::Context;
use service::v3::decoding::{from_json, malformed};
use tokio::time::timeout;

use super::call::{Messages, Requests};
use super::codec::Format;
use super::endpoint::{Endpoint, Metadata, Reply};
use super::error::{Result, api_error};
use super::identity::IdentityCache;
use super::method::{REQUEST_TIMEOUT, Shape};
use super::metrics::RECEIVED_BYTES;
use super::server::Server;
use super::transport::deadline::Deadline;
use super::transport::requests::too_large;
use super::transport::slow_readers;
use crate::frontend::connection::activity::{UNBUFFERED, withdraw_if_abandoned};
use crate::frontend::{ApiError, Connections, body, cross_site};

/// Returns the path after `/v3/` for a gateway request, which must be a POST. With any other HTTP
/// method, such a path names a key of the raw API, in which the path is the key.
pub fn path(head: &RequestHead) -> Option<&str> {
    let path = (head.method == Method::POST).then(|| head.uri.path())?;
    ["/v3/", "/v3beta/", "/v3alpha/"].iter().find_map(|prefix| path.strip_prefix(prefix))
}

pub async fn respond(server: Rc<Server>, mut request: ServiceRequest) -> ServiceResponse {
    let mut format = Format::Json;
    let response = async {
        let turn = wait_for_turn(&server).await?;
        let (body, memory) = read(&server, &mut request).await?;
        let endpoint = server.find(path(request.head()).unwrap_or_default())?;
        if matches!(endpoint.method.shape, Shape::ServerStream | Shape::Duplex) {
            format = Format::JsonLines;
        }
        call(endpoint, &request, body, (memory, turn), format).await
    };
    let response = response.await.unwrap_or_else(|error| {
        let mut response = HttpResponse::build(http_status(error.code()));
        response.insert_header(ContentType::json()).body(error_body(format, &error))
    });
    request.into_response(response)
}

async fn wait_for_turn(server: &Server) -> Result<Option<Grant>> {
    let Some(calls) = &server.gateway_calls else { return Ok(None) };
    let Ok(Ok(turn)) = timeout(REQUEST_TIMEOUT, calls.take(1)).await else {
        clients::note_rejection("calls of the gateway");
        return Err(Error::TooManyRequests);
    };
    Ok(Some(turn))
}

async fn read(server: &Server, request: &mut ServiceRequest) -> Result<(Bytes, Reservation)> {
    let max_bytes = server.max_message_bytes;
    cross_site::check_json(request.headers()).map_err(api_error)?;
    let payload = request.extract::<web::Payload>().await.map_err(malformed)?;
    let base64_bytes = max_bytes / 3 * 4;
    let body = body::read_reserved(&server.context, request.headers(), payload, base64_bytes).await;
    let body = body.map_err(|error| match error {
        ApiError::TooLarge(_) => too_large(max_bytes),
        error => api_error(error),
    })?;
    // These headers protect writes on other APIs. Reject them, as v3 would silently ignore them.
    let options = ["idempotency-key", "if-match", "if-none-match"];
    match options.into_iter().find(|name| request.headers().contains_key(*name)) {
        Some(name) => Err(malformed(format!("v3 does not support {name}; use a transaction"))),
        None => Ok(body),
    }
}

async fn call(
    endpoint: &Endpoint,
    request: &ServiceRequest,
    body: Bytes,
    (memory, turn): (Reservation, Option<Grant>),
    format: Format,
) -> Result<HttpResponse> {
    let header = |name| request.headers().get(name).map(HeaderValue::as_bytes);
    let metadata = Metadata {
        format,
        credentials: header("grpc-metadata-token").or_else(|| header("authorization")),
        certificate: request.conn_data(),
        identities: &IdentityCache::default(),
        requires_leader: header("grpc-metadata-hasleader") == Some(b"true"),
        deadline: Deadline::from_header(header("grpc-timeout"))?,
    };
    RECEIVED_BYTES.inc_by(body.len() as u64);
    if endpoint.method.shape == Shape::Unary {
        let (path, body, limits) = (endpoint.method.path, body.clone(), endpoint.request_limits());
        withdraw_if_abandoned(request.request(), move || is_harmful(path, &body, limits))
            .map_err(api_error)?;
    }
    let mut streaming = None;
    if endpoint.method.shape != Shape::Unary {
        // A long call moves its connection to the watchers' pool, and suspends its idle timeout.
        streaming = Connections::begin_watch(request.request()).map_err(api_error)?;
        // Yield, so that the connection's task can start listening for a disconnect.
        tokio::task::yield_now().await;
    }
    // Only a unary call keeps its memory reserved to the end, because the others may last for days.
    let (requests, _memory) = match endpoint.method.shape {
        Shape::Unary => (Requests::One(body), Some(memory)),
        Shape::Duplex => (Requests::Stream(split(body, memory)), None),
        Shape::Waiting | Shape::ServerStream => {
            drop(memory);
            (Requests::One(body), None)
        }
    };
    let reply = endpoint.call(&metadata, requests).await?;
    let mut response = HttpResponse::Ok();
    response.insert_header(ContentType::json());
    Ok(match reply {
        Reply::Message(message, None) => response.body(message),
        Reply::Message(message, Some(memory)) => {
            let length = message.len() as u64;
            let chunks = Outgoing::new(endpoint.context().clone(), message, memory)
                .into_chunks(slow_readers::CHUNK_BYTES);
            response.body(SizedStream::new(length, chunks))
        }
        Reply::Stream(lines) => {
            let mut lines = counted(endpoint.context().clone(), lines);
            // An error before the first message sets the HTTP status.
            let Some(first) = lines.try_next().await? else { return Ok(response.finish()) };
            response.insert_header(UNBUFFERED);
            response.streaming(stream::iter([Ok(first)]).chain(lines).map(move |line| {
                // Keep the connection's watcher slot and the call's permit until the body ends.
                let _held = (&streaming, &turn);
                Ok::<_, Infallible>(line.unwrap_or_else(|error| error_body(format, &error)))
            }))
        }
    })
}

/// Whether a call could delete a key or attach it to a lease. Such a call is cancelled if its
/// client disconnects, because it could later free a lock that another client has taken.
fn is_harmful(path: &str, body: &[u8], limits: RequestLimits) -> bool {
    fn has_harm(txn: &TxnRequest) -> bool {
        let mut operations = txn.success.iter().chain(&txn.failure).flat_map(|it| &it.request);
        operations.any(|operation| match operation {
            Request::RequestRange(_) => false,
            Request::RequestPut(put) => put.lease != 0,
            Request::RequestDeleteRange(_) => true,
            Request::RequestTxn(nested) => has_harm(nested),
        })
    }
    match path.rsplit('/').next() {
        Some("DeleteRange" | "LeaseRevoke") => true,
        Some("Put") => from_json(body, limits).is_ok_and(|put: PutRequest| put.lease != 0),
        Some("Txn") => from_json(body, limits).is_ok_and(|txn| has_harm(&txn)),
        _ => false,
    }
}

/// Reserves memory for each large JSON line, and holds it until the connection asks for the next
/// line. Protobuf events need no such reservation, because watchers share their bytes.
fn counted(context: Arc<Context>, lines: Messages<Bytes>) -> Messages<Bytes> {
    Box::pin(stream::try_unfold(
        (context, lines, None),
        |(context, mut lines, previous)| async move {
            drop(previous);
            let Some(line) = lines.try_next().await? else { return Ok(None) };
            let memory = context.memory().read_responses.nothing_unpooled();
            let memory = slow_readers::reserve(&context, memory, line.len()).await?;
            Ok(Some((line, (context, lines, memory))))
        },
    ))
}

/// Splits a body of consecutive JSON values into one message each.
fn split(body: Bytes, memory: Reservation) -> Messages<Bytes> {
    Box::pin(stream::try_unfold((body, memory), |(mut rest, memory)| async {
        tokio::task::coop::consume_budget().await;
        let mut values = Deserializer::from_slice(&rest).into_iter::<IgnoredAny>();
        let value = values.next().transpose().map_err(malformed)?;
        let length = values.byte_offset();
        Ok(value.map(|_| (rest.split_to(length), (rest, memory))))
    }))
}

fn error_body(format: Format, error: &Error) -> Bytes {
    let (code, message, status) =
        (error.code() as i32, error.to_string(), http_status(error.code()));
    let body = match format {
        Format::JsonLines => json!({ "error": {
            "grpc_code": code,
            "http_code": status.as_u16(),
            "message": message,
            "http_status": status.canonical_reason(),
        }}),
        _ => json!({ "error": message, "code": code, "message": message }),
    };
    format!("{body}\n").into()
}

fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::Canceled => StatusCode::REQUEST_TIMEOUT,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        _ => StatusCode::INTERNAL_SERVER_ERROR,
    }
}
