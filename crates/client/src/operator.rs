//! The HTTP client of the operator's tools: one request at a time, with JSON responses.

use std::time::{Duration, SystemTime};

use awc::http::Method;
use awc::http::header::{AUTHORIZATION, DATE, HttpDate};
use bytes::Bytes;
use futures::StreamExt;
use net::tcp::progress::unless_stalled;
use serde_json::Value;

use super::cluster_pin;
use super::cluster_pin::ClusterPin;
use super::error::ErrorKind;
use super::security::{Bounds, Credentials, Security};

/// The maximum size of a response, in bytes: a listing of 32 MiB, where JSON may escape each byte
/// as six.
pub(crate) const MAX_BYTES: usize = 6 * (32 << 20);

/// A client for one listener of a node. Timeouts restart while a large transfer makes progress.
#[derive(Clone)]
pub struct Operator {
    url: String,
    client: awc::Client,
    authorization: Option<String>,
    /// Holds the expected cluster ID, so that a response from another cluster is rejected.
    pin: Option<ClusterPin>,
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum OperatorError {
    /// There was no usable response, so the request may have taken effect.
    #[error("{url}: {why}")]
    Silent {
        /// The node's URL.
        url: String,
        /// A description of the failure, such as a timeout or a broken connection.
        why: String,
    },
    /// The node rejected the request.
    #[error("{message} ({url}: status {status})")]
    Refused {
        /// The node's URL.
        url: String,
        /// The HTTP status.
        status: u16,
        /// The error code, which may be empty.
        code: String,
        /// The node's error message.
        message: String,
    },
}

impl Operator {
    /// Creates a client for `http://HOST:PORT`. It must be used within an actix system.
    pub fn new(url: &str) -> Operator {
        Operator::open(url, &Credentials::default())
    }

    /// Uses these credentials instead of the process's default credentials.
    pub fn with_security(self, security: &Security) -> Operator {
        Operator { pin: self.pin, ..Operator::open(&self.url, &Credentials::own(security)) }
    }

    fn open(url: &str, credentials: &Credentials) -> Operator {
        let (connect, idle) = (Duration::from_secs(5), Duration::from_secs(15));
        let bounds = Bounds { connections: 100, connect, handshake: connect, idle };
        let (client, authorization) =
            (credentials.http_client(bounds), credentials.authorization(url));
        Operator { url: url.to_owned(), client, authorization, pin: None }
    }

    /// Checks [`Operator::cluster_id`] and responses of the v2 API against `pin`. A mismatch
    /// is [`OperatorError::Refused`] with the code `OtherCluster`.
    pub fn with_pin(mut self, pin: &ClusterPin) -> Operator {
        self.pin = Some(pin.clone());
        self
    }

    /// The cluster ID of a gryadka or etcd node; `None` if it has none yet.
    pub async fn cluster_id(&self, timeout: Duration) -> Result<Option<String>, OperatorError> {
        Ok(self.identify(timeout).await?.0)
    }

    /// The node's [cluster ID](Self::cluster_id), and its response to `GET /version`.
    pub async fn identify(
        &self,
        timeout: Duration,
    ) -> Result<(Option<String>, Value), OperatorError> {
        let probe =
            cluster_pin::probe(&self.client, &self.url, self.authorization.as_deref(), timeout);
        let (id, version) = probe.await.map_err(|kind| self.silent(kind))?;
        self.check_cluster(id.as_deref())?;
        Ok((id, version))
    }

    fn check_cluster(&self, id: Option<&str>) -> Result<(), OperatorError> {
        let (Some(pin), Some(id)) = (&self.pin, id) else { return Ok(()) };
        pin.check(&self.url, id).map_err(|message| OperatorError::Refused {
            url: self.url.clone(),
            status: 409,
            code: "OtherCluster".into(),
            message,
        })
    }

    /// Forwards a caller's `Authorization` header, if given, instead of sending this client's own.
    pub fn on_behalf_of(mut self, authorization: Option<&str>) -> Operator {
        self.authorization = authorization.map(str::to_owned).or(self.authorization);
        self
    }

    fn request(&self, method: Method, path: &str) -> awc::ClientRequest {
        let request = self.client.request(method, format!("{}{path}", self.url));
        match &self.authorization {
            Some(authorization) => request.insert_header((AUTHORIZATION, authorization.as_str())),
            None => request,
        }
    }

    /// The listener's base URL.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Sends a GET request. `path` includes the query.
    pub async fn get(&self, path: &str, timeout: Duration) -> Result<Value, OperatorError> {
        let request = self.request(Method::GET, path);
        self.answer(request.send(), timeout).await
    }

    /// The `X-Etcd-Index` of a linearizable read; `None` if the response has none. The key that it
    /// reads need not exist, because a 404 carries the index too.
    pub async fn etcd_index(&self, timeout: Duration) -> Result<Option<u64>, OperatorError> {
        let sent =
            self.request(Method::GET, "/v2/keys/_absent?quorum=true").timeout(timeout).send().await;
        let response = sent.map_err(|error| self.silent(ErrorKind::from(error)))?;
        if response.status().is_server_error() {
            return Err(self.refused(response.status().as_u16(), b"the index could not be read"));
        }
        let index = response.headers().get("x-etcd-index");
        Ok(index.and_then(|index| index.to_str().ok()?.parse().ok()))
    }

    /// The node's time, rounded down to a second, or `None` if it sends no `Date` header.
    #[doc(hidden)]
    pub async fn date(&self, timeout: Duration) -> Option<SystemTime> {
        let sent = self.request(Method::GET, "/version").send();
        let response = tokio::time::timeout(timeout, sent).await.ok()?.ok()?;
        let date: HttpDate = response.headers().get(DATE)?.to_str().ok()?.parse().ok()?;
        Some(date.into())
    }

    /// Sends a POST request with a JSON body.
    pub async fn post(
        &self,
        path: &str,
        body: &Value,
        timeout: Duration,
    ) -> Result<Value, OperatorError> {
        let request = self.request(Method::POST, path);
        self.answer(request.send_json(body), timeout).await
    }

    /// Sends a PUT request with a JSON body.
    pub async fn put(
        &self,
        path: &str,
        body: &Value,
        timeout: Duration,
    ) -> Result<Value, OperatorError> {
        let request = self.request(Method::PUT, path);
        self.answer(request.send_json(body), timeout).await
    }

    /// Sends a POST request with a text body.
    pub async fn post_text(
        &self,
        path: &str,
        text: &str,
        timeout: Duration,
    ) -> Result<Value, OperatorError> {
        let request = self.request(Method::POST, path);
        self.answer(request.send_body(text.to_owned()), timeout).await
    }

    /// Sends a POST request with a binary body.
    pub async fn post_bytes(
        &self,
        path: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Value, OperatorError> {
        self.answer(self.request(Method::POST, path).send_body(body), timeout).await
    }

    /// Sends a DELETE request.
    pub async fn delete(&self, path: &str, timeout: Duration) -> Result<Value, OperatorError> {
        let request = self.request(Method::DELETE, path);
        self.answer(request.send(), timeout).await
    }

    /// Sends a GET request, and passes a body of any length to `take` in chunks. `timeout` applies
    /// to each chunk.
    pub async fn download(
        &self,
        path: &str,
        timeout: Duration,
        mut take: impl FnMut(&[u8]) -> std::io::Result<()>,
    ) -> Result<(), OperatorError> {
        let late = |_| self.silent(format!("no data received for {timeout:?}"));
        let sent = self.request(Method::GET, path).send();
        let sent = tokio::time::timeout(timeout, sent).await.map_err(late)?;
        let mut response = sent.map_err(|error| self.silent(ErrorKind::from(error)))?;
        if !response.status().is_success() {
            let body = response.body().limit(MAX_BYTES).await.unwrap_or_default();
            return Err(self.refused(response.status().as_u16(), &body));
        }
        while let Some(chunk) =
            tokio::time::timeout(timeout, response.next()).await.map_err(late)?
        {
            let chunk =
                chunk.map_err(|error| self.silent(format!("download interrupted: {error}")))?;
            take(&chunk)
                .map_err(|error| self.silent(format!("cannot save the download: {error}")))?;
        }
        Ok(())
    }

    async fn answer(
        &self,
        sent: awc::SendClientRequest,
        timeout: Duration,
    ) -> Result<Value, OperatorError> {
        let answer = async {
            let mut response = sent.await.map_err(|error| self.silent(ErrorKind::from(error)))?;
            self.check_cluster(cluster_pin::id_in(response.headers()))?;
            let body = response.body().limit(MAX_BYTES).await;
            Ok((response.status(), body.map_err(|error| self.silent(error))?))
        };
        let late = || self.silent(format!("no response within {timeout:?}"));
        let (status, body) = unless_stalled(timeout, answer).await.ok_or_else(late)??;
        if body.is_empty() && status.is_success() {
            return Ok(Value::Null);
        }
        let parsed: Result<Value, _> = serde_json::from_slice(&body);
        if status.is_success() {
            return parsed.map_err(|error| self.silent(format!("invalid response: {error}")));
        }
        Err(self.refused(status.as_u16(), &body))
    }

    #[doc(hidden)]
    pub fn silent(&self, why: impl ToString) -> OperatorError {
        OperatorError::Silent { url: self.url.clone(), why: why.to_string() }
    }

    fn refused(&self, status: u16, body: &[u8]) -> OperatorError {
        let parsed: Value = serde_json::from_slice(body).unwrap_or_default();
        let text = |name: &str| parsed[name].as_str().unwrap_or_default().to_owned();
        // Errors of the v2 API also have a cause, and health checks have a reason.
        let words = [text("message"), text("cause"), text("reason")];
        let message = match words.into_iter().filter(|it| !it.is_empty()).collect::<Vec<_>>() {
            none if none.is_empty() => String::from_utf8_lossy(body).trim().to_owned(),
            words => words.join(": "),
        };
        OperatorError::Refused { url: self.url.clone(), status, code: text("code"), message }
    }
}
