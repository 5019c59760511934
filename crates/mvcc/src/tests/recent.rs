//! Reading the history backward.

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;
use crate::index::work;
use crate::{KeyRange, RecentCursor, RecentQuery, RevisionSummary};

fn query(key: impl Into<Bytes>, end: impl Into<Bytes>) -> RecentQuery {
    let range = KeyRange::new(key.into(), end.into());
    RecentQuery {
        range,
        first: 0,
        listed_keys: 2,
        value_bytes: 3,
        page_keys: 50,
        only_range_deletions: false,
    }
}

fn append(all: &mut Vec<RevisionSummary>, part: RevisionSummary) {
    let Some(last) = all.last_mut().filter(|it| it.revision == part.revision) else {
        return all.push(part);
    };
    last.puts += part.puts;
    last.deletes += part.deletes;
    last.kvs.extend(part.kvs);
}

/// Checks the work of each call, and compares all pages with `history`. Returns their number.
fn check(reader: &Reader, query: &RecentQuery, last: i64) -> usize {
    let (mut found, mut cursor, mut calls) = (Vec::new(), Some(RecentCursor::at(last)), 0);
    while let Some(from) = cursor.take() {
        let mut page = Vec::new();
        let visited = work::of(|| (page, cursor) = reader.recent(query, from.clone()).unwrap());
        assert!(visited <= 160, "{visited} items");
        assert_ne!(cursor, Some(from));
        page.into_iter().for_each(|part| append(&mut found, part));
        calls += 1;
    }
    let (first, mut expected) = (query.first.max(reader.compacted() + 1), Vec::new());
    let events = reader.history(&query.range, first, false, 1 << 30).unwrap().events;
    for mut kv in events.into_iter().filter_map(|event| event.kv) {
        kv.value.truncate(query.value_bytes);
        let (revision, puts) = (kv.mod_revision, u64::from(kv.version > 0));
        if revision <= last && !(query.only_range_deletions && puts > 0) {
            append(
                &mut expected,
                RevisionSummary { revision, puts, deletes: 1 - puts, kvs: vec![kv] },
            );
        }
    }
    expected.reverse();
    expected.iter_mut().for_each(|it| it.kvs.truncate(query.listed_keys));
    assert_eq!(found, expected, "{query:?} up to {last}");
    calls
}

#[test]
fn pages_agree_with_the_forward_history() {
    let key = |at: usize| format!("{at:02}{}", "-".repeat(if at == 33 { 1100 } else { 0 }));
    for seed in 0..12 {
        let (mut rng, mut store) = (SmallRng::seed_from_u64(seed), Store::default());
        let mut pick = |count: usize| rng.random_range(0..count);
        let mut revisions = vec![1];
        for _ in 0..100 {
            let (at, lease) = (pick(40), pick(2) as i64);
            let write = |at| Request::RequestPut(PutRequest { lease, ..put(key(at), "value") });
            let erase = |from, to| Request::RequestDeleteRange(delete(key(from), key(to)));
            let command = match pick(16) {
                0 => Command::Revoke(1),
                1 => Command::Floor(revisions[revisions.len() - 1] + (1 << pick(40))),
                2 => Command::Compact(revisions[pick(revisions.len()) / 2]),
                3 => Command::DeleteRange(delete(key(at), "")),
                4 | 5 => Command::Txn(txn([erase(at + 1, at + 20), write(at), erase(at / 2, at)])),
                _ => Command::Txn(txn((at..=at + pick(2) * pick(12)).rev().map(write))),
            };
            store.batch(&[grant(1), command]);
            store.reclaim(pick(4));
            if pick(30) == 0 {
                store.restart();
            }
            let reader = store.reader();
            revisions.push(reader.revision());
            let at = pick(40);
            let end = [String::new(), "\0".into(), key(at + pick(30))][pick(3)].clone();
            let first = revisions[pick(revisions.len()) / 2];
            let (listed_keys, page_keys) = (pick(4).pow(3), pick(40));
            let query = RecentQuery { first, listed_keys, page_keys, ..query(key(at), end) };
            check(&reader, &query, revisions[pick(revisions.len())] + 1);
            check(&reader, &query, i64::MAX);
        }
    }
}

#[test]
fn the_work_of_a_call_is_bounded() {
    let mut store = Store::default();
    let fill = |prefix| {
        Vec::from_iter((0..600).map(|at| Command::Put(put(format!("{prefix}{at:03}"), "v"))))
    };
    store.batch(&fill("a"));
    let deletion = store.run(Command::DeleteRange(delete("a", "b"))).unwrap().revision;
    store.run(Command::Floor(1 << 40)).unwrap();
    store.batch(&fill("b"));
    let reader = store.reader();
    assert_eq!(check(&reader, &query("a100", "a103"), i64::MAX), 1);
    let large = RecentQuery { first: deletion, ..query("a", "b") };
    assert!(check(&reader, &large, deletion) <= 5);
    assert!(check(&reader, &large, i64::MAX) <= 20);
    let deletions = RecentQuery { only_range_deletions: true, ..query("a", "c") };
    assert!(check(&reader, &deletions, i64::MAX) <= 5);
    // These keys lie between two tombstones of a dense part.
    store.batch(&fill("a000/"));
    check(&store.reader(), &large, deletion);
}
