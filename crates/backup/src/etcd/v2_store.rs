//! Reads etcd's v2 store from a `.snap` file, and applies the Raft entries that follow it. It keeps
//! no values, only the members and the paths that may hold v2 data.
//!
//! Its tree has the members under `/0`, clients' keys under `/1`, and v2 users under `/2`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;
use prost::Message;
use serde::Deserialize;

use crate::etcd::entry::V2Request;
use crate::etcd::members::{Members, parse_id, parse_member};
use crate::etcd::source::{corrupt, decode};

/// A `.snap` file: an encoded `RaftSnapshot` and its CRC32C.
#[derive(Message)]
pub struct SnapFile {
    #[prost(uint32, tag = "1")]
    pub checksum: u32,
    #[prost(bytes = "bytes", tag = "2")]
    pub snapshot: Bytes,
}

#[derive(Message)]
pub struct RaftSnapshot {
    #[prost(bytes = "bytes", tag = "1")]
    pub json: Bytes,
    #[prost(message, optional, tag = "2")]
    pub position: Option<Position>,
}

/// The last Raft entry in a snapshot, and the encoded `raftpb.ConfState` as of that entry.
#[derive(Message)]
pub struct Position {
    #[prost(bytes = "vec", tag = "1")]
    pub members: Vec<u8>,
    #[prost(uint64, tag = "2")]
    pub index: u64,
    #[prost(uint64, tag = "3")]
    pub term: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Tree {
    root: Node,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Node {
    path: String,
    value: String,
    /// `None` if the node is a key, not a directory.
    children: Option<BTreeMap<String, Node>>,
}

impl Node {
    fn child(&self, name: &str) -> Option<&Node> {
        self.children.as_ref()?.get(name)
    }

    fn add_keys(&self, keys: &mut BTreeSet<Vec<u8>>) {
        match &self.children {
            Some(children) => children.values().for_each(|child| child.add_keys(keys)),
            None => drop(keys.insert(self.path.clone().into())),
        }
    }
}

#[derive(Default)]
pub struct V2Store {
    /// The index of the last Raft entry that the `.snap` file reflects.
    pub index: u64,
    /// The members as of that entry.
    pub members: Members,
    /// The paths that may hold a key or a user. They include failed writes and expired keys.
    pub keys: BTreeSet<Vec<u8>>,
}

impl V2Store {
    pub fn parse(file: Bytes) -> io::Result<V2Store> {
        let SnapFile { checksum, snapshot } = decode(file, "snapshot")?;
        if checksum != crc32c::crc32c(&snapshot) {
            return Err(corrupt("wrong checksum"));
        }
        let RaftSnapshot { json, position } = decode(snapshot, "snapshot")?;
        let Tree { root } = serde_json::from_slice(&json).map_err(corrupt)?;
        let mut store = V2Store { index: position.unwrap_or_default().index, ..V2Store::default() };
        let listed = |name| root.child("0").and_then(|it| it.child(name)?.children.as_ref());
        for (id, member) in listed("members").into_iter().flatten() {
            let json = member.child("raftAttributes").map_or("", |it| &it.value);
            store.members.current.insert(parse_id(id.as_bytes())?, parse_member(json.as_bytes())?);
        }
        for (id, _) in listed("removed_members").into_iter().flatten() {
            store.members.removed.insert(parse_id(id.as_bytes())?);
        }
        for top in ["1", "2"].into_iter().filter_map(|name| root.child(name)) {
            top.add_keys(&mut store.keys);
        }
        Ok(store)
    }

    /// Applies a request to `keys`. When in doubt, it assumes that a key exists.
    pub fn apply(&mut self, request: V2Request, is_committed: bool) {
        let V2Request { method, path, is_directory, is_recursive, .. } = &request;
        // A conditional or uncommitted request may have no effect, so it must not remove a key.
        let is_certain =
            is_committed && request.previous_value.is_empty() && request.previous_index == 0;
        let inside = [path.strip_suffix(b"/").unwrap_or(path), b"/"].concat();
        match method.as_str() {
            _ if !inside.starts_with(b"/1/") && !inside.starts_with(b"/2/") => {}
            "PUT" if !is_directory => drop(self.keys.insert(path.clone())),
            // A POST creates a key with a generated name, for which the directory's path stands in.
            "POST" if !is_directory => drop(self.keys.insert(inside)),
            "DELETE" if is_certain => {
                self.keys.remove(path);
                while *is_recursive
                    && let Some(key) = self.keys.range(inside.clone()..).next().cloned()
                    && key.starts_with(&inside)
                {
                    self.keys.remove(&key);
                }
            }
            _ => {}
        }
    }
}
