//! Ranges that are read in parts.

use etcd_proto::{Code, RangeResponse};

use super::*;
use crate::RangeCursor;
use crate::index::work;

fn filled(count: usize) -> Store {
    let put = |at| Command::Put(put(format!("k{at:04}"), vec![1; at % 7 * 200]));
    let mut store = Store::default();
    store.batch(&Vec::from_iter((0..count).map(put)));
    store
}

/// Merges all parts, and runs `between` after each but the last.
fn merged(
    store: &mut Store,
    range: &RangeRequest,
    mut between: impl FnMut(&mut Store),
) -> Result<RangeResponse, Error> {
    let (mut cursor, mut kvs) = (RangeCursor::new(range.clone())?, Vec::new());
    loop {
        let (mut part, rest) = store.reader().range_part(&cursor)?;
        assert!(part.kvs.len() <= 5);
        kvs.append(&mut part.kvs);
        let Some(rest) = rest else { return Ok(RangeResponse { kvs, ..part }) };
        assert_eq!(part, RangeResponse::default());
        cursor = rest;
        between(store);
    }
}

#[test]
fn the_parts_add_up_to_the_range_as_it_was_when_they_began() {
    for choice in 0..4 * 6 * 3 * 2 {
        let mut store = filled(20);
        store.run(Command::DeleteRange(delete("k0003", "k0008"))).unwrap();
        let range = RangeRequest {
            key: "k0001".into(),
            range_end: ["", "\0", "k0015", "a"][choice % 4].into(),
            limit: [-1, 0, 1, 7, 14, 99][choice / 4 % 6],
            keys_only: choice / 24 % 3 == 1,
            count_only: choice / 24 % 3 == 2,
            ..all([0, 12][choice / 72])
        };
        let expected = store.reader().range(&range);
        let change = |store: &mut Store| {
            store.run(Command::DeleteRange(delete("k0010", "k0014"))).unwrap();
            store.run(Command::Put(put("k0014+", "new"))).unwrap();
        };
        assert_eq!(merged(&mut store, &range, change), expected, "{range:?}");
    }
}

#[test]
fn compaction_and_unsupported_options_are_errors() {
    let compact = |store: &mut Store| {
        let revision = store.run(Command::Put(put("other", "v"))).unwrap().revision;
        store.run(Command::Compact(revision)).unwrap();
    };
    assert_eq!(merged(&mut filled(20), &all(0), compact), Err(Error::Compacted));
    assert_eq!(merged(&mut filled(20), &all(99), compact), Err(Error::FutureRevision));
    let (sorted, filtered) =
        (RangeRequest { sort_order: 2, ..all(0) }, RangeRequest { max_mod_revision: 2, ..all(0) });
    for range in [sorted, filtered] {
        assert_eq!(RangeCursor::new(range).unwrap_err().code(), Code::Unimplemented);
    }
}

#[test]
fn the_work_is_linear() {
    let [small, large] = [70, 700].map(|count| {
        let mut store = filled(count);
        work::of(|| assert_eq!(merged(&mut store, &all(0), |_| {}).unwrap().kvs.len(), count))
    });
    assert!(large <= 11 * small, "{small}, {large}");
}
