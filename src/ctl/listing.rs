//! The keys in a listing of etcd's v2 API.

use serde_json::Value;

use crate::client::KeyNode;

/// Our nodes list directories that are so deep without their keys.
const MAX_DEPTH: usize = 64;

/// The keys of a listed directory and of those in it, with their names. An error names a
/// directory whose keys are not there.
pub fn keys(directory: &Value) -> Result<Vec<(String, KeyNode)>, String> {
    let mut keys = Vec::new();
    collect(directory, 0, &mut keys)?;
    Ok(keys)
}

fn collect(node: &Value, depth: usize, keys: &mut Vec<(String, KeyNode)>) -> Result<(), String> {
    if let Some(nodes) = node["nodes"].as_array() {
        return nodes.iter().try_for_each(|node| collect(node, depth + 1, keys));
    }
    let text = |field: &str| node[field].as_str().unwrap_or_default().to_owned();
    let index = |field: &str| node[field].as_u64().unwrap_or_default();
    let name = text("key").trim_start_matches('/').to_owned();
    if node["dir"] == true {
        // In an etcd there are empty ones.
        return match depth < MAX_DEPTH {
            true => Ok(()),
            false => Err(format!("{name:?} is too deep to list; list a subdirectory instead")),
        };
    }
    let node = KeyNode {
        value: text("value"),
        created_index: index("createdIndex"),
        modified_index: index("modifiedIndex"),
    };
    keys.push((name, node));
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn keys_that_are_too_deep_are_not_left_out_in_silence() {
        let nested = |levels: usize, inner: Value| {
            (0..levels).fold(inner, |inner, _| json!({ "dir": true, "nodes": [inner] }))
        };
        let key = json!({ "key": "/d/k", "value": "v", "modifiedIndex": 3 });
        let found = keys(&nested(MAX_DEPTH, key)).unwrap();
        assert!(found.len() == 1 && found[0].0 == "d/k" && found[0].1.modified_index == 3);
        let empty = json!({ "key": "/d", "dir": true });
        assert_eq!(keys(&nested(MAX_DEPTH - 1, empty.clone())).unwrap(), []);
        assert!(keys(&nested(MAX_DEPTH, empty)).unwrap_err().contains("too deep"));
    }
}
