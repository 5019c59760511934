//! Rejects endpoints that belong to different clusters, as when old nodes restart after
//! `gryadkactl recover`.

use std::time::Duration;

use futures::future::join_all;

use super::ControlError;
use client::{ClusterPin, Operator};

/// How long a node may take to report its cluster ID.
pub(super) const TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if the nodes that respond report different cluster IDs. Give the pin to every
/// client, so that nodes that respond only later are checked too.
pub async fn require_one_cluster(
    urls: impl IntoIterator<Item = impl AsRef<str>>,
) -> Result<ClusterPin, ControlError> {
    let pin = ClusterPin::default();
    check(&pin, urls, TIMEOUT).await.map_err(ControlError::Refused)?;
    Ok(pin)
}

/// Checks every node that responds within `timeout` against `pin`.
pub(super) async fn check(
    pin: &ClusterPin,
    urls: impl IntoIterator<Item = impl AsRef<str>>,
    timeout: Duration,
) -> Result<(), String> {
    let nodes: Vec<Operator> = urls.into_iter().map(|url| Operator::new(url.as_ref())).collect();
    if nodes.len() < 2 {
        return Ok(());
    }
    let ids = join_all(nodes.iter().map(|node| node.cluster_id(timeout))).await;
    nodes.iter().zip(ids).try_for_each(|(node, id)| match id {
        Ok(Some(id)) => pin.check(node.url(), &id),
        Ok(None) | Err(_) => Ok(()),
    })
}
