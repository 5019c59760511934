//! Looks up the current state of a backup's keys in the cluster.

use backup::Entry;
use client::Connection;
use etcd_proto::RangeRequest;
use futures::future::try_join_all;

use super::writes::{connect, connect_v3};
use crate::cluster::ClusterHandle;
use crate::error::ControlError;
use crate::keyspace::v2::is_misfit;
use crate::keyspace::v3::nodes::Nodes;

const READERS: usize = 16;

#[derive(Clone, Copy, PartialEq)]
pub enum CurrentKey {
    /// No key has the name, or the entry is not a key.
    Absent,
    Permanent {
        has_same_value: bool,
    },
    /// The key has a TTL or a lease, so it may be a lock.
    Expiring,
}

pub struct Lookup(Vec<Reader>);

struct Reader {
    v2: Connection,
    v3: Nodes,
}

impl Lookup {
    pub async fn new(target: &ClusterHandle) -> Result<Lookup, ControlError> {
        let nodes = connect_v3(target).await?;
        let reader = |number| Reader { v2: connect(target, number), v3: nodes.clone() };
        Ok(Lookup((0..READERS).map(reader).collect()))
    }

    /// Returns one result for each entry, in order.
    pub async fn find(&mut self, entries: &[Entry]) -> Result<Vec<CurrentKey>, ControlError> {
        let parts = entries.chunks(entries.len().div_ceil(READERS).max(1));
        let reads = self.0.iter_mut().zip(parts).map(async |(reader, part)| {
            let mut found = Vec::new();
            for entry in part {
                found.push(reader.find(entry).await?);
            }
            Ok::<_, ControlError>(found)
        });
        Ok(try_join_all(reads).await?.concat())
    }
}

impl Reader {
    async fn find(&mut self, entry: &Entry) -> Result<CurrentKey, ControlError> {
        let present = |expires, has_same_value| match expires {
            true => CurrentKey::Expiring,
            false => CurrentKey::Permanent { has_same_value },
        };
        let found = match entry {
            Entry::Node(item) if entry.is_key() => match self.v2.entry(item.key.as_str()).await {
                Err(error) if is_misfit(&error) => None,
                found => found.map_err(failed)?.filter(|it| !it.is_directory).map(|it| {
                    let is_same = item.value.as_deref() == Some(it.value.as_bytes());
                    present(it.ttl.is_some(), is_same && item.ttl.is_none())
                }),
            },
            Entry::KeyValue(pair) => {
                let range = RangeRequest { key: pair.key.clone(), ..RangeRequest::default() };
                let found = self.v3.read(&range).await.map_err(failed)?.kvs.pop();
                found.map(|it| present(it.lease != 0, it.value == pair.value))
            }
            _ => None,
        };
        Ok(found.unwrap_or(CurrentKey::Absent))
    }
}

fn failed(error: impl std::fmt::Display) -> ControlError {
    ControlError::NotNow(format!("a key could not be read: {error}"))
}
