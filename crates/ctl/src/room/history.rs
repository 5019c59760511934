//! Measures the history that must stay for a revision to be readable: the changes after it.

use client::v3::{Status, prefix_range};
use etcd_proto::event::EventType;
use etcd_proto::{Event, RangeRequest};
use tokio::time::timeout;

use super::Growth;
use crate::v3_data::changes::{EVENT_TIMEOUT, WatchEnd};
use crate::v3_data::fragments::Fragments;
use crate::v3_data::nodes::Nodes;

/// The changes after a revision, up to `last`.
pub async fn since(nodes: &mut Nodes, revision: i64, last: i64) -> Result<Growth, Status> {
    let mut growth = Growth::default();
    read(nodes, revision, last, &mut |event| add(&mut growth, event)).await?;
    Ok(growth)
}

/// For a cluster whose keys were deleted: the last revision before that, from `first` on, the
/// changes after it, and the last revision that has put a key, or else `first`.
pub async fn since_deletion(
    nodes: &mut Nodes,
    first: i64,
    last: i64,
) -> Result<(i64, Growth, i64), Status> {
    let (key, range_end) = prefix_range("");
    let count =
        RangeRequest { key, range_end, revision: first, count_only: true, ..<_>::default() };
    let mut search = DeletionSearch::new(first, nodes.try_read(&count).await?.count);
    let mut last_put = first;
    let take = &mut |event: &Event| {
        search.push(event);
        if event.r#type() == EventType::Put {
            last_put = search.revision;
        }
    };
    read(nodes, first, last, take).await?;
    Ok((search.found, search.since, last_put))
}

/// Finds the last revision that has put a key and left at least half of the most keys that there
/// have been. So a deletion may take many revisions, and other clients may write after it.
struct DeletionSearch {
    found: i64,
    since: Growth,
    keys: i64,
    most_keys: i64,
    /// The revision of the last event, and whether it has put a key.
    revision: i64,
    has_put: bool,
}

impl DeletionSearch {
    fn new(revision: i64, keys: i64) -> DeletionSearch {
        let since = Growth::default();
        DeletionSearch { found: revision, since, keys, most_keys: keys, revision, has_put: false }
    }

    fn push(&mut self, event: &Event) {
        let Some(pair) = &event.kv else { return };
        if pair.mod_revision > self.revision {
            self.most_keys = self.most_keys.max(self.keys);
            if self.has_put && 2 * self.keys >= self.most_keys {
                (self.found, self.since) = (self.revision, Growth::default());
            }
            (self.revision, self.has_put) = (pair.mod_revision, false);
        }
        if event.r#type() == EventType::Put {
            self.has_put = true;
            self.keys += i64::from(pair.version == 1);
        } else {
            self.keys -= 1;
        }
        add(&mut self.since, event);
    }
}

fn add(growth: &mut Growth, event: &Event) {
    let after = event.kv.as_ref().filter(|_| event.r#type() == EventType::Put);
    growth.add(event.prev_kv.as_ref(), after);
}

async fn read(
    nodes: &mut Nodes,
    after: i64,
    last: i64,
    take: &mut dyn FnMut(&Event),
) -> Result<(), Status> {
    if after >= last {
        return Ok(());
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
                return Ok(());
            }
            take(&event);
        }
        if revision == last && !fragment.is_split {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use etcd_proto::KeyValue;

    use super::*;
    use crate::v3_data::changes::event_of;

    #[test]
    fn a_slow_deletion_and_a_later_write_do_not_hide_the_last_full_revision() {
        let mut search = DeletionSearch::new(1, 3);
        // Each event's version: 0 deletes a key, 1 creates one, and 2 changes one.
        for (mod_revision, version) in (2..).zip([1, 2, 0, 0, 0, 0, 1, 0]) {
            search.push(&event_of(KeyValue { mod_revision, version, ..KeyValue::default() }));
        }
        assert_eq!(search.found, 3);
    }
}
