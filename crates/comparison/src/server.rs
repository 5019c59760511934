//! Reads one side of a comparison from a member of a running etcd or gryadka cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use client::Security;
use client::v3::{Client, Code, Status, etcd_error};
use etcd_proto as pb;
use futures::{StreamExt, TryStreamExt, stream};
use mvcc::AuthData;

use crate::error::Error;
use crate::registry::Registry;

/// A connection that logs in whenever the member asks for it.
pub struct Server {
    pub(crate) url: String,
    /// The connection with the credentials as they were given.
    given: Client,
    /// The same connection, with the token of the latest login.
    current: Client,
}

impl Server {
    /// The default timeout of a request, as in etcdctl.
    pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

    /// Connects. `timeout` applies to each request.
    pub async fn connect(
        url: &str,
        security: &Security,
        timeout: Duration,
    ) -> Result<Server, Error> {
        let connected =
            Client::connect_with(url, security).await.map(|it| it.with_timeout(timeout));
        let given = connected.map_err(|status| Error::Call { url: url.into(), status })?;
        Ok(Server { url: url.into(), current: given.clone(), given })
    }

    /// Runs `read`. etcd accepts a password only through a login, whose token may then expire, so a
    /// rejected token leads to a login and a second run.
    pub async fn read<T>(
        &mut self,
        mut read: impl AsyncFnMut(&Client) -> Result<T, Status>,
    ) -> Result<T, Status> {
        let result = read(&self.current).await;
        let error = result.as_ref().err().map(etcd_error);
        let wants_login =
            matches!(error, Some(pb::Error::InvalidAuthToken | pb::Error::AuthOldRevision));
        let Some((name, password)) = self.given.login().filter(|_| wants_login) else {
            return result;
        };
        self.current = self.given.clone().authenticate(&name, &password).await?;
        read(&self.current).await
    }

    /// The header of a linearizable read, which needs the permission to read `key`.
    pub(crate) async fn header(&mut self, key: &Bytes) -> Result<pb::ResponseHeader, Error> {
        let probe = pb::RangeRequest { key: key.clone(), count_only: true, ..Default::default() };
        let response = self.read(async |client| client.call(probe.clone()).await).await;
        Ok(response.map_err(|status| self.failure(status))?.header.unwrap_or_default())
    }

    /// Reads the leases with the IDs in `only`, or else all leases, users and roles.
    pub(crate) async fn registry(
        &mut self,
        only: Option<&BTreeSet<i64>>,
    ) -> Result<Registry, Error> {
        let read = async |client: &Client| {
            let (ids, auth) = match only {
                Some(ids) => (Vec::from_iter(ids.iter().copied()), AuthData::default()),
                None => {
                    let all = client.call(pb::LeaseLeasesRequest {}).await?.leases;
                    (all.iter().map(|it| it.id).collect(), read_auth(client).await?)
                }
            };
            Ok(Registry { leases: read_leases(client, ids).await?, auth, has_passwords: false })
        };
        let registry = self.read(read).await;
        registry.map_err(|status| self.failure(status))
    }

    pub(crate) fn failure(&self, status: Status) -> Error {
        Error::Call { url: self.url.clone(), status }
    }
}

/// Reads the granted TTLs of those leases that still exist.
async fn read_leases(client: &Client, ids: Vec<i64>) -> Result<BTreeMap<i64, i64>, Status> {
    let read = async |id| {
        let ttl = client.call(pb::LeaseTimeToLiveRequest { id, keys: false }).await?.granted_ttl;
        Ok((ttl > 0).then_some((id, ttl)))
    };
    let responses = stream::iter(ids).map(read).buffered(client::v3::CONCURRENT_READS);
    responses.try_filter_map(async |lease| Ok(lease)).try_collect().await
}

/// Reads the users and roles. The revision in the result is 0 only if it is unknown, as in etcd
/// 3.4, which lacks `AuthStatus`.
async fn read_auth(client: &Client) -> Result<AuthData, Status> {
    let mut auth = match client.call(pb::AuthStatusRequest {}).await {
        Ok(pb::AuthStatusResponse { enabled, auth_revision, .. }) => {
            AuthData { enabled, revision: auth_revision.max(1), ..AuthData::default() }
        }
        Err(status) if status.code() == Code::Unimplemented => {
            AuthData { enabled: client.rejects_empty_login().await?, ..AuthData::default() }
        }
        Err(status) => return Err(status),
    };
    // A user or a role may be deleted after it was listed.
    let is_gone = |status: &Status| {
        matches!(etcd_error(status), pb::Error::UserNotFound | pb::Error::RoleNotFound)
    };
    let names = match client.call(pb::AuthUserListRequest {}).await {
        // A gryadka cluster that takes its users from a file has no etcd users, and neither do its
        // snapshots.
        Err(status) if status.code() == Code::Unimplemented => {
            return Ok(AuthData { revision: 1, ..AuthData::default() });
        }
        listed => listed?.users,
    };
    for name in names {
        match client.call(pb::AuthUserGetRequest { name: name.clone() }).await {
            Ok(user) => {
                auth.users.push(pb::User { name: name.into(), roles: user.roles, ..<_>::default() })
            }
            Err(status) if is_gone(&status) => {}
            Err(status) => return Err(status),
        }
    }
    for name in client.call(pb::AuthRoleListRequest {}).await?.roles {
        match client.call(pb::AuthRoleGetRequest { role: name.clone() }).await {
            Ok(role) => auth.roles.push(pb::Role { name: name.into(), key_permission: role.perm }),
            Err(status) if is_gone(&status) => {}
            Err(status) => return Err(status),
        }
    }
    // Read the revision last, so that it covers every change that the lists show.
    if auth.revision > 0 {
        auth.revision = client.call(pb::AuthStatusRequest {}).await?.auth_revision.max(1);
    }
    Ok(auth)
}
