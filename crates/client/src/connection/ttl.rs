//! Writes with a time to live.

use std::time::Duration;

use awc::http::Method;

use super::request::{Request, encoded, path};
use super::{Connection, Expected};
use crate::{ClientError, Written};

/// The API takes whole seconds. Rounding up never makes a key expire early.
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

    /// Restarts the TTL of a key if it exists and is as expected. Its value stays, and
    /// watchers are not notified.
    pub async fn refresh(
        &mut self,
        key: &str,
        expected: Option<Expected<'_>>,
        ttl: Duration,
    ) -> Result<Written, ClientError> {
        let mut form = match expected {
            Some(expected) => expected.parameters(),
            None => vec![("prevExist", "true".into())],
        };
        form.extend([("refresh", "true".into()), parameter(ttl)]);
        let form = Some(encoded(form));
        self.mutate(Request { form, ..Request::of(Method::PUT, path(key)) }).await
    }
}
