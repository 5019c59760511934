//! Asks the servers what they are: their release, their protocol, and whether they require logins.

use client::v3::{Client, Code, Status};
use etcd_proto::AuthStatusRequest;
use identity::FeatureLevel;

use super::routes::UPGRADE_ROUTE;
use super::{ClusterHandle, REQUEST_TIMEOUT};
use crate::error::ControlError;
use crate::error::login::is_denied_call;

/// What `/version` says about a node.
pub(crate) struct Release {
    pub(crate) version: String,
    pub(crate) supports: FeatureLevel,
}

pub(crate) async fn releases(cluster: &ClusterHandle) -> Vec<Result<Release, String>> {
    let versions = cluster.ask_all(async |node| node.get("/version", REQUEST_TIMEOUT).await).await;
    let releases = versions.into_iter().map(|shown| {
        let shown = shown.map_err(|error| error.to_string())?;
        let wire = shown["wire"].as_u64().and_then(|wire| wire.try_into().ok());
        let (version, wire) = shown["gryadka"].as_str().zip(wire).ok_or("not a gryadka node")?;
        Ok(Release {
            version: version.escape_debug().to_string(),
            supports: FeatureLevel::of_wire_version(wire),
        })
    });
    releases.collect()
}

/// A kind of server, by what it can store.
pub(crate) enum Server {
    Etcd,
    Raft,
    /// CASPaxos, which cannot store explicit directories.
    Caspaxos,
    /// Either protocol at feature level 1: no explicit directories and no TTLs.
    BaseLevel,
}

pub(crate) async fn identify(cluster: &ClusterHandle) -> Result<Server, ControlError> {
    let version = cluster.ask("/version", None).await?;
    if version.get("gryadka").is_none() {
        return Ok(Server::Etcd);
    }
    let level = cluster.request(UPGRADE_ROUTE, None).await?["featureLevel"].as_u64();
    let is_raised = level > Some(FeatureLevel::BASE.number().into());
    Ok(match (is_raised, version["protocol"] == "raft") {
        (false, _) => Server::BaseLevel,
        (true, true) => Server::Raft,
        (true, false) => Server::Caspaxos,
    })
}

/// Whether a server's v3 API requires logins.
pub async fn is_v3_protected(client: &Client) -> Result<bool, Status> {
    match client.call(AuthStatusRequest {}).await {
        Ok(status) => Ok(status.enabled),
        // etcd 3.5 responds only to root, unless authentication is off.
        Err(status) if is_denied_call(&status) => Ok(true),
        Err(status) if status.code() == Code::Unimplemented => client.rejects_empty_login().await,
        Err(status) => Err(status),
    }
}
