//! What changes in etcd after the revision that was read, found by watching.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use etcd_proto::event::EventType;
use etcd_proto::{
    Event, KeyValue, LeaseTimeToLiveRequest, RangeRequest, ResponseHeader, WatchCreateRequest,
};
use tokio::time::timeout;

use client::v3::{Client, Status, prefix_range};

const EVENT_TIMEOUT: Duration = Duration::from_secs(30);
/// Changed keys are held in memory up to this size.
const MAX_BYTES: usize = 512 << 20;
/// What a changed key takes besides its name and value.
const KEY_BYTES: usize = 160;

pub struct Changes {
    /// All changes up to this revision have been seen.
    pub revision: i64,
    /// The latest state of each changed key; `None` if it was deleted.
    pub keys: BTreeMap<Bytes, Option<KeyValue>>,
    bytes: usize,
}

impl Changes {
    pub fn after(revision: i64) -> Changes {
        Changes { revision, keys: BTreeMap::new(), bytes: 0 }
    }

    /// Catches up with the source's current revision. Returns whether clients wrote: keys that end
    /// with their lease do not count, because they would end in a copy too.
    pub async fn catch_up(&mut self, client: &Client) -> Result<bool, Status> {
        let latest = header(client).await?.revision;
        if latest < self.revision {
            return Err(Status::aborted("its revision went back"));
        } else if latest == self.revision {
            return Ok(false);
        }
        let ((key, range_end), start_revision) = (prefix_range(""), self.revision + 1);
        let create = WatchCreateRequest {
            key,
            range_end,
            start_revision,
            prev_kv: true,
            ..Default::default()
        };
        let (mut watch, mut leases) = (client.watch(create).await?, BTreeSet::new());
        // Every revision has an event, and its events arrive together.
        while self.revision < latest {
            let response = timeout(EVENT_TIMEOUT, watch.next()).await;
            let response = response.map_err(|_| Status::unavailable("its watch has stalled"))??;
            if response.canceled {
                let why = Some(&*response.cancel_reason).filter(|it| !it.is_empty());
                let why = why.unwrap_or("the revision has been compacted");
                return Err(Status::aborted(format!("cannot watch its changes: {why}")));
            }
            for event in response.events {
                leases.insert(self.record(event)?);
            }
        }
        if leases.contains(&0) {
            return Ok(true);
        }
        for id in leases {
            if client.call(LeaseTimeToLiveRequest { id, keys: false }).await?.granted_ttl > 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the lease whose end may have caused the event, or 0.
    fn record(&mut self, event: Event) -> Result<i64, Status> {
        let is_put = event.r#type() == EventType::Put;
        let kv = event.kv.ok_or_else(|| Status::internal("an event has no key"))?;
        self.revision = kv.mod_revision;
        // Copies, because a slice would keep its whole response in memory.
        let (key, value) = (Bytes::copy_from_slice(&kv.key), Bytes::copy_from_slice(&kv.value));
        let fixed_bytes = KEY_BYTES + key.len();
        self.bytes += fixed_bytes + value.len();
        let state = is_put.then(|| KeyValue { key: key.clone(), value, ..kv });
        if let Some(old) = self.keys.insert(key, state) {
            self.bytes -= fixed_bytes + old.map_or(0, |it| it.value.len());
        }
        if self.bytes > MAX_BYTES {
            return Err(Status::aborted("too many keys are changing; stop its writers"));
        }
        Ok(event.prev_kv.filter(|_| !is_put).map_or(0, |previous| previous.lease))
    }

    /// Applies the changes to keys that are in order.
    pub fn overlay<'a, E: 'a>(
        &'a self,
        keys: impl Iterator<Item = Result<KeyValue, E>> + 'a,
    ) -> impl Iterator<Item = Result<KeyValue, E>> + 'a {
        let unchanged =
            keys.filter(|it| !it.as_ref().is_ok_and(|kv| self.keys.contains_key(&kv.key)));
        let (mut unchanged, mut changed) =
            (unchanged.peekable(), self.keys.values().flatten().peekable());
        std::iter::from_fn(move || {
            let bound = unchanged.peek().and_then(|it| it.as_ref().ok());
            let earlier = changed.next_if(|kv| bound.is_none_or(|bound| kv.key < bound.key));
            earlier.cloned().map(Ok).or_else(|| unchanged.next())
        })
    }
}

/// The header of a linearizable read.
pub async fn header(client: &Client) -> Result<ResponseHeader, Status> {
    let any = RangeRequest { key: "\0".into(), count_only: true, ..Default::default() };
    Ok(client.call(any).await?.header.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kv(key: &'static str, mod_revision: i64, lease: i64) -> KeyValue {
        KeyValue { key: key.into(), mod_revision, lease, ..Default::default() }
    }

    #[test]
    fn the_latest_change_of_each_key_replaces_what_was_read() {
        let mut changes = Changes::after(1);
        for (kind, key, revision, expected_lease) in [
            (EventType::Put, "a", 2, 0),
            (EventType::Put, "d", 3, 0),
            (EventType::Delete, "d", 4, 7),
            (EventType::Delete, "f", 5, 7),
            (EventType::Put, "f", 6, 0),
            (EventType::Put, "z", 7, 0),
        ] {
            let (kv, prev_kv) = (Some(kv(key, revision, 0)), Some(kv(key, 1, 7)));
            let lease = changes.record(Event { r#type: kind.into(), kv, prev_kv });
            assert_eq!(lease.unwrap(), expected_lease);
        }
        let read = ["b", "d", "f", "g"].map(|key| Ok::<_, ()>(kv(key, 1, 0)));
        let expected = [("a", 2), ("b", 1), ("f", 6), ("g", 1), ("z", 7)];
        assert!(changes.overlay(read.into_iter()).eq(expected.map(|(key, at)| Ok(kv(key, at, 0)))));
        assert_eq!((changes.revision, changes.bytes), (7, 4 * (KEY_BYTES + 1)));
    }
}
