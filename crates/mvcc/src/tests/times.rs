//! The times of revisions, and floors that skip revisions.

use etcd_proto::request_op::Request;
use etcd_proto::response_op::Response;
use etcd_proto::times::TimesRequest;

use super::{Store, all, put, txn};
use crate::{Command, Proposal};

/// The marks from a revision or a time on, as pairs of revision and time.
fn marks(store: &mut Store, revision: i64, time_ms: Option<i64>) -> Vec<(i64, i64)> {
    let marks = store.reader().times(TimesRequest { revision, time_ms }).marks;
    marks.iter().map(|mark| (mark.revision, mark.time_ms)).collect()
}

#[test]
fn marks_cover_revisions_survive_a_restart_and_end_with_the_history() {
    let (mut store, write) = (Store::default(), Command::Put(put("k", "v")));
    for time in 1..=6 {
        // No write follows the first of these times.
        store.batch(&[Command::Time(time * 100 - 50), Command::Time(time * 100), write.clone()]);
        store.run(write.clone()).unwrap();
    }
    store.run(Command::Time(700)).unwrap();
    store.restart();
    assert_eq!(marks(&mut store, 0, None), [(2, 100), (4, 200), (6, 300)]);
    assert_eq!(marks(&mut store, 11, None), [(10, 500), (12, 600)]);
    assert_eq!(marks(&mut store, 0, Some(599)), [(10, 500), (12, 600)]);
    assert_eq!(marks(&mut store, 0, Some(9000)), [(12, 600)]);

    store.run(Command::Compact(13)).unwrap();
    assert_eq!(marks(&mut store, 0, Some(0)), [(12, 600)]);
    store.run(Command::Time(800)).unwrap();
    assert_eq!(store.rows.keys().filter(|row| row[0] == 0xfa).count(), 2);
    assert!(Proposal::new(&Command::Time(0)).unwrap().is_time());
}

#[test]
fn a_clock_that_was_set_back_does_not_hide_a_later_write() {
    let mut store = Store::default();
    for time in [100, 900, 200, 300] {
        store.batch(&[Command::Time(time), Command::Put(put("k", "v"))]);
    }
    assert_eq!(marks(&mut store, 0, Some(500))[..2], [(2, 100), (3, 900)]);
}

#[test]
fn the_next_write_skips_to_a_floor_with_events_and_keeps_the_history() {
    let mut store = Store::default();
    store.run(Command::Put(put("k", "old"))).unwrap();
    assert!(Proposal::new(&Command::Floor(1000)).unwrap().is_floor());
    assert_eq!(store.run(Command::Floor(1000)).unwrap().revision, 2);
    store.restart();
    let request = txn([Request::RequestPut(put("k", "new")), Request::RequestRange(all(0))]);
    let (outputs, changes) =
        store.batch(&[Command::Txn(request.clone()), Command::Put(put("l", "v"))]);
    let events = changes.unwrap().events.unwrap();
    assert!(events.into_iter().map(|it| it.kv.unwrap().mod_revision).eq([1001, 1002]));
    let response = store.reader().txn_response(&request, outputs[0].as_ref().unwrap()).unwrap();
    let Some(Response::ResponseRange(range)) = &response.responses[1].response else { panic!() };
    assert_eq!((range.kvs.len(), &range.kvs[0].value[..]), (1, &b"new"[..]));
    assert_eq!(store.reader().range(&all(2)).unwrap().kvs[0].value, "old");
    let status = store.machine.moment().status();
    assert_eq!([1001, 1000, 999].map(|it| status.discount_skipped(it)), [1001, 2, 1]);

    store.batch(&[Command::Floor(5000), Command::Put(put("k", "v"))]);
    assert_eq!(store.machine.moment().status().discount_skipped(4998), 2);
    store.run(Command::Floor(9000)).unwrap();
    assert_eq!(store.machine.moment().status().discount_skipped(4998), 2);
    assert_eq!(store.run(Command::Skip(100)).unwrap().revision, 9100);
}
