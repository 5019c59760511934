//! What a hash of the history covers.

use super::*;

/// Revisions 2 to 7, with a key that is too long for a row key, compacted at revision 4.
fn store() -> Store {
    let mut store = Store::default();
    let long = "c".repeat(2000);
    for (key, value) in [("a", "old"), ("b", "kept"), ("a", "live"), (&long[..], "long")] {
        store.run(Command::Put(put(key.to_owned(), value))).unwrap();
    }
    store.run(Command::DeleteRange(delete("a", "c"))).unwrap();
    store.run(Command::Put(put("d", "last"))).unwrap();
    store.run(Command::Compact(4)).unwrap();
    store
}

#[test]
fn a_hash_covers_exactly_the_values_that_are_readable_up_to_its_revision() {
    for (value, revision, is_covered) in [
        ("old", 0, false),
        ("kept", 0, true),
        ("live", 4, true),
        ("long", 4, false),
        ("long", 5, true),
        ("last", 6, false),
        ("last", 0, true),
    ] {
        let mut store = store();
        let before = hashes(&store.reader(), revision);
        let stored = store.rows.values_mut().find(|it| it.ends_with(value.as_bytes())).unwrap();
        *stored = [&stored[..stored.len() - 1], b"?"].concat().into();
        let after = hashes(&store.reader(), revision);
        let differs = [0, 1].map(|order| before[order] != after[order]);
        assert_eq!(differs, [is_covered; 2], "{value} at {revision}");
    }
}

/// Members compare their hashes during an upgrade, so a change needs a new feature level.
#[test]
fn the_hashes_never_change() {
    let reader = store().reader();
    let compared = [HashOrder::Key, HashOrder::Revision].map(|order| {
        let mut bytes = Vec::new();
        reader.hash_history(order, &|| true, &mut |more| bytes.extend(more)).unwrap();
        xxhash_rust::xxh3::xxh3_64(&bytes) as u32
    });
    assert_eq!(
        [hashes(&reader, 0), compared],
        [[3_767_546_609, 1_290_467_669], [3_767_546_609, 389_385_316]]
    );
}
