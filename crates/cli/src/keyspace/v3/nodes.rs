//! `Nodes`: the v3 (gRPC) client of `gryadkactl`, which uses one node of a cluster at a time and
//! fails over to the next. Reads are retried (`attempt`). A write is sent once, because v3 requests
//! have no idempotency key.

use std::time::Duration;

use bytes::Bytes;
use client::OperatorError;
use client::v3::{Client, Code, Status, Unary, etcd_error, read_page};
use etcd_proto::{Error, RangeRequest, RangeResponse, ResponseHeader};
use tokio::time::{Instant, timeout_at};

use super::changes::header;
use crate::cluster::{ClusterHandle, RETRY_AFTER};
use crate::error::KeyError;
use crate::error::login::explain_call;

#[derive(Clone)]
pub struct Nodes {
    cluster: ClusterHandle,
    /// The position in `cluster` of the node in use.
    index: usize,
    client: Option<Client>,
    timeout: Duration,
    /// Whether the nodes accept a password only through `Authenticate`, as etcd does.
    needs_login: bool,
}

impl Nodes {
    pub async fn new(cluster: &ClusterHandle, timeout: Duration) -> Result<Nodes, KeyError> {
        cluster.check().await.map_err(KeyError::Failed)?;
        let (cluster, index) = (cluster.clone(), cluster.current());
        Ok(Nodes { cluster, index, client: None, timeout, needs_login: false })
    }

    /// Reads from the first node that responds within its share of the timeout.
    pub(crate) async fn attempt<T>(
        &mut self,
        read: impl AsyncFn(&Client) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let (deadline, share) = (Instant::now() + self.timeout, self.share());
        loop {
            let attempt = async { read(&self.client().await?).await };
            let status = match timeout_at(deadline.min(Instant::now() + share), attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(status)) => status,
                Err(_) => {
                    self.cluster.nodes()[self.index].suspect("no response".into());
                    Status::deadline_exceeded("no response")
                }
            };
            if !self.may_retry(&status) || Instant::now() + RETRY_AFTER >= deadline {
                return Err(status);
            }
            self.fail_over().await;
        }
    }

    pub(crate) async fn try_read(&mut self, range: &RangeRequest) -> Result<RangeResponse, Status> {
        self.attempt(async |client| read_page(client, range.clone()).await).await
    }

    pub async fn read(&mut self, range: &RangeRequest) -> Result<RangeResponse, KeyError> {
        self.try_read(range).await.map_err(|status| self.failure(&status))
    }

    /// Returns the current revision. Finding it needs the permission to read `key`.
    pub async fn revision(&mut self, key: &Bytes) -> Result<i64, KeyError> {
        Ok(self.header(key).await?.revision)
    }

    /// The response header of a linearizable read of `key`.
    pub async fn header(&mut self, key: &Bytes) -> Result<ResponseHeader, KeyError> {
        let header = self.attempt(async |client| header(client, key).await).await;
        header.map_err(|status| self.failure(&status))
    }

    /// Reads `key` to find a node that has a quorum, and then sends the write to that node, once.
    pub async fn write<Q: Unary>(
        &mut self,
        key: &Bytes,
        request: Q,
    ) -> Result<Q::Response, KeyError> {
        self.try_write(key, request).await?.map_err(|status| self.failure(&status))
    }

    /// Sends a write once, like [`Self::write`]. The inner error is the node's definite rejection.
    /// The outer one means that no node was usable, or that the outcome is unknown.
    pub(crate) async fn try_write<Q: Unary>(
        &mut self,
        key: &Bytes,
        request: Q,
    ) -> Result<Result<Q::Response, Status>, KeyError> {
        self.revision(key).await?;
        let client = self.client().await.map_err(|status| self.failure(&status))?;
        match client.call(request).await {
            Err(status) if !is_rejection(&status) => Err(KeyError::Unknown(self.describe(&status))),
            outcome => Ok(outcome),
        }
    }

    /// The connection to the node in use, which is opened if necessary.
    pub async fn client(&mut self) -> Result<Client, Status> {
        if let Some(client) = &self.client {
            return Ok(client.clone());
        }
        self.cluster.verify(self.index).await.map_err(|error| match error {
            OperatorError::Refused { message, .. } => Status::failed_precondition(message),
            OperatorError::Silent { why, .. } => Status::unavailable(why),
        })?;
        let mut client = Client::connect(self.url()).await?.with_timeout(self.timeout);
        if let Some((name, password)) = client.login().filter(|_| self.needs_login) {
            client = client.authenticate(&name, &password).await?;
        }
        Ok(self.client.insert(client).clone())
    }

    /// Opens a separate connection to the node in use.
    pub(crate) async fn another_client(&self) -> Result<Client, Status> {
        Nodes { client: None, ..self.clone() }.client().await
    }

    pub(crate) fn url(&self) -> &str {
        self.cluster.nodes()[self.index].url()
    }

    pub fn cluster(&self) -> &ClusterHandle {
        &self.cluster
    }

    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// How long one node may take, so that there is time left for others.
    pub(crate) fn share(&self) -> Duration {
        self.cluster.share_of(self.timeout)
    }

    /// Forgets the expected cluster ID, so that the nodes may belong to a new cluster.
    pub(crate) fn unpin(&mut self) {
        self.cluster = self.cluster.with_new_pin();
    }

    /// Whether a retry may succeed. If the token was rejected, later connections log in first.
    pub(crate) fn may_retry(&mut self, status: &Status) -> bool {
        let has_password = self.client.as_ref().and_then(Client::login).is_some();
        let wants_login = etcd_error(status) == Error::InvalidAuthToken;
        self.needs_login |= wants_login && has_password;
        is_temporary(status) || wants_login && self.needs_login
    }

    pub(crate) async fn fail_over(&mut self) {
        self.client = None;
        self.index = self.cluster.fail_over(self.index).await;
    }

    pub(crate) fn describe(&self, status: &Status) -> String {
        format!("{}: {}", self.url(), explain_call(self.url(), status))
    }

    /// The error for a request that changed nothing.
    pub(crate) fn failure(&self, status: &Status) -> KeyError {
        match status.code() {
            Code::InvalidArgument | Code::OutOfRange => KeyError::Arguments(self.describe(status)),
            _ => KeyError::Failed(self.describe(status)),
        }
    }
}

/// Whether another node, or the same one later, may succeed.
fn is_temporary(status: &Status) -> bool {
    !is_rejection(status) || matches!(etcd_error(status), Error::NoLeader | Error::TooManyRequests)
}

/// Whether the request certainly had no effect.
pub fn is_rejection(status: &Status) -> bool {
    match status.code() {
        Code::InvalidArgument
        | Code::NotFound
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::Unauthenticated => true,
        _ => {
            matches!(etcd_error(status), Error::NoLeader | Error::TooManyRequests | Error::NoSpace)
        }
    }
}
