//! When an operator gives a time to go back to, prints the last change kept and the first undone.

use std::time::Duration;

use client::v3::Client;
use etcd_proto::KeyValue;
use os::terminal::warn;

use super::fragments::Fragments;
use super::nodes::Nodes;
use super::times::TimeCursor;
use super::when::Time;

/// How long to wait for a revision's first event. A compacted revision may have none.
const EVENT_WAIT: Duration = Duration::from_secs(2);

/// Prints a note with the time and one change of `revision`, which is `selected` or the next one.
pub fn show(selected: i64, revision: i64, time: Option<Time>, change: Option<&KeyValue>) {
    let role =
        if revision <= selected { "last change that stays" } else { "first change that is undone" };
    let time = time.map_or_default(|time| format!(", at {}", time.exact()));
    let change = change.map(|change| {
        let action = if change.version == 0 { "delete" } else { "set" };
        format!(": {action} {}", String::from_utf8_lossy(&change.key).escape_debug())
    });
    warn(format!("note: the {role} is revision {revision}{time}{}", change.unwrap_or_default()));
}

/// Shows the cluster's changes around `selected`, omitting details that this user cannot read.
pub async fn of_cluster(nodes: &Nodes, selected: i64, present: i64) {
    let Ok(client) = nodes.another_client().await else { return };
    let mut times = TimeCursor::default();
    // Revision 1 is the empty cluster, so it has no change.
    for revision in selected.max(2)..=present.min(selected + 1) {
        let mark = times.mark_of(&client, revision).await.ok().flatten();
        let change = tokio::time::timeout(EVENT_WAIT, first_change(&client, revision)).await;
        let change = change.ok().flatten().filter(|it| it.mod_revision == revision);
        show(selected, revision, mark.map(|it| Time(it.time_ms)), change.as_ref());
    }
}

async fn first_change(client: &Client, revision: i64) -> Option<KeyValue> {
    let first = Fragments::open(client, revision).await.ok()?.next().await.ok()?;
    first.changes().next()?.ok()
}
