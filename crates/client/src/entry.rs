//! Keys and directories as listings and watches report them.

use std::time::Duration;

use serde_json::Value;

/// The depth at which gryadka's recursive listings stop: a directory there has no contents listed.
const MAX_DEPTH: usize = 64;

/// A key or a directory.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct Entry {
    /// The full name, without a leading slash.
    pub key: String,
    /// The value, with U+FFFD for invalid UTF-8. Empty for a directory.
    pub value: String,
    /// Whether it is a directory.
    pub is_directory: bool,
    /// The index of its creation.
    pub created_index: u64,
    /// The index of its last change.
    pub modified_index: u64,
    /// The time it had left when it was read, rounded up to seconds. `None` if it is permanent.
    pub ttl: Option<Duration>,
}

impl Entry {
    /// Flattens the `node` of a recursive v2 listing, parents first and without the root.
    /// Fails if the server left out a directory's contents.
    pub fn from_listing(node: &Value) -> Result<Vec<Entry>, String> {
        let mut entries = Vec::new();
        collect(node, 0, &mut entries)?;
        Ok(entries)
    }

    /// Whether it is inside `directory`, at any depth. The root's name is empty.
    pub fn is_inside(&self, directory: &str) -> bool {
        directory.is_empty()
            || self.key.strip_prefix(directory).is_some_and(|rest| rest.starts_with('/'))
    }

    pub(crate) fn from_node(node: &Value) -> Entry {
        let text = |field: &str| node[field].as_str().unwrap_or_default();
        let number = |field: &str| node[field].as_u64().unwrap_or_default();
        // For an overdue node, etcd omits `ttl` or makes it negative.
        let expires = node["ttl"].is_number() || node["expiration"].is_string();
        Entry {
            key: text("key").trim_start_matches('/').to_owned(),
            value: text("value").to_owned(),
            is_directory: node["dir"] == true,
            created_index: number("createdIndex"),
            modified_index: number("modifiedIndex"),
            ttl: expires.then(|| Duration::from_secs(number("ttl").max(1))),
        }
    }
}

fn collect(node: &Value, depth: usize, entries: &mut Vec<Entry>) -> Result<(), String> {
    let (entry, children) = (Entry::from_node(node), node["nodes"].as_array());
    if entry.is_directory && children.is_none() && depth >= MAX_DEPTH {
        return Err(format!("{:?} is too deep to list; list a subdirectory instead", entry.key));
    }
    if !entry.key.is_empty() {
        entries.push(entry);
    }
    children.into_iter().flatten().try_for_each(|child| collect(child, depth + 1, entries))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_that_are_too_deep_are_not_silently_left_out() {
        let list = |levels: usize, inner: Value| {
            let nest = |inner, _| json!({ "dir": true, "nodes": [inner] });
            Entry::from_listing(&(0..levels).fold(inner, nest))
        };
        let key = json!({ "key": "/d/k", "value": "v", "modifiedIndex": 3 });
        let found = list(MAX_DEPTH, key).unwrap();
        assert!(found.len() == 1 && found[0].key == "d/k" && found[0].modified_index == 3);
        let empty = json!({ "key": "/d", "dir": true });
        assert!(list(MAX_DEPTH - 1, empty.clone()).unwrap()[0].is_directory);
        assert!(list(MAX_DEPTH, empty).unwrap_err().contains("too deep"));
    }

    #[test]
    fn an_overdue_key_is_not_permanent() {
        for node in [json!({ "expiration": "2020-01-01T00:00:00Z" }), json!({ "ttl": -1 })] {
            assert_eq!(Entry::from_node(&node).ttl, Some(Duration::from_secs(1)));
        }
    }
}
