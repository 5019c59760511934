//! Notices changes of users and roles. They have no revision and no watch, so the follower polls
//! their version, and takes a full backup whenever it differs from that of the newest one.

use std::cell::Cell;
use std::io::Write;

use client::v3::{Client, Code, Status};
use client::{Operator, OperatorError};
use etcd_proto::AuthStatusRequest;
use tokio::sync::Notify;

use crate::archive::users::version;
use crate::cluster::REQUEST_TIMEOUT;
use crate::restore::access::is_v3_protected;

const AUTH_REVISION: &str = "etcd_debugging_auth_revision ";

/// The version of the users in the newest full backup.
#[derive(Clone, Copy)]
pub struct Saved {
    /// What the cluster reported just before the backup.
    pub reported: Option<u64>,
    /// What the file says. A file without users says 0, even if the cluster once had some.
    pub in_file: u64,
}

pub struct UserWatch {
    client: Client,
    node: Operator,
    /// The auth revision at which etcd 3.4 was seen to require logins.
    enabled_at: Cell<Option<u64>>,
    saved: Cell<Option<Saved>>,
    is_outdated: Cell<bool>,
    changed: Notify,
}

impl UserWatch {
    /// Watches the node at `url`, to which `client` is connected.
    pub fn new(client: Client, url: &str, saved: Option<Saved>) -> UserWatch {
        UserWatch {
            client,
            node: Operator::new(url),
            enabled_at: None.into(),
            saved: saved.into(),
            is_outdated: false.into(),
            changed: Notify::new(),
        }
    }

    pub fn note_saved(&self, saved: Saved) {
        self.saved.set(Some(saved));
        self.is_outdated.set(false);
    }

    /// Whether the users were last seen to differ from those of the newest full backup.
    pub fn is_outdated(&self) -> bool {
        self.is_outdated.get()
    }

    /// Waits until the newest full backup becomes outdated.
    pub async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Reads the users' version, and returns it as a full backup with these users would state it.
    pub async fn observe(&self) -> Result<Option<u64>, Status> {
        let reported = self.read_version().await?;
        let Some(saved) = self.saved.get().filter(|_| reported.is_some()) else {
            return Ok(reported);
        };
        let is_outdated = saved.reported != reported;
        if !self.is_outdated.replace(is_outdated) && is_outdated {
            self.changed.notify_one();
        }
        Ok(if is_outdated { reported } else { Some(saved.in_file) })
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
