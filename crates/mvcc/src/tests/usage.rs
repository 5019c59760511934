//! The space by prefix, against the sizes that the quota counts.

use super::*;

/// Each child's name, keys, live bytes and bytes of history.
fn children(reader: &Reader, [prefix, key, end]: [&str; 3]) -> Vec<(Bytes, u64, u64, u64)> {
    let usage = reader.usage(prefix.as_ref(), key.as_ref(), end.as_ref());
    usage
        .children
        .into_iter()
        .map(|it| (it.name, it.keys, it.live_bytes, it.history_bytes))
        .collect()
}

const ALL: [&str; 3] = ["", "\0", "\0"];

#[test]
fn usage_is_that_of_one_revision_without_compacted_history() {
    let mut store = Store::default();
    // Each of these versions takes 70 bytes, and `/a/1` has more of them than fit into a chunk.
    for key in ["/a/1"; 10].into_iter().chain(["/a/2", "/b/1", "/b/2", "/b/3", "leaf"]) {
        store.run(Command::Put(put(key, "12"))).unwrap();
    }
    store.run(Command::DeleteRange(delete("/b/", "/b0"))).unwrap();
    let (reader, status) = (store.reader(), store.machine.moment().status());
    store.run(Command::Put(put("/a/1", "13"))).unwrap();
    store.run(Command::Put(put("later", "1"))).unwrap();
    let expected = [("/a/", 2, 140, 630), ("/b/", 0, 0, 3 * 70 + 3 * 68), ("leaf", 1, 70, 0)];
    assert_eq!(children(&reader, ALL), expected.map(|it| (it.0.into(), it.1, it.2, it.3)));
    assert_eq!(reader.usage(b"", b"\0", b"\0").total.bytes(), status.size_bytes);

    // The versions are still in the index, because the reader delays their removal.
    store.run(Command::Compact(status.revision)).unwrap();
    let expected = [("1".into(), 1, 70, 70), ("2".into(), 1, 70, 0)];
    assert_eq!(children(&store.reader(), ["/a/", "/a/", "/a0"]), expected);
    assert_eq!(children(&store.reader(), ["/b/", "/b/", "/b0"]), []);
}

#[test]
fn usage_has_the_largest_children_and_the_sum_of_all() {
    let mut store = Store::default();
    for (key, bytes) in [("a", 3), ("b", 9), ("c", 1), ("d", 5), ("e", 7), ("f", 2)] {
        store.run(Command::Put(put(key, vec![0; bytes]))).unwrap();
    }
    store.run(Command::Put(put("g".repeat(1000), ""))).unwrap();
    let usage = store.reader().usage(b"", b"\0", b"\0");
    let names = Vec::from_iter(usage.children.into_iter().map(|it| it.name));
    assert_eq!(names, [&"g".repeat(256), "b", "e", "d"]);
    assert_eq!((usage.omitted, usage.total.keys), (3, 7));
}
