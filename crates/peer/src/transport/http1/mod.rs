//! HTTP/1.1 requests on a connection that is already open.
//!
//! The caller polls hyper's connection itself. That saves a task, and closes the socket when a
//! request is abandoned.

use std::error::Error;
use std::io;
use std::task::{Context, Waker};

use actix_web::http::StatusCode;
use bytes::Bytes;
use futures::FutureExt;
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{self, SendRequest};
use hyper_util::rt::TokioIo;
use tokio_rustls::rustls;

use crate::transport::stream::Io;

/// The most bytes in the head of a response.
const MAX_HEAD_BYTES: usize = 64 << 10;

/// An HTTP request. An invalid header or path is reported when it is sent.
pub struct Request {
    head: hyper::http::request::Builder,
    body: Bytes,
}

impl Request {
    pub fn new(method: &str, host: &str, path: [&str; 2], body: Bytes) -> Request {
        let head = hyper::Request::builder().method(method).uri(path.concat()).header("host", host);
        Request { head, body }
    }

    pub fn add_header(&mut self, name: &str, value: &str) {
        self.head = std::mem::take(&mut self.head).header(name, value);
    }

    /// Makes this the last request on its connection.
    pub fn close_connection(&mut self) {
        self.add_header("connection", "close");
    }
}

/// A whole response.
pub struct Response {
    pub status: StatusCode,
    pub body: Bytes,
    headers: hyper::HeaderMap,
}

impl Response {
    /// The value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.headers.get(name).map(|value| value.as_bytes())
    }

    /// Parses the value of the first header with this name as a number.
    pub fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        str::from_utf8(self.header(name)?).ok()?.parse().ok()
    }
}

/// A connection for one request at a time.
pub struct Channel {
    sender: SendRequest<Full<Bytes>>,
    /// `None` once the connection has ended. Dropping it fails a request that is still queued.
    driver: Option<http1::Connection<TokioIo<Box<dyn Io>>, Full<Bytes>>>,
}

impl Channel {
    pub async fn new(io: Box<dyn Io>) -> io::Result<Channel> {
        let handshake =
            http1::Builder::new().max_buf_size(MAX_HEAD_BYTES).handshake(TokioIo::new(io));
        let (sender, driver) = handshake.await.map_err(io::Error::other)?;
        Ok(Channel { sender, driver: Some(driver) })
    }

    /// Whether it can take a request: the other end has neither closed it nor written to it since
    /// the last response.
    pub fn is_quiet(&mut self) -> bool {
        drive(&mut self.driver, &mut Context::from_waker(Waker::noop()));
        self.driver.is_some()
    }

    /// Sends a request and reads its response, whose body is limited to `max_bytes`. Has no
    /// timeout.
    pub async fn exchange(&mut self, request: Request, max_bytes: usize) -> io::Result<Response> {
        let mut response = std::pin::pin!(async {
            let request = request.head.body(Full::new(request.body))?;
            let (head, body) = self.sender.send_request(request).await?.into_parts();
            let body = Limited::new(body, max_bytes).collect().await?.to_bytes();
            let status = StatusCode::from_u16(head.status.as_u16())?;
            Ok(Response { status, body, headers: head.headers })
        });
        let response = std::future::poll_fn(|context| {
            let response = response.poll_unpin(context);
            drive(&mut self.driver, context);
            response
        });
        response.await.map_err(io_error)
    }
}

fn drive(driver: &mut Option<impl Future + Unpin>, context: &mut Context<'_>) {
    driver.take_if(|driver| driver.poll_unpin(context).is_ready());
}

/// Keeps a TLS error visible, because it may make the link change its scheme.
fn io_error(error: Box<dyn Error + Send + Sync>) -> io::Error {
    let Some(cause) = error.source().and_then(|it| it.downcast_ref::<io::Error>()) else {
        return io::Error::other(error);
    };
    match cause.get_ref().and_then(|it| it.downcast_ref::<rustls::Error>()) {
        Some(tls) => io::Error::other(tls.clone()),
        None => io::Error::new(cause.kind(), cause.to_string()),
    }
}

#[cfg(test)]
mod tests;
