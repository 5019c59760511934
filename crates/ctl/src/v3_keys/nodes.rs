//! Failover between nodes. Reads are retried. A write is sent once, because v3 requests have no
//! idempotency key.

use std::time::Duration;

use bytes::Bytes;
use etcd_proto::{Error, RangeRequest, RangeResponse};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{KeyError, one_cluster};
use client::v3::{Client, Code, Status, Unary};
use client::{ClusterPin, Endpoint, Operator};

const RETRY_AFTER: Duration = Duration::from_millis(100);

pub(super) struct Nodes {
    /// The first one is in use.
    urls: Vec<String>,
    client: Option<Client>,
    pin: ClusterPin,
    timeout: Duration,
}

impl Nodes {
    pub(super) async fn new(endpoints: &[Endpoint], timeout: Duration) -> Result<Nodes, KeyError> {
        let urls: Vec<String> = endpoints.iter().map(|each| each.url().to_owned()).collect();
        let (pin, check_timeout) = (ClusterPin::default(), one_cluster::TIMEOUT.min(timeout / 10));
        one_cluster::check(&pin, &urls, check_timeout).await.map_err(KeyError::Failed)?;
        Ok(Nodes { urls, client: None, pin, timeout })
    }

    /// Reads from the first node that responds within its share of the timeout.
    pub(super) async fn read(&mut self, range: &RangeRequest) -> Result<RangeResponse, KeyError> {
        let deadline = Instant::now() + self.timeout;
        let share = self.timeout / self.urls.len().min(3) as u32;
        loop {
            let attempt = async { self.client().await?.call(range.clone()).await };
            let status = match timeout_at(deadline.min(Instant::now() + share), attempt).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(status)) => status,
                Err(_) => Status::deadline_exceeded("no response"),
            };
            if !is_temporary(&status) || Instant::now() + RETRY_AFTER >= deadline {
                return Err(self.failure(&status));
            }
            self.fail_over().await;
        }
    }

    /// The current revision, read with the permission for `key`.
    pub(super) async fn revision(&mut self, key: &Bytes) -> Result<i64, KeyError> {
        let probe = RangeRequest { key: key.clone(), count_only: true, ..Default::default() };
        Ok(self.read(&probe).await?.header.unwrap_or_default().revision)
    }

    /// Sends a write to a node that has just shown, by reading `key`, that it has a quorum.
    pub(super) async fn write<Q: Unary>(
        &mut self,
        key: &Bytes,
        request: Q,
    ) -> Result<Q::Response, KeyError> {
        self.revision(key).await?;
        let client = self.client().await.map_err(|status| self.failure(&status))?;
        client.call(request).await.map_err(|status| match is_rejection(&status) {
            true => self.failure(&status),
            false => KeyError::Unknown(self.describe(&status)),
        })
    }

    /// The connection to the node in use, which is opened if necessary.
    pub(super) async fn client(&mut self) -> Result<Client, Status> {
        if let Some(client) = &self.client {
            return Ok(client.clone());
        }
        let url = &self.urls[0];
        let client = Client::connect(url).await?.with_timeout(self.timeout);
        let id = Operator::new(url).cluster_id(self.timeout).await;
        if let Some(id) = id.map_err(|error| Status::unavailable(error.to_string()))? {
            self.pin.check(url, &id).map_err(Status::failed_precondition)?;
        }
        Ok(self.client.insert(client).clone())
    }

    pub(super) async fn fail_over(&mut self) {
        self.client = None;
        self.urls.rotate_left(1);
        sleep(RETRY_AFTER).await;
    }

    pub(super) fn describe(&self, status: &Status) -> String {
        format!("{}: {}", self.urls[0], status.message())
    }

    /// The error for a request that changed nothing.
    pub(super) fn failure(&self, status: &Status) -> KeyError {
        match status.code() {
            Code::InvalidArgument | Code::OutOfRange => KeyError::Arguments(self.describe(status)),
            _ => KeyError::Failed(self.describe(status)),
        }
    }
}

/// Whether another node, or the same one later, may succeed.
pub(super) fn is_temporary(status: &Status) -> bool {
    !is_rejection(status) || matches!(etcd_error(status), Error::NoLeader | Error::TooManyRequests)
}

/// Whether the request certainly had no effect.
fn is_rejection(status: &Status) -> bool {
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

fn etcd_error(status: &Status) -> Error {
    Error::new(i32::from(status.code()).into(), status.message())
}
