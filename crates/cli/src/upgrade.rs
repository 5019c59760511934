//! Shows and raises a cluster's feature level. Also raises its index floor: later changes get v2
//! indices above that number.

use client::{Operator, OperatorError};
use identity::FeatureLevel;
use serde_json::json;

use crate::cluster::routes::UPGRADE_ROUTE;
use crate::cluster::server::{Release, releases};
use crate::cluster::{ClusterHandle, Node, REQUEST_TIMEOUT};
use crate::error::ControlError;
use crate::output::say;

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
        let shown = cluster.ask(UPGRADE_ROUTE, None).await?;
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
    let shown = cluster.ask(UPGRADE_ROUTE, Some(json!({ "featureLevel": level }))).await?;
    say(&format!("the cluster is at feature level {}", shown["featureLevel"]));
    Ok(())
}

/// The v2 index that a server has reached. It can exceed the index of every live key.
pub(super) async fn reached_index(server: &Operator) -> Result<Option<u64>, OperatorError> {
    match server.get(UPGRADE_ROUTE, REQUEST_TIMEOUT).await {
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
