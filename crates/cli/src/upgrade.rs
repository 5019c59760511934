//! Shows and raises a cluster's feature level. Also raises its index floor: later changes get v2
//! indices above that number.

use client::{Operator, OperatorError};
use identity::FeatureLevel;
use serde_json::json;

use crate::cluster::{ClusterHandle, Node, REQUEST_TIMEOUT};
use crate::error::ControlError;
use crate::output::say;

pub(crate) const UPGRADE: &str = "/v2/admin/upgrade";

/// What `/version` says about a node.
struct Release {
    version: String,
    supports: FeatureLevel,
}

async fn releases(cluster: &ClusterHandle) -> Vec<Result<Release, String>> {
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

/// Prints the release of each node and the feature level of the cluster.
pub(super) async fn show(cluster: &ClusterHandle) -> Result<(), ControlError> {
    let (cluster, skipped) = &cluster.with_all_members().await;
    let releases = releases(cluster).await;
    for (name, release) in cluster.nodes().iter().map(Node::name).zip(&releases) {
        match release {
            Ok(Release { version, supports }) => {
                say(&format!("{name}: release {version}, supports feature level {supports}"));
            }
            Err(why) => say(&format!("{name}: {why}")),
        }
    }
    if releases.iter().any(Result::is_ok) {
        let shown = cluster.ask(UPGRADE, None).await?;
        say(&format!("the cluster is at feature level {}", shown["featureLevel"]));
    }
    skipped.require_none()?;
    let is_complete = releases.iter().all(Result::is_ok);
    is_complete.then_some(()).ok_or(ControlError::NotNow("not all nodes responded".into()))
}

/// Raises the feature level to the newest of this release, if every node supports it. The
/// cluster checks its members too, but it does not know the nodes that only run a proposer.
pub(super) async fn finish(cluster: &ClusterHandle) -> Result<(), ControlError> {
    let level = FeatureLevel::NEWEST;
    for (name, release) in cluster.nodes().iter().map(Node::name).zip(releases(cluster).await) {
        let Release { version, supports } = release.map_err(|why| {
            ControlError::NotNow(format!("{name}: {why}; every node must be running"))
        })?;
        if supports < level {
            return Err(ControlError::Refused(format!(
                "{name} runs release {version}, which does not support feature level {level}; \
                 upgrade it first"
            )));
        }
    }
    let shown = cluster.ask(UPGRADE, Some(json!({ "featureLevel": level }))).await?;
    say(&format!("the cluster is at feature level {}", shown["featureLevel"]));
    Ok(())
}

/// The v2 index that a server has reached. It can exceed the index of every live key.
pub(super) async fn reached_index(server: &Operator) -> Result<Option<u64>, OperatorError> {
    match server.get(UPGRADE, REQUEST_TIMEOUT).await {
        Ok(shown) => Ok(shown["index"].as_u64()),
        Err(OperatorError::Refused { status: 401..=404, .. }) => {
            server.etcd_index(REQUEST_TIMEOUT).await
        }
        Err(error) => Err(error),
    }
}

/// Makes all later changes get indices above `index`. A failure is only a warning if the server
/// lacks the feature (etcd), or if it rejects the request and the backup is from
/// this cluster (`is_same_cluster`).
pub(super) async fn raise_index_floor(
    cluster: &ClusterHandle,
    index: u64,
    is_same_cluster: bool,
) -> Result<(), ControlError> {
    let is_gryadka = releases(cluster).await.iter().any(Result::is_ok);
    match cluster.request("/v2/admin/index-floor", Some(json!({ "index": index }))).await {
        Ok(_) => Ok(()),
        Err(OperatorError::Refused { status: 404, .. }) if !is_gryadka => {
            eprintln!("warning: this server cannot raise its indices; earlier ones may be reused");
            Ok(())
        }
        Err(error @ OperatorError::Refused { status: 403 | 404 | 409, .. }) if is_same_cluster => {
            eprintln!("warning: indices were not raised: {error}");
            Ok(())
        }
        Err(error @ OperatorError::Refused { status: 403 | 404 | 409, .. }) => {
            Err(ControlError::Refused(format!(
                "indices cannot continue above those of the backup: {error}. No key was written. \
                 To restore anyway and let indices be reused, add --bump-index 0"
            )))
        }
        Err(error) => Err(error.into()),
    }
}

/// A kind of server, by what it can store.
pub(super) enum Server {
    Etcd,
    Raft,
    /// CASPaxos, which cannot store explicit directories.
    Caspaxos,
    /// Either protocol at feature level 1: no explicit directories and no TTLs.
    BaseLevel,
}

pub(super) async fn identify(cluster: &ClusterHandle) -> Result<Server, ControlError> {
    let version = cluster.ask("/version", None).await?;
    if version.get("gryadka").is_none() {
        return Ok(Server::Etcd);
    }
    let level = cluster.request(UPGRADE, None).await?["featureLevel"].as_u64();
    let is_raised = level > Some(FeatureLevel::BASE.number().into());
    Ok(match (is_raised, version["protocol"] == "raft") {
        (false, _) => Server::BaseLevel,
        (true, true) => Server::Raft,
        (true, false) => Server::Caspaxos,
    })
}
