//! Resolving names to nodes.

use crate::tree::nodes::{Kind, Nodes};
use crate::v2::{Error, ErrorCode, Node};
use crate::{Key, Record};

/// Parents nested deeper than this are not stored, which bounds what one write stores.
const MAX_STORED_DEPTH: usize = 16;

/// The key with this name or, if there is none, the directory with this name.
pub fn get<N: Nodes>(nodes: &mut N, key: &Key) -> Result<Option<Node>, N::Error> {
    let record = nodes.record(key)?;
    if record.is_live() { key_node(nodes, key, record) } else { directory(nodes, key) }
}

/// The stored or implicit directory of this name.
pub fn directory<N: Nodes>(nodes: &mut N, key: &Key) -> Result<Option<Node>, N::Error> {
    let Some(index) = directory_index(nodes, key.as_str())? else { return Ok(None) };
    let ttl = nodes.ttl(Kind::Directory, key)?;
    Ok(Some(Node::directory(key.clone(), index, index).with_ttl(ttl)))
}

/// The error for a missing node. As in etcd, its cause is the first missing part of the path.
pub fn not_found<N: Nodes>(nodes: &mut N, key: &Key) -> Result<Error, N::Error> {
    let missing = match first_missing_parent(nodes, key)? {
        Some(parent) if !nodes.record(&parent)?.is_live() => parent,
        Some(_) | None => key.clone(),
    };
    Ok(Error::at(ErrorCode::KeyNotFound, missing.as_str(), nodes.index()))
}

/// A live record as a node with its TTL.
pub fn key_node<N: Nodes>(nodes: &N, key: &Key, record: Record) -> Result<Option<Node>, N::Error> {
    if !record.is_live() {
        return Ok(None);
    }
    Ok(Some(Node::from_record(key.clone(), record).with_ttl(nodes.ttl(Kind::Key, key)?)))
}

/// The outermost parent path at which no directory exists.
pub fn first_missing_parent<N: Nodes>(nodes: &mut N, key: &Key) -> Result<Option<Key>, N::Error> {
    for parent in parents(key) {
        if directory_index(nodes, parent)?.is_none() {
            return Ok(Key::try_from(parent).ok());
        }
    }
    Ok(None)
}

/// The parents that may be stored, outermost first. They stop before a segment that no v2 path
/// can name, such as the empty segment in the raw key `a//b`.
pub fn parents(key: &Key) -> impl Iterator<Item = &str> {
    let name = key.as_str();
    let is_nameable = |parent: &&str| !matches!(parent.rsplit('/').next(), Some("" | "." | ".."));
    let parents = name.match_indices('/').map(|(end, _)| &name[..end]);
    parents.take_while(is_nameable).take(MAX_STORED_DEPTH)
}

fn directory_index<N: Nodes>(nodes: &mut N, name: &str) -> Result<Option<u64>, N::Error> {
    match nodes.directory(name)? {
        Some(directory) => Ok(Some(directory.index)),
        None => nodes.first_below(name),
    }
}
