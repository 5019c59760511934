//! Writes with a time to live.

use std::time::Duration;

use awc::http::Method;

use super::request::{Request, encoded, path};
use super::{Connection, Expected};
use crate::{ClientError, Written};

/// Rounds a TTL up to the whole seconds that the API takes, so that a key never expires early.
pub(super) fn seconds(ttl: Duration) -> u64 {
    ttl.as_secs().saturating_add((ttl.subsec_nanos() > 0).into()).max(1)
}

pub(super) fn parameter(ttl: Duration) -> (&'static str, Vec<u8>) {
    ("ttl", seconds(ttl).to_string().into())
}

impl Connection {
    /// Writes a value that expires after `ttl`, rounded up to at least one whole second.
    pub async fn set_with_ttl(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        self.put(key, value, vec![parameter(ttl)]).await
    }

    /// Like [`Connection::set_with_ttl`], but only if the key is absent.
    pub async fn create_with_ttl(
        &mut self,
        key: &str,
        value: impl AsRef<[u8]>,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        self.put(key, value, vec![("prevExist", "false".into()), parameter(ttl)]).await
    }

    /// Like [`Connection::set_with_ttl`], but only if the key is as expected.
    #[doc(hidden)]
    pub async fn swap_with_ttl(
        &mut self,
        key: &str,
        expected: Expected<'_>,
        value: &[u8],
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        let mut parameters = expected.parameters();
        parameters.push(parameter(ttl));
        self.put(key, value, parameters).await
    }

    /// Restarts the TTL of a key if it exists and is as expected. Its value stays, and
    /// watchers are not notified.
    pub async fn refresh(
        &mut self,
        key: &str,
        expected: Option<Expected<'_>>,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        self.mutate(refresh(key, expected, ttl)).await
    }

    /// Restarts the TTL of a lock, and asks the node to wait as long as this connection does. A
    /// node with a slow disk would otherwise report every renewal as unknown, although all commit.
    pub(super) async fn renew(
        &mut self,
        key: &str,
        claim: &str,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        let request = refresh(key, Some(Expected::Value(claim.as_bytes())), ttl);
        self.mutate(Request { waits_long: true, ..request }).await
    }

    /// A separate connection to the current node, whose requests may take `timeout`.
    pub(super) fn fork_with_timeout(&self, timeout: Duration) -> Connection {
        let mut connection = Connection { request_timeout: timeout, ..self.fork() };
        connection.reconnect(timeout);
        connection
    }
}

fn refresh(key: &str, expected: Option<Expected<'_>>, ttl: Duration) -> Request {
    let mut form = match expected {
        Some(expected) => expected.parameters(),
        None => vec![("prevExist", "true".into())],
    };
    form.extend([("refresh", "true".into()), parameter(ttl)]);
    Request { form: Some(encoded(form)), ..Request::of(Method::PUT, path(key)) }
}
