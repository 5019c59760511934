//! `Method`, one entry of the table of v3 methods: its paths, who may call it, and its handler.
//!
//! `unary`, `server_stream` and `duplex` wrap a typed handler into such an entry. A node has users
//! either from gryadka's users file or from etcd's Auth service. `Access` is the rule for the
//! first, and `Requirement` for the second.

use std::time::Duration;

use bytes::Bytes;
use config::Role;
use etcd_proto::{Code, Error};
use futures::future::LocalBoxFuture;
use futures::{StreamExt, TryStreamExt, stream};
use service::clients;
use service::v3::Requirement;
use service::v3::decoding::{Request, malformed};

use super::call::{Call, Messages, Requests};
use super::codec::{Format, Response, decode};
use super::subjects;

/// How long a client may take to send a large request, or the only request of a call.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Who may call a method on a node that has users.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Anyone,
    AnyUser,
    /// Users with this role, if the cluster's feature level allows v3 keys and no restore blocks
    /// clients. The handler checks which keys.
    Keys(Role),
    /// Users with the admin role, or with root under etcd's Auth service.
    Operator,
}

impl Access {
    fn requirement(self) -> Requirement {
        match self {
            Access::Anyone => Requirement::Anyone,
            Access::AnyUser | Access::Keys(_) => Requirement::User,
            Access::Operator => Requirement::Root,
        }
    }
}

/// Which sides of a call are streams.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    Unary,
    /// Unary, but it may wait indefinitely, so it is counted and interrupted like a stream.
    Waiting,
    ServerStream,
    Duplex,
}

/// What a handler returns.
pub enum Responses {
    One(Box<dyn Response>),
    Many(Messages<Box<dyn Response>>),
}

type Handler = dyn Fn(Call, Requests) -> LocalBoxFuture<'static, Result<Responses, Error>>;

pub struct Method {
    /// The gRPC path, `/package.Service/Method`.
    pub path: &'static str,
    /// The method's paths in the JSON gateway, relative to `/v3/`.
    pub gateway_paths: &'static [&'static str],
    pub access: Access,
    /// Who may call it while etcd's Auth service is enabled.
    pub requirement: Requirement,
    pub shape: Shape,
    pub handler: Box<Handler>,
}

impl Method {
    pub fn waiting(self) -> Method {
        Method { shape: Shape::Waiting, ..self }
    }

    /// Overrides who may call the method under etcd's Auth service. The default follows `access`.
    pub fn requiring(self, requirement: Requirement) -> Method {
        Method { requirement, ..self }
    }
}

pub fn unary<Q: Request, R: Response>(
    path: &'static str,
    gateway_paths: &'static [&'static str],
    access: Access,
    handle: impl AsyncFn(Call, Q) -> Result<R, Error> + Copy + 'static,
) -> Method {
    let handler: Box<Handler> = Box::new(move |call, requests| {
        Box::pin(async move {
            let request = receive(&call, requests).await?;
            Ok(Responses::One(Box::new(handle(call, request).await?)))
        })
    });
    let requirement = access.requirement();
    Method { path, gateway_paths, access, requirement, shape: Shape::Unary, handler }
}

pub fn server_stream<Q: Request, R: Response>(
    path: &'static str,
    gateway_paths: &'static [&'static str],
    access: Access,
    handle: impl AsyncFn(Call, Q) -> Result<Messages<R>, Error> + Copy + 'static,
) -> Method {
    let handler: Box<Handler> = Box::new(move |call, requests| {
        Box::pin(async move {
            let request = receive(&call, requests).await?;
            handle(call, request).await.map(many)
        })
    });
    let requirement = access.requirement();
    Method { path, gateway_paths, access, requirement, shape: Shape::ServerStream, handler }
}

pub fn duplex<Q: Request, R: Response>(
    path: &'static str,
    gateway_paths: &'static [&'static str],
    access: Access,
    handle: impl AsyncFn(Call, Messages<Q>) -> Result<Messages<R>, Error> + Copy + 'static,
) -> Method {
    let handler: Box<Handler> = Box::new(move |call, requests| {
        let (format, limits) = (call.format, call.v3().request_limits());
        let requests = match requests {
            Requests::One(request) => stream::iter([Ok(request)]).boxed_local(),
            Requests::Stream(requests) => requests,
        };
        let node = call.node.clone();
        let requests = requests.and_then(move |bytes| {
            clients::note_stream_bytes(1, bytes.len());
            let node = node.clone();
            async move { decode(node.state.context(), format, bytes, limits).await }
        });
        let requests = requests.fuse().boxed_local();
        Box::pin(async move { handle(call, requests).await.map(many) })
    });
    let requirement = access.requirement();
    Method { path, gateway_paths, access, requirement, shape: Shape::Duplex, handler }
}

fn many<R: Response>(responses: Messages<R>) -> Responses {
    Responses::Many(responses.map_ok(|it| Box::new(it) as Box<dyn Response>).boxed_local())
}

/// Receives and decodes a call's single request, and records it for accounting and the audit log.
async fn receive<Q: Request>(call: &Call, requests: Requests) -> Result<Q, Error> {
    let format = call.format;
    let bytes = only(requests).await?;
    // JSON requests were already counted when the gateway read their body.
    clients::note_bytes(if format == Format::Protobuf { bytes.len() } else { 0 });
    let decoded = decode(call.context(), format, bytes, call.v3().request_limits()).await;
    decoded.inspect(|request: &Q| subjects::note(call, request))
}

async fn only(requests: Requests) -> Result<Bytes, Error> {
    match requests {
        Requests::One(request) => Ok(request),
        // Boxed to keep the futures of ordinary requests small.
        Requests::Stream(requests) => Box::pin(receive_only(requests)).await,
    }
}

async fn receive_only(mut requests: Messages<Bytes>) -> Result<Bytes, Error> {
    match requests.try_next().await? {
        Some(request) if requests.try_next().await?.is_none() => Ok(request),
        _ => Err(not_one_message()),
    }
}

pub fn not_one_message() -> Error {
    malformed("this method takes exactly one message")
}

pub fn too_slow() -> Error {
    let why = format!("the request did not arrive within {REQUEST_TIMEOUT:?}");
    Error::new(Code::DeadlineExceeded, why)
}
