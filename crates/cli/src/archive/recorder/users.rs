//! Reads the version of the users and roles, which have no revision and no watch.

use std::cell::Cell;
use std::io::Write;

use client::v3::{Client, Code, Status};
use client::{Operator, OperatorError};
use etcd_proto::AuthStatusRequest;

use crate::archive::users::version;
use crate::cluster::REQUEST_TIMEOUT;
use crate::cluster::server::is_v3_protected;

const AUTH_REVISION: &str = "etcd_debugging_auth_revision ";

pub struct UserWatch {
    client: Client,
    node: Operator,
    /// The auth revision at which etcd 3.4 was seen to require logins.
    enabled_at: Cell<Option<u64>>,
}

impl UserWatch {
    /// Watches the node at `url`, to which `client` is connected.
    pub fn new(client: Client, url: &str) -> UserWatch {
        UserWatch { client, node: Operator::new(url), enabled_at: None.into() }
    }

    /// Returns `None` if the server does not report a version, or has a users file instead.
    pub async fn read_version(&self) -> Result<Option<u64>, Status> {
        match self.client.call(AuthStatusRequest {}).await {
            Ok(it) => Ok((it.auth_revision > 0).then(|| version(it.auth_revision, it.enabled))),
            Err(status) if status.code() == Code::Unimplemented => self.read_from_metrics().await,
            Err(status) => Err(status),
        }
    }

    /// Reads the version from etcd 3.4, which has no `AuthStatus`.
    async fn read_from_metrics(&self) -> Result<Option<u64>, Status> {
        let mut text = Vec::new();
        match self.node.download("/metrics", REQUEST_TIMEOUT, |bytes| text.write_all(bytes)).await {
            Ok(()) => {}
            Err(OperatorError::Refused { .. }) => return Ok(None),
            Err(error) => return Err(Status::unavailable(error.to_string())),
        }
        let parse = |line: &str| line.strip_prefix(AUTH_REVISION)?.parse::<f64>().ok();
        let revision = String::from_utf8_lossy(&text).lines().find_map(parse);
        let Some(revision) = revision.map(|it| it as u64) else { return Ok(None) };
        // etcd logs this question while the answer is yes, which it stays until the revision rises.
        if self.enabled_at.get() != Some(revision) && is_v3_protected(&self.client).await? {
            self.enabled_at.set(Some(revision));
        }
        Ok(Some(version(revision, self.enabled_at.get() == Some(revision))))
    }
}
