//! Sending a request: its deadline, its retries, and the move to another node after an error. A
//! request's *name* is its `Idempotency-Key`, which makes a retry safe. The *pin* is the expected
//! cluster ID, and a node is *verified* once it has reported that ID.

use std::time::Duration;

use awc::error::PayloadError;
use awc::http::Method;
use awc::http::header::{self, HeaderMap};
use bytes::Bytes;
use net::tcp::progress::unless_stalled;
use tokio::time::Instant;

use super::position::Position;
use super::request::Request;
use super::{Connection, ttl};
use crate::response::{RawResponse, Written};
use crate::{ClientError, ErrorKind, Retries, cluster_pin};

const NAME_HEADER: &str = "Idempotency-Key";
/// The media type of a bare value, without JSON.
const BYTES: &str = "application/octet-stream";

impl Connection {
    /// Sends a mutation, and retries it while its outcome is unknown. If the first attempt
    /// certainly had no effect, its error is returned without a retry, even if it is transient.
    ///
    /// Once an outcome is unknown, only a `Written` settles it: even if a later attempt is
    /// rejected, the earlier one may have taken effect. So a failure returns the first unknown
    /// error.
    pub(super) async fn mutate(&mut self, mut request: Request) -> Result<Written, ClientError> {
        let Some(retries) = self.retries else {
            return self.try_to(&request).await;
        };
        request.name = Some(self.numbering.next());
        let began = Instant::now();
        let mut unknown: Option<ClientError> = None;
        for tried in 0..retries.tries.max(1) {
            if unknown.is_some() {
                tokio::time::sleep(Retries::pause(tried).min(self.time_left())).await;
                if began.elapsed() >= retries.within || self.time_left().is_zero() {
                    break;
                }
                // Retry only if the nodes deduplicate by name, or the write could be applied twice.
                match self.heeds_names().await {
                    Some(true) => {}
                    Some(false) => break,
                    None => continue,
                }
            }
            match self.try_to(&request).await {
                Ok(written) => return Ok(written),
                Err(error) if unknown.is_none() && !error.is_unknown() => return Err(error),
                Err(error) => {
                    let may_pass = error.may_pass();
                    unknown.get_or_insert(error);
                    if !may_pass {
                        break;
                    }
                }
            }
        }
        Err(unknown.expect("a try that is not answered leaves an error"))
    }

    async fn try_to(&mut self, request: &Request) -> Result<Written, ClientError> {
        self.find_verified_node(&request.method).await?;
        let response = self.exchange(request).await?;
        let written = response.answer().written_to(request.is_for_directory);
        written.map_err(|kind| self.error(&request.method, kind))
    }

    /// Fails over until the current node reports the pinned cluster ID. Tries each node once.
    async fn find_verified_node(&mut self, method: &Method) -> Result<(), ClientError> {
        let Some(pin) = self.pin.clone().filter(|_| !self.is_verified) else { return Ok(()) };
        // Keep one error of each kind. A mismatch is reported in preference to an outage.
        let (mut mismatch, mut unreachable) = (None, None);
        for _ in 0..self.urls.len() {
            let url = &self.urls[self.current];
            let timeout = self.request_timeout.min(self.time_left());
            let id =
                cluster_pin::probe(&self.client, url, self.authorization().as_deref(), timeout)
                    .await;
            let (slot, checked) = match id.map(|(id, _)| id) {
                Ok(Some(id)) => (&mut mismatch, pin.check(url, &id)),
                // Some servers of the v2 API have no ID.
                Ok(None) if !pin.is_set() => (&mut mismatch, Ok(())),
                Ok(None) => (&mut unreachable, Err("the node reports no cluster ID".into())),
                Err(ErrorKind::Connect(why)) => (&mut unreachable, Err(why)),
                Err(kind) => (&mut unreachable, Err(format!("cluster ID request failed: {kind}"))),
            };
            let Err(why) = checked else {
                self.is_verified = true;
                return Ok(());
            };
            // This also moves on to the next node.
            let error = self.error(method, ErrorKind::Connect(why));
            // Keep the first error, unless `error` has just made a mismatch permanent.
            if slot.is_none() || !error.may_pass() {
                *slot = Some(error);
            }
        }
        Err(mismatch.or(unreachable).expect("there is at least one node"))
    }

    /// Rejects a response from another cluster.
    pub(super) fn check_cluster(
        &mut self,
        method: &Method,
        headers: &HeaderMap,
    ) -> Result<(), ErrorKind> {
        let (Some(pin), Some(id)) = (&self.pin, cluster_pin::id_in(headers)) else { return Ok(()) };
        pin.check(&self.urls[self.current], id).map_err(|why| match *method {
            Method::GET => ErrorKind::Connect(why),
            // The node was replaced after it was verified. The write may have been applied
            // there, so its outcome is unknown and it must not be retried.
            _ => ErrorKind::BadBody(why),
        })?;
        self.is_verified = true;
        Ok(())
    }

    /// Whether the nodes honor `Idempotency-Key`, as gryadka nodes do. `None` if the check failed.
    pub(super) async fn heeds_names(&mut self) -> Option<bool> {
        if self.heeds_names.is_none() {
            let version = Request::of(Method::GET, "/version".to_owned());
            let answer = self.exchange(&version).await.ok()?;
            let body: serde_json::Value = serde_json::from_slice(&answer.body).unwrap_or_default();
            self.heeds_names = Some(answer.status == 200 && body.get("gryadka").is_some());
        }
        self.heeds_names
    }

    pub(super) fn time_left(&self) -> Duration {
        let left = |deadline: Instant| deadline.saturating_duration_since(Instant::now());
        self.deadline.map_or(Duration::MAX, left)
    }

    /// Sends one request and reads the whole response, within the timeout and the deadline.
    pub(super) async fn exchange(&mut self, request: &Request) -> Result<Response, ClientError> {
        let left = self.time_left();
        let timeout = self.request_timeout.min(left);
        if timeout.is_zero() {
            let kind = ErrorKind::Connect("deadline exceeded".to_owned());
            return Err(self.error(&request.method, kind));
        }
        // Shorten the connect timeout too, so that a failure to connect is reported as such.
        if timeout < self.request_timeout {
            self.reconnect(timeout);
        }
        let url = format!("{}{}", self.urls[self.current], request.path);
        let mut sending = self.client.request(request.method.clone(), url);
        if let Some(authorization) = self.authorization() {
            sending = sending.insert_header((header::AUTHORIZATION, authorization));
        }
        if let Some(name) = &request.name {
            sending = sending.insert_header((NAME_HEADER, name.as_str()));
        }
        if request.waits_long {
            sending = sending.insert_header(("Prefer", format!("wait={}", ttl::seconds(timeout))));
        }
        if request.wants_bytes {
            sending = sending.insert_header((header::ACCEPT, BYTES));
        }
        let answer = async {
            let sent = match &request.form {
                Some(form) => sending
                    .insert_header((header::CONTENT_TYPE, "application/x-www-form-urlencoded"))
                    .send_body(form.clone()),
                None => sending.send(),
            };
            let mut response = sent.await.map_err(ErrorKind::from)?;
            self.check_cluster(&request.method, response.headers())?;
            let limit = request.max_response_bytes;
            let body = response.body().limit(limit).await;
            let body = body.map_err(|error| body_error(error, limit))?;
            if announced_length(response.headers()).is_some_and(|length| length > body.len()) {
                return Err(ErrorKind::Closed("incomplete response".to_owned()));
            }
            let content_type = response.headers().get(header::CONTENT_TYPE);
            let is_bytes = content_type.is_some_and(|content_type| content_type == BYTES);
            let position = Position::from_headers(response.headers());
            Ok(Response { status: response.status().as_u16(), body, is_bytes, position })
        };
        let answer = match tokio::time::timeout(left, unless_stalled(timeout, answer)).await {
            Ok(Some(answer)) => answer,
            _ => Err(ErrorKind::Timeout(Duration::from_millis(timeout.as_millis() as u64))),
        };
        answer.map_err(|kind| self.error(&request.method, kind))
    }

    /// Builds an error and closes the connection. A transient error also selects the next node.
    ///
    /// A cluster mismatch starts as transient, because another node may still belong to the pinned
    /// cluster. It becomes permanent after as many consecutive errors at unverified nodes as there
    /// are nodes.
    pub(super) fn error(&mut self, method: &Method, kind: ErrorKind) -> ClientError {
        self.reconnect(self.request_timeout);
        let was_verified = std::mem::take(&mut self.is_verified);
        self.unverified_errors = if was_verified { 0 } else { self.unverified_errors + 1 };
        let endpoint = self.urls[self.current].clone();
        let mut error = ClientError { endpoint, kind, mutation: *method != Method::GET };
        if error.may_pass() {
            self.current = (self.current + 1) % self.urls.len();
        }
        if self.unverified_errors >= self.urls.len() {
            error.make_mismatch_permanent();
        }
        error
    }
}

pub(super) struct Response {
    pub(super) status: u16,
    pub(super) body: Bytes,
    /// Whether the body is a bare value, without JSON.
    pub(super) is_bytes: bool,
    pub(super) position: Option<Position>,
}

impl Response {
    pub(super) fn answer(&self) -> RawResponse<'_> {
        RawResponse { status: self.status, body: &self.body }
    }
}

/// The `Content-Length`. awc does not check it, and treats a broken connection as the body's end.
fn announced_length(headers: &HeaderMap) -> Option<usize> {
    headers.get(header::CONTENT_LENGTH)?.to_str().ok()?.parse().ok()
}

pub(super) fn body_error(error: PayloadError, limit: usize) -> ErrorKind {
    match error {
        PayloadError::Overflow => ErrorKind::BadBody(format!("the response exceeds {limit} bytes")),
        error => ErrorKind::Closed(error.to_string()),
    }
}
