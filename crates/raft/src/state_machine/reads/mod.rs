//! Reads of etcd's v2 tree on this replica. Each reports an index at which its result was exactly
//! the state, so a watch from the next index neither misses nor repeats a change.
//!
//! A *node* is a key or a directory. The state consists of sorted *rows*. A key's row (its
//! *record*) is stored under its name, and the rows of directories and *leases* (TTLs) have a tag
//! byte before theirs. A directory need not be stored: a key below it implies it.

mod page;

use std::sync::Arc;

use kv::tree::{Directory, Kind, Nodes};
use kv::v2::{Failure, Indexed, Listing, Node, Ttl};
use kv::{Key, Record, RequestError};
use serde::de::DeserializeOwned;
use storage::{DiskView, Pairs, Space, StoreError};

use super::rows::{
    AFTER_RECORDS, DIRECTORY, decode_row, end_of, lease_tag, named_rows, record_key, tagged,
};
use super::state::{State, Summary, listing_too_large, records, to_record, unreadable};

/// An export passes nodes to its caller in chunks of about this size.
const PART_BYTES: usize = 128 << 10;

impl State {
    /// The number of rows of all kinds.
    pub fn row_count(&self) -> usize {
        self.disk().key_count(Space::State(self.summary().state_number))
    }

    /// Reads the key with this name, or else the directory with this name.
    pub fn get_node(&self, key: &Key) -> Result<Indexed<Node>, Failure> {
        let (record, ttl, applied) = self.record(key)?;
        if record.is_live() {
            let index = applied.changes.max(record.modified_index);
            let node = Node::from_record(key.clone(), record).with_ttl(ttl);
            return Ok(Indexed::new(node, index, applied.position()));
        }
        let mut reader = Reader::new(self)?;
        match kv::tree::get(&mut reader, key).map_err(unreadable)? {
            Some(node) => Ok(reader.indexed(node.modified_index, node)),
            None => Err(reader.not_found(key)),
        }
    }

    /// Lists a directory; the empty name is the root. Unless `recursive`, it omits the contents
    /// of stored subdirectories.
    pub fn list_nodes(&self, name: &str, recursive: bool) -> Result<Indexed<Listing>, Failure> {
        let mut reader = Reader::new(self)?;
        let prefix = if name.is_empty() { String::new() } else { format!("{name}/") };
        let nodes = reader.list(&prefix, recursive)?;
        let mut directory = None;
        if let Ok(key) = Key::try_from(name) {
            if reader.directory(name).map_err(unreadable)?.is_some() {
                directory = kv::tree::directory(&mut reader, &key).map_err(unreadable)?;
            } else if nodes.is_empty() {
                return Err(reader.not_found(&key));
            }
        }
        let newest = nodes.iter().map(|node| node.modified_index).max().unwrap_or(0);
        Ok(reader.indexed(newest, Listing::new(directory, nodes)))
    }

    /// Whether the name of any v2 key or directory begins with `prefix`. A directory's name ends
    /// with a slash.
    pub fn has_nodes(&self, prefix: &str) -> Result<bool, RequestError> {
        let (view, summary) = self.isolated_view()?;
        let (view, state) = (&view, summary.state_number);
        for row in named_rows::<Directory>(view, state, DIRECTORY, prefix.trim_end_matches('/')) {
            if format!("{}/", row.map_err(unreadable)?.0.as_str()).starts_with(prefix) {
                return Ok(true);
            }
        }
        Ok(records(view, state, prefix).next().transpose().map_err(unreadable)?.is_some())
    }

    /// Passes all v2 nodes to `take` in chunks, until it returns false. Directories come first,
    /// parents before their children, and those that their contents imply are omitted. Returns the
    /// applied index and the v3 keyspace of the same moment.
    pub fn export_with_v3(
        &self,
        take: &mut dyn FnMut(Vec<Node>) -> bool,
    ) -> Result<(u64, mvcc::Reader), RequestError> {
        let (view, summary, v3) = self.full_view()?;
        let reader = Reader::at(self, view, summary);
        let (view, state) = (&reader.view, reader.summary.state_number);
        let applied = reader.summary.applied.index().unwrap_or(0);
        let is_implied = |(key, directory): &(Key, Directory)| {
            let name = key.as_str();
            // Omit a directory named like a key, or restoring it would block that key.
            let is_key =
                || reader.first_row(name.as_bytes()).is_some_and(|row| row == name.as_bytes());
            !directory.is_explicit && (reader.first_row_below(name).is_some() || is_key())
        };
        let directories = named_rows(view, state, DIRECTORY, "")
            .filter(|row| !row.as_ref().is_ok_and(is_implied))
            .map(|row| reader.directory_node(row?));
        let keys = records(view, state, "").map(|row| reader.key_node(row?));
        let (mut part, mut bytes) = (Vec::new(), 0);
        for node in directories.chain(keys) {
            let mut node = node.map_err(unreadable)?;
            // Keeps at least 1 ms, so that an expired node is not restored as a permanent one.
            node.ttl = node.ttl.map(|ttl| Ttl::from_millis(ttl.remaining_ms.max(1)));
            bytes += node.size_bytes();
            part.push(node);
            if bytes >= PART_BYTES {
                bytes = 0;
                if !take(std::mem::take(&mut part)) {
                    return Ok((applied, v3));
                }
            }
        }
        take(part);
        Ok((applied, v3))
    }
}

/// Reads v2 nodes from a point-in-time view.
struct Reader<'a> {
    state: &'a State,
    view: Arc<DiskView>,
    summary: Summary,
    /// Whether any key has a TTL. If not, reads need not look for one.
    has_key_leases: bool,
}

impl<'a> Reader<'a> {
    fn new(state: &'a State) -> Result<Self, RequestError> {
        let (view, summary) = state.isolated_view()?;
        Ok(Reader::at(state, view, summary))
    }

    fn at(state: &'a State, view: Arc<DiskView>, summary: Summary) -> Self {
        let mut reader = Reader { state, view, summary, has_key_leases: false };
        reader.has_key_leases = reader.first_row(&[lease_tag(Kind::Key)]).is_some();
        reader
    }

    fn space(&self) -> Space {
        Space::State(self.summary.state_number)
    }

    /// Attaches the index to a result. The view may have records that are newer than the summary,
    /// so `newest`, the highest modified index in the result, counts too.
    fn indexed<T>(&self, newest: u64, value: T) -> Indexed<T> {
        Indexed::new(value, self.index().max(newest), self.summary.applied.position())
    }

    fn not_found(&mut self, key: &Key) -> Failure {
        match kv::tree::not_found(self, key) {
            Ok(mut error) => {
                error.position = self.summary.applied.position();
                error.into()
            }
            Err(error) => unreadable(error).into(),
        }
    }

    /// Lists the stored directories under `prefix`, and then the keys. Unless `recursive`, the keys
    /// are read from the gaps between the subdirectories, whose prefixes are in `skipped`.
    fn list(&self, prefix: &str, recursive: bool) -> Result<Vec<Node>, RequestError> {
        let (mut nodes, mut bytes) = (Vec::new(), [0; 2]);
        let max_bytes = self.state.disk().shared_account().largest_listing_bytes();
        let mut push = |node: Result<Node, StoreError>| {
            let node = node.map_err(unreadable)?;
            // Count directories and keys separately, so that each may take up to `max_bytes`.
            bytes[usize::from(node.dir)] += node.size_bytes();
            nodes.push(node);
            match bytes.iter().any(|bytes| *bytes > max_bytes) {
                true => Err(listing_too_large(max_bytes)),
                false => Ok(()),
            }
        };
        let end = if prefix.is_empty() { AFTER_RECORDS.into() } else { end_of(prefix.as_bytes()) };
        let mut skipped = vec![end];
        for row in named_rows(&self.view, self.summary.state_number, DIRECTORY, prefix) {
            let (key, directory) = row.map_err(unreadable)?;
            if !recursive {
                let below = &key.as_str()[prefix.len()..];
                match below.split_once('/') {
                    None => skipped.push(format!("{key}/").into()),
                    // Omit a deeper directory if the child of `prefix` that contains it is stored.
                    Some((child, _)) => {
                        let child = self.directory(&format!("{prefix}{child}"));
                        if child.map_err(unreadable)?.is_some() {
                            continue;
                        }
                    }
                }
            }
            push(self.directory_node((key, directory)))?;
        }
        skipped.sort();
        let mut next = prefix.as_bytes().to_vec();
        for to in skipped {
            let from = std::mem::replace(&mut next, end_of(&to));
            for row in Pairs::new(&self.view, self.space(), from, Some(to)) {
                push(row.and_then(|(key, value)| self.key_node(to_record(&key, &value)?)))?;
            }
        }
        Ok(nodes)
    }

    fn key_node(&self, (key, record): (Key, Record)) -> Result<Node, StoreError> {
        let ttl = self.ttl(Kind::Key, &key)?;
        Ok(Node::from_record(key, record).with_ttl(ttl))
    }

    fn directory_node(&self, (key, directory): (Key, Directory)) -> Result<Node, StoreError> {
        let ttl = self.ttl(Kind::Directory, &key)?;
        Ok(Node::directory(key, directory.index, directory.index).with_ttl(ttl))
    }

    fn row<T: DeserializeOwned>(&self, row: &[u8]) -> Result<Option<T>, StoreError> {
        self.view.get(self.space(), row)?.map(|value| decode_row(row, &value)).transpose()
    }

    fn first_row(&self, prefix: &[u8]) -> Option<Vec<u8>> {
        self.view.keys(self.space(), prefix, &end_of(prefix), 1).pop()
    }

    /// The row of the first key below a name, or else of the first directory.
    fn first_row_below(&self, name: &str) -> Option<Vec<u8>> {
        let prefix = format!("{name}/");
        self.first_row(prefix.as_bytes()).or_else(|| self.first_row(&tagged(DIRECTORY, &prefix)))
    }
}

impl Nodes for Reader<'_> {
    type Error = StoreError;

    fn index(&self) -> u64 {
        self.summary.applied.changes
    }

    fn record(&mut self, key: &Key) -> Result<Record, StoreError> {
        Ok(self.row(key.as_str().as_bytes())?.unwrap_or_default())
    }

    fn directory(&self, name: &str) -> Result<Option<Directory>, StoreError> {
        self.row(&tagged(DIRECTORY, name))
    }

    fn first_below(&mut self, name: &str) -> Result<Option<u64>, StoreError> {
        let Some(row) = self.first_row_below(name) else { return Ok(None) };
        Ok(match record_key(&row) {
            Some(key) => Some(self.record(&key)?.created_index),
            None => self.row(&row)?.map(|directory: Directory| directory.index),
        })
    }

    fn ttl(&self, kind: Kind, key: &Key) -> Result<Option<Ttl>, StoreError> {
        if kind == Kind::Key && !self.has_key_leases {
            return Ok(None);
        }
        let lease = self.row(&tagged(lease_tag(kind), key.as_str()))?;
        Ok(lease.map(|lease| self.state.time_left(kind, key, lease)))
    }
}
