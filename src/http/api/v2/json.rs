//! Events and listings in the JSON of etcd's v2 API.
//!
//! As in etcd, a *node* here is a key or a directory. Listings arrive as flat lists of nodes, and
//! `Directory` nests them for output.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use kv::v2::{Cursor, Event, Listing, MAX_TTL_SECONDS, Node, Page, Ttl};
use serde::{Serialize, Serializer};
use serde_json::ser::Formatter;

/// How deep a recursive listing goes. Deeper directories appear empty.
pub const MAX_LISTING_DEPTH: usize = 64;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EventJson<'a, A> {
    action: A,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<NodeJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    prev_node: Option<NodeJson<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    cursor: Option<&'a Cursor>,
}

impl<'a, A> EventJson<'a, A> {
    fn new(action: A, node: Option<NodeJson<'a>>) -> Self {
        EventJson { action, node, prev_node: None, cursor: None }
    }
}

#[derive(Serialize, Default)]
#[serde(rename_all = "camelCase")]
struct NodeJson<'a> {
    #[serde(skip_serializing_if = "str::is_empty", serialize_with = "as_path")]
    key: &'a str,
    /// [`TextFormatter`] writes it as a string.
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<&'a Bytes>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    dir: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    expiration: Option<String>,
    #[serde(skip_serializing_if = "is_zero")]
    ttl: u64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<NodeJson<'a>>,
    #[serde(skip_serializing_if = "is_zero")]
    modified_index: u64,
    #[serde(skip_serializing_if = "is_zero")]
    created_index: u64,
}

fn is_zero(number: &u64) -> bool {
    *number == 0
}

/// Replaces invalid UTF-8 with U+FFFD, as etcd does. Strict validation is faster, so it goes first.
fn as_text(value: &[u8]) -> Cow<'_, str> {
    str::from_utf8(value).map_or_else(|_| String::from_utf8_lossy(value), Cow::Borrowed)
}

/// Writes bytes as a string. It escapes many bytes at a time, while serde_json tests each alone.
#[derive(Default)]
struct TextFormatter(Vec<u8>);

impl Formatter for TextFormatter {
    fn write_byte_array<W: ?Sized + Write>(&mut self, out: &mut W, value: &[u8]) -> io::Result<()> {
        /// The chunk size. `json_escape_simd` reserves six times the size of each chunk. It also
        /// puts each chunk in quotes, which are stripped below.
        const PIECE_BYTES: usize = 4 << 10;
        let text = as_text(value);
        let mut rest = &*text;
        out.write_all(b"\"")?;
        while !rest.is_empty() {
            let piece;
            (piece, rest) = rest.split_at(rest.floor_char_boundary(PIECE_BYTES));
            self.0.clear();
            json_escape_simd::escape_into(piece, &mut self.0);
            out.write_all(&self.0[1..self.0.len() - 1])?;
        }
        out.write_all(b"\"")
    }
}

fn as_path<S: Serializer>(name: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(&format_args!("/{name}"))
}

impl<'a> NodeJson<'a> {
    /// Converts a key or directory. `time` is when its remaining TTL was measured (default: now).
    fn new(node: &'a Node, time: Option<SystemTime>) -> Self {
        let expiration = node.ttl.map(|ttl| {
            let longest = Duration::from_secs(MAX_TTL_SECONDS.into());
            let remaining = Duration::from_millis(ttl.remaining_ms).min(longest);
            timestamp(time.unwrap_or_else(SystemTime::now) + remaining)
        });
        NodeJson {
            key: node.key.as_str(),
            value: node.value.as_ref(),
            dir: node.dir,
            expiration,
            ttl: node.ttl.map_or(0, Ttl::seconds),
            nodes: Vec::new(),
            modified_index: node.modified_index,
            created_index: node.created_index,
        }
    }

    /// Estimates the size of the node's JSON, assuming that little needs escaping.
    fn expected_bytes(&self) -> usize {
        let below: usize = self.nodes.iter().map(Self::expected_bytes).sum();
        96 + self.key.len() + self.value.map_or(0, Bytes::len) + below
    }
}

/// A time in RFC 3339.
pub fn timestamp(time: SystemTime) -> String {
    humantime::format_rfc3339_nanos(time.max(SystemTime::UNIX_EPOCH)).to_string()
}

/// Renders one line of JSON.
pub fn line(body: &impl Serialize) -> String {
    sized_line(body, 128)
}

fn sized_line(body: &impl Serialize, expected_bytes: usize) -> String {
    let mut text = Vec::with_capacity(expected_bytes);
    let mut serializer =
        serde_json::Serializer::with_formatter(&mut text, TextFormatter::default());
    body.serialize(&mut serializer).expect("plain data is JSON");
    text.push(b'\n');
    String::from_utf8(text).expect("JSON is UTF-8")
}

/// Renders an event that happened at `time`; the default is now.
pub fn event(event: &Event, cursor: Option<&Cursor>, time: Option<SystemTime>) -> String {
    let node = Some(NodeJson::new(&event.node, time));
    let prev_node = event.prev_node.as_ref().map(|node| NodeJson::new(node, time));
    line(&EventJson { action: event.action, node, prev_node, cursor })
}

/// Renders an event without its nodes.
pub fn action(event: &Event) -> String {
    line(&EventJson::new(event.action, None))
}

/// Renders the result of reading a key.
pub fn key(node: &Node) -> String {
    line(&EventJson::new("get", Some(NodeJson::new(node, None))))
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PageJson<'a> {
    action: &'static str,
    node: NodeJson<'a>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    omits_hidden: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<&'a str>,
}

/// Renders one page of a directory, without nesting.
pub fn page(name: &str, page: &Page, with_values: bool) -> String {
    let mut node = match &page.directory {
        Some(directory) => NodeJson::new(directory, None),
        None => NodeJson { key: name, dir: true, ..NodeJson::default() },
    };
    node.nodes = page.nodes.iter().map(|node| NodeJson::new(node, None)).collect();
    if !with_values {
        node.nodes.iter_mut().for_each(|node| node.value = None);
    }
    line(&PageJson {
        action: "get",
        node,
        omits_hidden: page.omits_hidden,
        next: page.next.as_deref(),
    })
}

/// Which part of a directory is shown.
#[derive(Clone, Copy)]
pub struct Depth {
    /// The maximum number of levels.
    pub depth: usize,
    /// Whether names that start with an underscore are included.
    pub hidden: bool,
    /// The maximum number of keys, counted in key order.
    pub limit: usize,
}

/// A node and its path within the directory that is being rendered.
type Entry<'a> = (&'a str, &'a Node);

/// Renders the result of reading a directory.
pub fn listing(name: &str, listing: &Listing, shown: Depth) -> String {
    let prefix_bytes = if name.is_empty() { 0 } else { name.len() + 1 };
    let entries = listing.nodes.iter().map(|node| (&node.key.as_str()[prefix_bytes..], node));
    let mut entries: Vec<Entry> = entries.collect();
    entries.sort_by_key(|(path, _)| *path);
    let mut keys = 0;
    // Cut after `limit` visible keys. A directory that has only hidden keys is still shown.
    let end = entries.iter().position(|(path, node)| {
        let is_visible = shown.hidden || !path.split('/').any(|name| name.starts_with('_'));
        let is_beyond = is_visible && keys == shown.limit;
        keys += usize::from(is_visible && !node.dir);
        is_beyond
    });
    entries.truncate(end.unwrap_or(usize::MAX));
    let node = Directory { stored: listing.directory.as_ref(), entries }.render(name, shown);
    let expected_bytes = node.expected_bytes();
    sized_line(&EventJson::new("get", Some(node)), expected_bytes)
}

#[derive(Default)]
struct Directory<'a> {
    /// The directory's own entry. `None` for an implicit one, which exists only through its keys.
    stored: Option<&'a Node>,
    entries: Vec<Entry<'a>>,
}

impl<'a> Directory<'a> {
    fn render(&self, key: &'a str, shown: Depth) -> NodeJson<'a> {
        let nodes = self.children(shown);
        if let Some(stored) = self.stored {
            return NodeJson { nodes, ..NodeJson::new(stored, None) };
        }
        // An implicit directory takes the creation index of its oldest key.
        let index = self.entries.iter().map(|(_, node)| node.created_index).min().unwrap_or(0);
        let (created_index, modified_index) = (index, index);
        NodeJson { key, dir: true, nodes, created_index, modified_index, ..NodeJson::default() }
    }

    fn children(&self, shown: Depth) -> Vec<NodeJson<'a>> {
        let Some(depth) = shown.depth.checked_sub(1) else { return Vec::new() };
        let mut nodes = Vec::new();
        let mut directories: BTreeMap<&str, Directory> = BTreeMap::new();
        let is_shown = |(path, _): &&Entry| shown.hidden || !path.starts_with('_');
        for &(path, node) in self.entries.iter().filter(is_shown) {
            let key = node.key.as_str();
            match path.split_once('/') {
                None if node.dir => directories.entry(key).or_default().stored = Some(node),
                None => nodes.push(NodeJson::new(node, None)),
                Some((_, rest)) => {
                    let child = &key[..key.len() - rest.len() - 1];
                    directories.entry(child).or_default().entries.push((rest, node));
                }
            }
        }
        let below = Depth { depth, ..shown };
        nodes.extend(directories.iter().map(|(key, directory)| directory.render(key, below)));
        nodes.sort_by_key(|node| node.key);
        nodes
    }
}

#[cfg(test)]
mod tests {
    use kv::{Key, Record};

    use super::*;

    #[test]
    fn a_value_is_escaped_like_any_other_string() {
        let all = Vec::from_iter((0..=u8::MAX).chain("é\u{2028}😀".repeat(1000).bytes()));
        for start in 0..300 {
            for value in [&all[start..], &all[..start]] {
                let expected = serde_json::to_string(&String::from_utf8_lossy(value)).unwrap();
                assert_eq!(line(&Bytes::copy_from_slice(value)), expected + "\n");
            }
        }
    }

    #[test]
    fn a_listing_groups_by_directory_and_hides_underscores() {
        let records = [("a", 3), ("b!", 9), ("b/c", 5), ("b/d/e", 4), ("_h", 1), ("b/_h", 2)];
        let nodes = records.map(|(path, index)| {
            let record =
                Record { value: Some("v".into()), created_index: index, modified_index: index };
            (path, Node::from_record(Key::try_from(&*format!("x/{path}")).unwrap(), record))
        });
        let entries = nodes.iter().map(|(path, node)| (*path, node)).collect();
        let directory = Directory { stored: None, entries };
        let children =
            |depth, hidden| directory.children(Depth { depth, hidden, limit: usize::MAX });
        let keys = |nodes: &[NodeJson]| nodes.iter().map(|n| n.key.to_owned()).collect::<Vec<_>>();
        let flat = children(1, false);
        assert_eq!(keys(&flat), ["x/a", "x/b", "x/b!"]);
        assert!(flat[1].dir && flat[1].nodes.is_empty() && flat[1].created_index == 2);
        let deep = children(MAX_LISTING_DEPTH, false);
        assert_eq!(keys(&deep[1].nodes), ["x/b/c", "x/b/d"]);
        assert_eq!(keys(&deep[1].nodes[1].nodes), ["x/b/d/e"]);
        let all = children(MAX_LISTING_DEPTH, true);
        assert_eq!(keys(&all), ["x/_h", "x/a", "x/b", "x/b!"]);
        assert_eq!(keys(&all[2].nodes), ["x/b/_h", "x/b/c", "x/b/d"]);
    }
}
