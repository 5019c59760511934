//! `gryadkactl upgrade`: shows and raises a cluster's feature level.

use identity::FeatureLevel;
use serde_json::json;

use crate::cluster::routes::UPGRADE_ROUTE;
use crate::cluster::server::{Release, releases};
use crate::cluster::{ClusterHandle, Node};
use crate::error::ControlError;
use crate::output::say;

/// Prints the release of each node and the feature level of the cluster.
pub async fn show(cluster: &ClusterHandle) -> Result<(), ControlError> {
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
    is_complete.ok_or(ControlError::NotNow("not all nodes responded".into()))
}

/// Raises the feature level to the newest of this release, if every node supports it. The
/// cluster checks its members too, but it does not know the nodes that only run a proposer.
pub async fn finish(cluster: &ClusterHandle) -> Result<(), ControlError> {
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
