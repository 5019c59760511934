//! One streaming watch request of etcd's v2 API, whose response has a line of JSON for each event.
//! `Watcher` (`watch.rs`) reads the events, and opens another request when this one ends.

use std::time::Duration;

use awc::error::PayloadError;
use awc::http::{Method, header};
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use futures::stream::LocalBoxStream;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::timeout;

use super::Connection;
use super::exchange::body_error;
use super::position::Position;
use crate::response::RawResponse;
use crate::{ErrorKind, MAX_ANSWER_BYTES};

/// A watch is reopened after this long without data, because its node may be frozen or unreachable.
const MAX_SILENCE: Duration = Duration::from_secs(10);

/// A line of a watch response.
#[derive(Deserialize)]
pub(super) struct Event {
    pub action: String,
    pub node: Value,
    /// Where to resume a directory's watch on CASPaxos, whose indices are per key.
    pub cursor: Option<String>,
}

/// The body of an established watch.
pub(super) struct Events {
    chunks: LocalBoxStream<'static, Result<Bytes, PayloadError>>,
    buffer: BytesMut,
    /// The length of the buffer's prefix that is known to have no newline.
    searched: usize,
    has_delivered: bool,
    /// The index or cursor that the node reported when the watch began.
    pub began_at: Option<Position>,
    is_proxied: bool,
    /// Whether a proxy has sent nothing for a long time, and so may be buffering events.
    pub may_be_buffered: bool,
}

impl Events {
    pub(super) async fn open(connection: &mut Connection, path: &str) -> Result<Self, ErrorKind> {
        let url = &connection.urls[connection.current];
        let mut request = connection.client.get(format!("{url}{path}"));
        if let Some(authorization) = connection.authorization() {
            request = request.insert_header((header::AUTHORIZATION, authorization));
        }
        let limit = connection.request_timeout;
        let opened = async {
            let mut response = request.send().await?;
            connection.check_cluster(&Method::GET, response.headers())?;
            let status = response.status().as_u16();
            if status != 200 {
                let body = response.body().limit(MAX_ANSWER_BYTES).await;
                let body = body.map_err(|error| body_error(error, MAX_ANSWER_BYTES))?;
                return Err(RawResponse { status, body: &body }.rejection());
            }
            let headers = response.headers();
            Ok(Events {
                began_at: Position::from_headers(headers),
                // gryadka nodes send neither header, so either one reveals a proxy.
                is_proxied: headers.contains_key(header::VIA)
                    || headers.contains_key(header::SERVER),
                may_be_buffered: false,
                chunks: response.boxed_local(),
                buffer: BytesMut::new(),
                searched: 0,
                has_delivered: false,
            })
        };
        timeout(limit, opened).await.unwrap_or(Err(ErrorKind::Timeout(limit)))
    }

    /// The next event, or `None` if the watch should be reopened at the same node.
    pub(super) async fn next(&mut self) -> Result<Option<Event>, ErrorKind> {
        loop {
            if let Some(end) = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n') {
                let line = self.buffer.split_to(std::mem::take(&mut self.searched) + end + 1);
                if line.trim_ascii().is_empty() {
                    continue;
                }
                self.has_delivered = true;
                let event = serde_json::from_slice(&line);
                return event.map(Some).map_err(|error| ErrorKind::BadBody(error.to_string()));
            }
            self.searched = self.buffer.len();
            if self.buffer.len() > MAX_ANSWER_BYTES {
                return Err(body_error(PayloadError::Overflow, MAX_ANSWER_BYTES));
            }
            match timeout(MAX_SILENCE, self.chunks.next()).await {
                Ok(Some(Ok(chunk))) => self.buffer.extend_from_slice(&chunk),
                Ok(Some(Err(error))) => return Err(ErrorKind::Closed(error.to_string())),
                Ok(None) if !self.has_delivered => {
                    return Err(ErrorKind::Closed("the node ended the watch".into()));
                }
                Ok(None) => return Ok(None),
                Err(_) => {
                    self.may_be_buffered = self.is_proxied;
                    return Ok(None);
                }
            }
        }
    }
}
