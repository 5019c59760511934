//! Measures the changes after a revision, which the history must keep for it to stay readable.

use client::v3::Status;
use etcd_proto::event::EventType;
use tokio::time::timeout;

use super::Growth;
use crate::keyspace::v3::changes::{EVENT_TIMEOUT, WatchEnd};
use crate::keyspace::v3::fragments::Fragments;
use crate::keyspace::v3::nodes::Nodes;

/// Measures the changes after the revision `after`, up to `last`.
pub async fn since(nodes: &mut Nodes, after: i64, last: i64) -> Result<Growth, Status> {
    let mut growth = Growth::default();
    if after >= last {
        return Ok(growth);
    }
    let mut changes = Fragments::with_previous(&nodes.client().await?, after + 1).await?;
    let mut revision = after;
    loop {
        let fragment = match timeout(EVENT_TIMEOUT, changes.next()).await {
            Ok(Ok(fragment)) => fragment,
            Ok(Err(WatchEnd::Failed(status))) => return Err(status),
            Ok(Err(WatchEnd::Compacted(_))) => return Err(Status::aborted("it was compacted")),
            Err(_) => return Err(Status::unavailable("its watch has stalled")),
        };
        for event in fragment.events() {
            let event = event?;
            revision = event.kv.as_ref().map_or(revision, |it| it.mod_revision);
            if revision > last {
                return Ok(growth);
            }
            let put = event.kv.as_ref().filter(|_| event.r#type() == EventType::Put);
            growth.add(event.prev_kv.as_ref(), put);
        }
        if revision == last && !fragment.is_split {
            return Ok(growth);
        }
    }
}
