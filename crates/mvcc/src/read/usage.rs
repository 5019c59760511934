//! Adds up the space that each child of a prefix takes, like `du` for keys that are paths. It
//! serves gryadka's `History/Usage` method, and reads only the in-memory index.
//!
//! A key's current version counts as live bytes, and its other readable versions as history bytes.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_proto::usage::{Usage, UsageResponse};

use crate::index::{CHUNK_KEYS, Key};
use crate::key_range::Span;
use crate::read::reader::Reader;
use crate::rows::{Position, Version};

/// These two limits bound the size of a response. Children whose names are cut count as one.
const MAX_CHILDREN: usize = if cfg!(test) { 4 } else { 1000 };
const MAX_NAME_BYTES: usize = 256;

impl Reader {
    /// Sums the keys that start with `prefix` by child. `key` and `end` are the range of those keys.
    pub fn usage(&self, prefix: &[u8], key: &[u8], end: &[u8]) -> UsageResponse {
        let (start, now) = (Position::after(self.compacted()), Position::after(self.revision()));
        let (index, mut tally) = (self.query().index, Tally::default());
        let mut scan = index.scan(Span::new(key, end), start);
        while !scan.is_done() {
            // The index is locked for one chunk at a time. One key may have any number of versions,
            // so they count toward the chunk too, and an `unfinished` key continues below.
            let (mut budget, mut unfinished) = (CHUNK_KEYS, None);
            scan.visit_while(|key, versions| {
                let live = versions.live_before(now).map(|it| it.position);
                let mut add = |version| tally.add(&key[prefix.len()..], usage(key, version, live));
                versions.live_before(start).into_iter().for_each(&mut add);
                for version in versions.since(start).take_while(|it| it.position < now) {
                    if budget == 0 {
                        unfinished = Some((Key::from(key), version.position, live));
                        break;
                    }
                    add(version);
                    budget -= 1;
                }
                budget > 0
            });
            if let Some((key, from, live)) = unfinished {
                let rest = index.versions_since(key.clone(), from);
                for version in rest.take_while(|it| it.position < now) {
                    tally.add(&key[prefix.len()..], usage(&key, version, live));
                }
            }
        }
        tally.finish(self.revision())
    }
}

/// The space of one version. `live` is the position of the key's current value, if it has one.
fn usage(key: &[u8], version: Version, live: Option<Position>) -> Usage {
    match version.size_bytes(key) {
        live_bytes if live == Some(version.position) => {
            Usage { keys: 1, live_bytes, ..Usage::default() }
        }
        history_bytes => Usage { history_bytes, ..Usage::default() },
    }
}

/// The child that the rest of a key belongs to: up to the next slash, or else all of it. A slash at
/// the start does not count, because `/` would be the only child in most clusters.
fn child_of(rest: &[u8]) -> &[u8] {
    let rest = &rest[..rest.len().min(MAX_NAME_BYTES)];
    let slash = rest.iter().skip(1).position(|byte| *byte == b'/');
    slash.map_or(rest, |at| &rest[..at + 2])
}

/// Keeps the largest children. Keys come in order, so those of one child are consecutive.
#[derive(Default)]
pub struct Tally {
    name: Vec<u8>,
    current: Usage,
    /// Ordered by falling size, and then by the child's position in the keyspace.
    largest: BTreeMap<(Reverse<u64>, u64), Usage>,
    count: u64,
    total: Usage,
}

impl Tally {
    /// Adds the space of a key, of which `rest` is the part after the prefix.
    pub fn add(&mut self, rest: &[u8], usage: Usage) {
        let name = child_of(rest);
        if name != self.name {
            self.end_child();
            name.clone_into(&mut self.name);
        }
        self.current.add(&usage);
    }

    fn end_child(&mut self) {
        let child = std::mem::take(&mut self.current);
        if child.bytes() == 0 {
            return;
        }
        self.total.add(&child);
        self.count += 1;
        let rank = (Reverse(child.bytes()), self.count);
        if self.largest.len() == MAX_CHILDREN {
            match self.largest.last_entry().filter(|last| rank < *last.key()) {
                Some(smallest) => smallest.remove(),
                None => return,
            };
        }
        self.largest.insert(rank, Usage { name: Bytes::copy_from_slice(&self.name), ..child });
    }

    /// The largest children and the total, as of `revision`.
    pub fn finish(mut self, revision: i64) -> UsageResponse {
        self.end_child();
        let omitted = self.count - self.largest.len() as u64;
        let children = self.largest.into_values().collect();
        UsageResponse { revision, children, omitted, total: self.total, has_v2_keys: None }
    }
}
