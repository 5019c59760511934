//! The work of an operation must not grow with what it does not concern.

use etcd_proto::WatchCreateRequest;
use etcd_proto::request_op::Request::RequestDeleteRange;

use super::watches::Member;
use super::*;
use crate::KeyRange;
use crate::index::work;
use crate::watch::Limits;

const N: usize = 100;

fn fill(store: &mut Store, prefix: &str, count: usize, lease: i64) {
    let key = |number| format!("{prefix}{number:05}");
    let put = |number| Command::Put(PutRequest { lease, ..put(key(number), "v") });
    assert!(store.batch(&Vec::from_iter((0..count).map(put))).0.iter().all(Result::is_ok));
}

/// Asserts that the work is the same with `N` and with ten times as many.
#[track_caller]
fn assert_constant<Work: PartialEq + std::fmt::Debug>(work: impl Fn(usize) -> Work) {
    assert_eq!(work(N), work(10 * N));
}

#[test]
fn deletions_and_current_reads_do_not_visit_deleted_keys() {
    assert_constant(|count| {
        let (mut store, clear) = (Store::default(), txn([RequestDeleteRange(delete("j", "k"))]));
        fill(&mut store, "jobs/", count, 0);
        store.run(Command::Txn(clear.clone())).unwrap();
        work::of(|| {
            fill(&mut store, "jobs/x", 2, 0);
            assert_eq!(store.reader().range(&all(0)).unwrap().count, 2);
            let output = store.run(Command::Txn(clear.clone())).unwrap();
            assert_eq!(output.deleted[..], [2]);
            store.reader().txn_response(&clear, &output).unwrap();
            let history = store.reader().history(&KeyRange::all(), output.revision, true, 0);
            assert_eq!(history.unwrap().events.len(), 2);
        })
    });
}

#[test]
fn a_restart_visits_each_deleted_key_once() {
    let mut store = Store::default();
    fill(&mut store, "jobs/", N, 0);
    let round = [Command::Put(put("jobs/x", "")), Command::DeleteRange(delete("j", "k"))];
    (0..N).for_each(|_| drop(store.batch(&round)));
    assert_eq!(work::of(|| store.restart()), 2 * N);
}

#[test]
fn a_revocation_visits_only_the_keys_of_its_lease() {
    assert_constant(|count| {
        let mut store = Store::default();
        store.run(grant(1)).unwrap();
        for (prefix, count, lease) in [("a", 5, 1), ("m", count, 0), ("z", 5, 1)] {
            fill(&mut store, prefix, count, lease);
        }
        let visited = work::of(|| {
            let revision = store.run(Command::Revoke(1)).unwrap().revision;
            store.restart();
            let history = store.reader().history(&KeyRange::all(), revision, false, 0);
            assert_eq!(history.unwrap().events.len(), 10);
        });
        assert_eq!(store.machine.moment().status().keys, count as u64);
        visited
    });
}

#[test]
fn compaction_removes_each_obsolete_version_once() {
    let mut store = Store::default();
    store.batch(&vec![Command::Put(put("k", "v")); N]);
    store.run(Command::Compact(N as i64)).unwrap();
    assert_eq!(work::of(|| store.reclaim(usize::MAX)), N - 2);
    assert_eq!(store.machine.moment().status().versions, 2);
}

#[test]
fn compaction_visits_only_the_keys_that_have_changed() {
    for restarts in [false, true] {
        assert_constant(|count| {
            let mut store = Store::default();
            fill(&mut store, "cold/", count, 0);
            let compact = |store: &mut Store| {
                fill(store, "hot/", 5, 0);
                fill(store, "hot/", 5, 0);
                let revision = store.reader().revision();
                store.run(Command::Compact(revision)).unwrap();
            };
            compact(&mut store);
            store.reclaim(usize::MAX);
            compact(&mut store);
            if restarts {
                store.restart();
            }
            let mut steps = 0;
            while store.machine.moment().status().reclaimed < store.reader().compacted() {
                store.reclaim(1);
                steps += 1;
            }
            assert_eq!(store.machine.moment().status().versions, count as u64 + 5);
            steps
        });
    }
}

/// The work to resume these ranges from the start. Each must have `events` events.
fn resume(store: Store, ranges: impl Iterator<Item = (String, String)>, events: usize) -> usize {
    let mut member = Member { store, ..Member::new(Limits::default()) };
    let reader = member.store.reader();
    member.hub.skip_to(reader.revision(), reader.compacted());
    let (start_revision, mut count) = (reader.compacted().max(1) + 1, 0);
    for (key, end) in ranges {
        let (key, range_end) = (key.into(), end.into());
        member.watch(WatchCreateRequest { key, range_end, start_revision, ..Default::default() });
        count += events;
    }
    work::of(|| assert_eq!(member.responses().iter().flat_map(|it| &it.events).count(), count))
}

#[test]
fn watchers_of_a_few_keys_do_not_read_the_history_of_others() {
    assert_constant(|count| {
        let mut store = Store::default();
        fill(&mut store, "busy/", count, 0);
        fill(&mut store, "quiet/", 20, 0);
        resume(store, (0..20).map(|number| (format!("quiet/{number:05}"), String::new())), 1)
    });
}

#[test]
fn watchers_of_a_large_range_share_one_search() {
    assert_constant(|count| {
        let mut store = Store::default();
        fill(&mut store, "quiet/", N, 0);
        store.run(Command::Compact(N as i64 + 1)).unwrap();
        for _ in 0..2 {
            fill(&mut store, "busy/", N, 0);
            fill(&mut store, "quiet/", 1, 0);
        }
        resume(store, (0..count).map(|_| ("quiet/".into(), "quiet0".into())), 2)
    });
}

#[test]
fn a_page_of_a_dense_history_does_not_visit_the_whole_range() {
    assert_constant(|count| {
        let mut store = Store::default();
        fill(&mut store, "k", count, 0);
        let reader = store.reader();
        work::of(|| {
            assert_eq!(reader.history(&KeyRange::all(), 2, false, 1000).unwrap().events.len(), 6);
        })
    });
}

/// The work per page to list `count` keys as Kubernetes does: at one revision, while writes go on.
fn work_per_page(count: usize) -> usize {
    let (mut store, mut total) = (Store::default(), 0);
    fill(&mut store, "pods/", count, 0);
    let revision = store.reader().revision();
    let key = |number: usize| format!("pods/{number:05}");
    for page in 0..10 {
        let (first, changed) = (page * count / 10, (page * 7 + 3) % 10 * count / 10);
        let mut writes = Vec::from_iter((0..20).map(|at| Command::Put(put(key(at * 5), "new"))));
        writes.push(Command::Put(put(key(changed) + "+", "v")));
        writes.push(Command::DeleteRange(delete(key(changed + 1), "")));
        store.batch(&writes);
        let (key, range_end) = (key(first).into(), "pods0".into());
        let range = RangeRequest { key, range_end, limit: 5, ..all(revision) };
        let reader = store.reader();
        total += work::of(|| {
            let page = reader.range(&range).unwrap();
            assert_eq!((page.kvs.len(), page.count), (5, (count - first) as i64));
        });
    }
    total / 10
}

#[test]
fn a_page_counts_the_remaining_keys_in_logarithmic_time() {
    let [small, large] = [N, 50 * N].map(work_per_page);
    assert!(large <= 3 * small && large < N, "{small}, {large}");
}

#[test]
fn a_read_that_exceeds_its_budget_stops_early() {
    assert_constant(|count| {
        let mut store = Store::default();
        store.batch(&Vec::from_iter(
            (0..count).map(|at| Command::Put(put(format!("{at:05}"), vec![0; 10_000]))),
        ));
        let mut reader = store.reader();
        reader.set_budget(35_000);
        let visited = work::of(|| assert_eq!(reader.range(&all(0)), Err(Error::ResponseTooLarge)));
        assert_eq!(visited, 4);
    });
}

#[test]
fn compaction_frees_the_counts_of_deleted_keys() {
    let mut store = Store::default();
    fill(&mut store, "jobs/", 10 * N, 0);
    let size = |store: &Store| store.machine.index.read().counts.size();
    assert!(size(&store) > 5 * N);
    store.run(Command::DeleteRange(delete("j", "k"))).unwrap();
    let revision = store.run(Command::Put(put("other", "v"))).unwrap().revision;
    store.run(Command::Compact(revision)).unwrap();
    store.reclaim(usize::MAX);
    // The path to the one live key remains.
    assert!(size(&store) < N / 4, "{}", size(&store));
}

#[test]
fn a_pass_leaves_deleted_values_to_its_successor_even_across_a_restart() {
    for restarts in [false, true] {
        let mut store = Store::default();
        fill(&mut store, "jobs/", 30 * N, 0);
        let deleted = store.run(Command::DeleteRange(delete("j", "k"))).unwrap().revision;
        store.run(Command::Compact(deleted)).unwrap();
        store.reclaim(1);
        store.run(Command::Put(put("next", "v"))).unwrap();
        store.run(Command::Compact(deleted + 1)).unwrap();
        let size_bytes = store.machine.moment().status().size_bytes;
        while store.machine.moment().status().reclaimed < deleted {
            store.reclaim(1);
        }
        assert_eq!(store.machine.moment().status().size_bytes, size_bytes, "it rewrote puts");
        if restarts {
            store.restart();
        }
        store.reclaim(usize::MAX);
        store.restart();
        assert_eq!(store.machine.moment().status().versions, 1);
    }
}

#[test]
fn deleted_values_are_dropped_only_with_the_memory_to_rewrite_their_rows() {
    for has_memory in [false, true] {
        let mut store = Store::default();
        fill(&mut store, "jobs/", N, 0);
        let deleted = store.run(Command::DeleteRange(delete("j", "k"))).unwrap().revision;
        store.run(Command::Compact(deleted)).unwrap();
        let before = store.machine.moment().status().size_bytes;
        while let Some(writes) = store.machine.reclaim(&store.rows, has_memory).unwrap() {
            store.commit(writes);
        }
        let freed_bytes = before - store.machine.moment().status().size_bytes;
        assert_eq!(freed_bytes, if has_memory { N as u64 } else { 0 });
    }
}
