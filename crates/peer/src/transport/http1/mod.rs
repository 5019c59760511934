//! A minimal HTTP/1.1 client for calls between nodes: one request and its response, on a connection
//! that is already open (RFC 9112). `pool.rs` owns the connections. Start at `exchange`.
//!
//! A general-purpose client takes five times the CPU instructions per batch, and does not say
//! whether a failed request was sent. A proxy may respond in place of the node, so all of HTTP's
//! body framings are supported.

use std::fmt::Display;
use std::io;
use std::ops::Range;

use actix_web::http::StatusCode;
use bytes::{Buf, Bytes, BytesMut};
use httparse::{EMPTY_HEADER, Status};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::transport::stream::Io;

/// The most bytes in the head of a response, in its trailers, or in the line before a chunk.
const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 96;
/// A body up to this size is appended to the headers, so that both are sent in one write.
const MAX_COPIED_BYTES: usize = 64 << 10;
/// The minimum free space in the buffer before a read.
const READ_BYTES: usize = 4 << 10;

/// An HTTP request, whose headers are encoded as they are added.
pub struct Request {
    head: Vec<u8>,
    body: Bytes,
    closes: bool,
}

impl Request {
    /// Begins a request. The two parts of `path`, the base URL's and the request's, are joined.
    pub fn new(method: &str, host: &str, path: [&str; 2], body: Bytes) -> Request {
        let copied_bytes = if body.len() <= MAX_COPIED_BYTES { body.len() } else { 0 };
        let mut head = Vec::with_capacity(256 + copied_bytes);
        for part in [method, " ", path[0], path[1], " HTTP/1.1\r\nhost: ", host, "\r\n"] {
            head.extend_from_slice(part.as_bytes());
        }
        let (length, mut request) = (body.len(), Request { head, body, closes: false });
        request.add_header("content-length", &length.to_string());
        request
    }

    /// Appends a header. The value must not contain a line break.
    pub fn add_header(&mut self, name: &str, value: &str) {
        for part in [name, ": ", value, "\r\n"] {
            self.head.extend_from_slice(part.as_bytes());
        }
    }

    /// Makes this the last request on its connection.
    pub fn close_connection(&mut self) {
        self.add_header("connection", "close");
        self.closes = true;
    }
}

/// A whole response.
pub struct Response {
    pub status: StatusCode,
    pub body: Bytes,
    /// Whether its connection can take another request.
    pub keeps_connection: bool,
    head: Bytes,
    /// Where the name and the value of each header are in `head`.
    headers: Vec<[Range<usize>; 2]>,
}

impl Response {
    /// The value of the first header with this name.
    pub fn header(&self, name: &str) -> Option<&[u8]> {
        self.values(name).next()
    }

    /// Parses the value of the first header with this name as a number.
    pub fn number<T: std::str::FromStr>(&self, name: &str) -> Option<T> {
        str::from_utf8(self.header(name)?).ok()?.parse().ok()
    }

    fn values(&self, name: &str) -> impl Iterator<Item = &[u8]> {
        let is_named =
            |it: &Range<usize>| self.head[it.clone()].eq_ignore_ascii_case(name.as_bytes());
        self.headers
            .iter()
            .filter(move |[name, _]| is_named(name))
            .map(|[_, value]| &self.head[value.clone()])
    }

    /// Whether a header with this name has `token` in its list.
    fn lists(&self, name: &str, token: &str) -> bool {
        let mut tokens = self.values(name).flat_map(|value| value.split(|byte| *byte == b','));
        tokens.any(|it| it.trim_ascii().eq_ignore_ascii_case(token.as_bytes()))
    }
}

/// Sends a request and reads its response, whose body is limited to `max_bytes`. Has no timeout.
pub async fn exchange(io: &mut dyn Io, request: Request, max_bytes: usize) -> io::Result<Response> {
    let Request { mut head, mut body, closes } = request;
    head.extend_from_slice(b"\r\n");
    if body.len() <= MAX_COPIED_BYTES {
        head.extend_from_slice(&std::mem::take(&mut body));
    }
    io.write_all(&head).await?;
    io.write_all(&body).await?;
    io.flush().await?;
    drop((head, body));

    let mut input = Input { io, buffer: BytesMut::new() };
    if !input.fill(READ_BYTES).await? {
        return Err(io::Error::new(io::ErrorKind::UnexpectedEof, "no response received"));
    }
    let mut response = input.parse(take_head).await?;
    while response.status.is_informational() {
        response = input.parse(take_head).await?;
    }
    if matches!(response.status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED) {
        // These have no body, whatever their headers say.
    } else if response.lists("transfer-encoding", "chunked") {
        response.body = input.chunks(max_bytes).await?;
    } else if response.header("content-length").is_some() {
        let length = response.number("content-length").ok_or_else(|| invalid("bad length"))?;
        response.body = input.take(within(length, max_bytes)?).await?;
    } else {
        response.body = input.rest(max_bytes).await?;
        response.keeps_connection = false;
    }
    response.keeps_connection &= !closes && input.buffer.is_empty();
    Ok(response)
}

/// A connection, and the bytes that were read from it but not yet taken.
struct Input<'a> {
    io: &'a mut dyn Io,
    buffer: BytesMut,
}

impl Input<'_> {
    /// Reads once, into at least `room` free bytes. Returns false at the end of the stream.
    async fn fill(&mut self, room: usize) -> io::Result<bool> {
        self.buffer.reserve(room);
        Ok(self.io.read_buf(&mut self.buffer).await? > 0)
    }

    async fn read_more(&mut self, room: usize) -> io::Result<()> {
        if self.fill(room).await? {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the response is incomplete"))
    }

    /// Reads until `take` finds what it needs at the start of the buffer.
    async fn parse<T>(
        &mut self,
        take: fn(&mut BytesMut) -> io::Result<Option<T>>,
    ) -> io::Result<T> {
        loop {
            if let Some(parsed) = take(&mut self.buffer)? {
                return Ok(parsed);
            }
            within(self.buffer.len() as u64, MAX_HEAD_BYTES)?;
            self.read_more(READ_BYTES).await?;
        }
    }

    async fn take(&mut self, length: usize) -> io::Result<Bytes> {
        while self.buffer.len() < length {
            self.read_more(length - self.buffer.len()).await?;
        }
        Ok(self.buffer.split_to(length).freeze())
    }

    async fn chunks(&mut self, max_bytes: usize) -> io::Result<Bytes> {
        let mut body = Vec::new();
        while let size @ 1.. = self.parse(take_chunk_size).await? {
            let size = within(size, max_bytes - body.len())?;
            let chunk = self.take(size + 2).await?;
            body.extend_from_slice(
                chunk.strip_suffix(b"\r\n").ok_or_else(|| invalid("bad chunk"))?,
            );
        }
        self.parse(take_trailers).await?;
        Ok(body.into())
    }

    async fn rest(&mut self, max_bytes: usize) -> io::Result<Bytes> {
        loop {
            within(self.buffer.len() as u64, max_bytes)?;
            if !self.fill(READ_BYTES).await? {
                return Ok(self.buffer.split().freeze());
            }
        }
    }
}

/// Takes the status line and the headers. The body is left empty.
fn take_head(buffer: &mut BytesMut) -> io::Result<Option<Response>> {
    let mut headers = [EMPTY_HEADER; MAX_HEADERS];
    let mut parsed = httparse::Response::new(&mut headers);
    let Status::Complete(length) = parsed.parse(buffer).map_err(invalid)? else { return Ok(None) };
    let status = StatusCode::from_u16(parsed.code.unwrap_or_default()).map_err(invalid)?;
    let place = |part: &[u8]| {
        let start = part.as_ptr().addr().saturating_sub(buffer.as_ptr().addr());
        if part.is_empty() { 0..0 } else { start..start + part.len() }
    };
    let headers =
        parsed.headers.iter().map(|it| [place(it.name.as_bytes()), place(it.value)]).collect();
    let (keeps_connection, head) = (parsed.version == Some(1), buffer.split_to(length).freeze());
    let mut response = Response { status, body: Bytes::new(), keeps_connection, head, headers };
    response.keeps_connection &= !response.lists("connection", "close");
    Ok(Some(response))
}

fn take_chunk_size(buffer: &mut BytesMut) -> io::Result<Option<u64>> {
    let parsed = httparse::parse_chunk_size(buffer).map_err(invalid)?;
    let Status::Complete((length, size)) = parsed else { return Ok(None) };
    buffer.advance(length);
    Ok(Some(size))
}

fn take_trailers(buffer: &mut BytesMut) -> io::Result<Option<()>> {
    let mut trailers = [EMPTY_HEADER; MAX_HEADERS];
    let parsed = httparse::parse_headers(buffer, &mut trailers).map_err(invalid)?;
    let Status::Complete((length, _)) = parsed else { return Ok(None) };
    buffer.advance(length);
    Ok(Some(()))
}

fn within(bytes: u64, max_bytes: usize) -> io::Result<usize> {
    usize::try_from(bytes)
        .ok()
        .filter(|it| *it <= max_bytes)
        .ok_or_else(|| invalid("it is too large"))
}

fn invalid(why: impl Display) -> io::Error {
    io::Error::other(format!("invalid HTTP response: {why}"))
}

#[cfg(test)]
mod tests;
