//! Applies the writes of etcd's v2 API to its tree of keys and directories (*nodes*). Every check
//! comes before the first change, so a rejected write changes nothing.
//!
//! A key and a directory may have the same name. A stored directory is *explicit* if a client asked
//! for it, and *automatic* if it was only created as a parent. An *implicit* one is not stored.

use crate::tree::nodes::{Directory, Kind, Lease, NodesMut};
use crate::tree::read;
use crate::tree::read::{directory, first_missing_parent, get, key_node, not_found};
use crate::v2::{Action, Error, ErrorCode, Event, Node, Operation, Ttl, Write};
use crate::{BadKey, Key, Record};

/// Parents are stored only while all directories take less than this. Clients that never remove
/// directories would otherwise fill the memory and exceed the limit of a listing.
const MAX_AUTOMATIC_BYTES: usize = 4 << 20;

/// The outer error is a storage failure. The inner result is the write's event or its rejection.
type Written<E> = Result<Result<Event, Error>, E>;

/// What a write does to the parents of its node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Parents {
    /// The write stores them as automatic directories, as etcd does.
    Stored,
    /// The write stores no parents, and a delete removes the automatic ones that it leaves empty.
    Implicit,
}

/// Applies a write. Unless `needs_previous`, the event may lack the previous node.
pub fn apply<N: NodesMut>(
    nodes: &mut N,
    write: &Write,
    parents: Parents,
    needs_previous: bool,
) -> Written<N::Error> {
    let key = match target(write, nodes.index() + 1) {
        Ok(key) => key,
        Err(why) => {
            return Ok(Err(Error::new(ErrorCode::InvalidField, why.to_string(), nodes.index())));
        }
    };
    match write.operation {
        // A refresh renews the TTL of an existing node, and keeps its value.
        Operation::Set if write.refresh => update(nodes, &key, write, parents),
        Operation::Set | Operation::Create | Operation::CreateInOrder => {
            create(nodes, &key, write, parents, needs_previous)
        }
        Operation::Update | Operation::CompareAndSwap(_) => update(nodes, &key, write, parents),
        Operation::Delete | Operation::CompareAndDelete(_) => delete(nodes, &key, write, parents),
    }
}

/// The path that a write changes. An in-order create appends `index` to its directory's path.
pub fn target(write: &Write, index: u64) -> Result<Key, BadKey> {
    if write.operation != Operation::CreateInOrder {
        return Key::try_from(write.name.as_str());
    }
    let separator = if write.name.is_empty() { "" } else { "/" };
    Key::try_from(format!("{}{separator}{index:020}", write.name).as_str())
}

fn reject<N: NodesMut>(nodes: &N, code: ErrorCode, key: &Key) -> Written<N::Error> {
    Ok(Err(Error::at(code, key.as_str(), nodes.index())))
}

/// Creates a key or directory. Only `Set` may replace a key. A new directory conflicts with any
/// directory of its name, and a new key only with an explicit one.
fn create<N: NodesMut>(
    nodes: &mut N,
    key: &Key,
    write: &Write,
    parents: Parents,
    needs_previous: bool,
) -> Written<N::Error> {
    // Other APIs write flat keys, so the keys `a` and `a/b` may both exist. But a write that asks
    // for a directory (`dir`, or an in-order create) may not turn the key `a` into a new parent.
    if (write.dir || write.operation == Operation::CreateInOrder)
        && let Some(parent) = first_missing_parent(nodes, key)?
        && nodes.record(&parent)?.is_live()
    {
        return reject(nodes, ErrorCode::NotADirectory, &parent);
    }
    let replaces = write.operation == Operation::Set;
    let same_name = nodes.directory(key.as_str())?;
    // A blind write does not depend on the old record, so storage may skip reading it.
    let is_blind = replaces && !needs_previous && !write.dir && same_name.is_none();
    let before = if is_blind { nodes.replaced_record(key)? } else { nodes.record(key)? };
    if !replaces && before.is_live() {
        let mut error = Error::at(ErrorCode::NodeExists, key.as_str(), nodes.index());
        error.found_index = Some(before.modified_index);
        return Ok(Err(error));
    }
    // A key that already shares an explicit directory's name, as after a single-key command, is not
    // new and may be overwritten.
    let is_taken = match write.dir {
        true => directory(nodes, key)?.is_some(),
        false => same_name.is_some_and(|it| it.is_explicit) && !before.is_live(),
    };
    if is_taken {
        let code = if replaces { ErrorCode::NotAFile } else { ErrorCode::NodeExists };
        return reject(nodes, code, key);
    }
    let (previous, index) = (key_node(nodes, key, before)?, nodes.index() + 1);
    // The new node replaces an empty automatic directory of the same name.
    if same_name.is_some_and(|it| !it.is_explicit) && nodes.first_below(key.as_str())?.is_none() {
        nodes.set_directory(key.as_str(), None);
    }
    if write.dir && previous.is_some() {
        remove_key(nodes, key)?;
    }
    let mut node = Node::directory(key.clone(), index, index);
    (node.dir, node.value) = (write.dir, (!write.dir).then(|| write.value.clone()));
    store(nodes, write, parents, Event::new(write.operation.action(), node, previous)).map(Ok)
}

fn update<N: NodesMut>(
    nodes: &mut N,
    key: &Key,
    write: &Write,
    parents: Parents,
) -> Written<N::Error> {
    let previous = match find(nodes, key, write)? {
        Ok(node) => node,
        Err(error) => return Ok(Err(error)),
    };
    // A directory has no value, so only an `Update` without one applies to it, to change its TTL.
    if previous.dir && (write.operation != Operation::Update || !write.value.is_empty()) {
        return reject(nodes, ErrorCode::NotAFile, key);
    }
    let mut node = previous.clone();
    node.modified_index = nodes.index() + 1;
    // `Set` gets here only as a refresh. Like any `Set`, it counts as creating the key again.
    if write.operation == Operation::Set {
        node.created_index = node.modified_index;
    }
    if !node.dir && !write.refresh {
        node.value = Some(write.value.clone());
    }
    let mut event = Event::new(write.operation.action(), node, Some(previous));
    event.refresh = write.refresh;
    store(nodes, write, parents, event).map(Ok)
}

fn delete<N: NodesMut>(
    nodes: &mut N,
    key: &Key,
    write: &Write,
    parents: Parents,
) -> Written<N::Error> {
    let node = match find(nodes, key, write)? {
        Ok(node) => node,
        Err(error) => return Ok(Err(error)),
    };
    // A recursive delete frees the name entirely, so it first removes a key of the same name, with
    // an event and an index of its own. Otherwise a directory needs `dir`, and must be empty.
    if node.dir && write.recursive {
        let record = nodes.record(key)?;
        if let Some(same_name) = key_node(nodes, key, record)? {
            remove(nodes, Action::Delete, same_name)?;
        }
    } else if node.dir && !write.dir {
        return reject(nodes, ErrorCode::NotAFile, key);
    } else if node.dir && nodes.first_below(key.as_str())?.is_some() {
        return reject(nodes, ErrorCode::DirectoryNotEmpty, key);
    }
    let event = remove(nodes, write.operation.action(), node)?;
    if parents == Parents::Implicit {
        remove_empty_parents(nodes, key)?;
    }
    Ok(Ok(event))
}

/// Removes empty automatic directories, innermost first, without emitting events.
fn remove_empty_parents<N: NodesMut>(nodes: &mut N, key: &Key) -> Result<(), N::Error> {
    for parent in Vec::from_iter(read::parents(key)).into_iter().rev() {
        let Some(stored) = nodes.directory(parent)? else { continue };
        if stored.is_explicit || nodes.first_below(parent)?.is_some() {
            break;
        }
        nodes.set_directory(parent, None);
    }
    Ok(())
}

/// Finds the existing node that a write targets, and checks the write's comparison. A name that is
/// both a key and a directory means the key, unless the write says `dir` or `recursive`.
fn find<N: NodesMut>(
    nodes: &mut N,
    key: &Key,
    write: &Write,
) -> Result<Result<Node, Error>, N::Error> {
    let preferred = if write.dir || write.recursive { directory(nodes, key)? } else { None };
    let found = if preferred.is_some() { preferred } else { get(nodes, key)? };
    let Some(node) = found else { return not_found(nodes, key).map(Err) };
    Ok(match (write.operation.compare(), &node.value) {
        (Some(_), None) => Err(Error::at(ErrorCode::NotAFile, key.as_str(), nodes.index())),
        (Some(compare), Some(value)) if !compare.matches(value, node.modified_index) => {
            Err(Error::compare_failed(compare, &record_of(&node), nodes.index()))
        }
        (Some(_) | None, _) => Ok(node),
    })
}

/// Stores the node of an event with its parents and the write's TTL, and emits the event.
fn store<N: NodesMut>(
    nodes: &mut N,
    write: &Write,
    parents: Parents,
    mut event: Event,
) -> Result<Event, N::Error> {
    event.node.ttl = write.ttl_seconds.map(Ttl::from_seconds);
    let node = &event.node;
    let (key, index) = (&node.key, node.created_index);
    for parent in read::parents(key).filter(|_| parents == Parents::Stored) {
        if nodes.directory_bytes() < MAX_AUTOMATIC_BYTES && nodes.directory(parent)?.is_none() {
            nodes.set_directory(parent, Some(Directory { index, is_explicit: false }));
        }
    }
    let kind = if node.dir { Kind::Directory } else { Kind::Key };
    match kind {
        Kind::Key => nodes.set_record(key, record_of(node)),
        // Do not make the directory explicit: a plain write (one that a single-key command can
        // express) may have been meant for a key, whose name must stay available.
        Kind::Directory if write.is_plain() => {}
        Kind::Directory => {
            nodes.set_directory(key.as_str(), Some(Directory { index, is_explicit: true }));
        }
    }
    let lease = node.ttl.map(|ttl| Lease {
        index: node.modified_index,
        remaining_ms: ttl.remaining_ms,
        node_bytes: node.size_bytes() as u64,
    });
    nodes.set_lease(kind, key, lease);
    nodes.emit(event.clone());
    Ok(event)
}

/// Removes a key, or a directory with everything below it, as one change.
pub fn remove<N: NodesMut>(nodes: &mut N, action: Action, node: Node) -> Result<Event, N::Error> {
    let name = node.key.as_str();
    if node.dir {
        if nodes.first_below(name)?.is_some() {
            nodes.clear_below(name);
        }
        nodes.set_directory(name, None);
        nodes.set_lease(Kind::Directory, &node.key, None);
    } else {
        remove_key(nodes, &node.key)?;
    }
    let mut removed = node.clone().with_ttl(None);
    (removed.value, removed.modified_index) = (None, nodes.index() + 1);
    let event = Event::new(action, removed, Some(node));
    nodes.emit(event.clone());
    Ok(event)
}

fn remove_key<N: NodesMut>(nodes: &mut N, key: &Key) -> Result<(), N::Error> {
    nodes.set_record(key, Record::default());
    nodes.set_lease(Kind::Key, key, None);
    nodes.retire_requests(key)
}

pub fn record_of(node: &Node) -> Record {
    let (created_index, modified_index) = (node.created_index, node.modified_index);
    Record { value: node.value.clone(), created_index, modified_index }
}
