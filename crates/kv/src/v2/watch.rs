//! A request to be notified of changes.

use super::{Cursor, Event};

/// Where a watch starts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Since {
    /// The watch starts with the next change.
    Now,
    /// The watch starts with the first change at or above this index, which is at least 1.
    Index(u64),
    /// The watch starts with the first change after this cursor.
    Cursor(Cursor),
}

/// A validated watch.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Watch {
    /// The key or directory; empty for the root.
    pub name: String,
    /// Whether it covers the nodes below.
    pub recursive: bool,
    /// Whether the watch includes hidden descendants, whose names start with `_`.
    pub hidden: bool,
    /// Whether it continues after the first event.
    pub stream: bool,
    /// The point in the history from which the watch reports changes.
    pub since: Since,
    /// The ID of the client's connection; 0 if unknown or shared. Under CASPaxos, where indices are
    /// per key, an event's index identifies the client's state only on the same connection.
    pub connection: u64,
}

impl Watch {
    /// A watch for one event that skips hidden nodes.
    pub fn new(name: impl Into<String>, recursive: bool, since: Since) -> Self {
        Watch { name: name.into(), recursive, hidden: false, stream: false, since, connection: 0 }
    }

    /// Whether it covers the node `name`.
    pub fn covers(&self, name: &str) -> bool {
        let is_visible = |path: &str| !path.split('/').any(|part| part.starts_with('_'));
        let below = relative(&self.name, name).filter(|_| self.recursive);
        name == self.name || below.is_some_and(|path| self.hidden || is_visible(path))
    }

    /// Whether the event changes a watched node, or removes a directory that contains the watched
    /// name. [`Watch::since`] is not considered.
    pub fn matches(&self, event: &Event) -> bool {
        let name = event.node.key.as_str();
        let removes_parent = || event.removes_directory() && relative(name, &self.name).is_some();
        !event.refresh && (self.covers(name) || removes_parent())
    }
}

/// The path of `name` inside `directory`, if it is inside.
fn relative<'a>(directory: &str, name: &'a str) -> Option<&'a str> {
    if directory.is_empty() { Some(name) } else { name.strip_prefix(directory)?.strip_prefix('/') }
}
