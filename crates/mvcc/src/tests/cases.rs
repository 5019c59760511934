//! Errors, limits, leases, imports and the stored format.

use etcd_proto::request_op::Request::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
use etcd_proto::{Compare, KeyValue};

use super::*;
use crate::{CountDown, Import, KeyRange, Lease, MAX_REQUEST_BYTES, RequestLimits};

#[test]
fn rejections_follow_etcd_and_change_nothing() {
    let mut store = Store::default();
    let keys = ["a", "b", "c"];
    store.batch(&keys.map(|key| Command::Put(put(key, vec![0; 1_500_000]))));
    store.batch(&[grant(1), Command::Compact(3)]);
    let rows = store.rows.clone();
    let keep = |key, lease| PutRequest { ignore_value: true, lease, ..put(key, "") };
    let of = |requests: &[Request]| Command::Txn(txn(requests.to_vec()));
    let (write, read) = (|| RequestPut(put("k", "v")), |revision| RequestRange(all(revision)));
    let nest = |request| RequestTxn(txn([request]));
    let is_not_empty = Compare { key: "a".into(), target: 3, result: 3, ..Compare::default() };
    let costly = TxnRequest { compare: vec![is_not_empty; 3], ..txn([write()]) };
    let deletions = RequestTxn(txn(vec![RequestDeleteRange(delete("a", "z")); 65]));
    for (command, error) in [
        (of(&[deletions.clone(), deletions]), Error::TooManyScans),
        (Command::Put(put("", "v")), Error::EmptyKey),
        (Command::Put(PutRequest { value: "v".into(), ..keep("a", 0) }), Error::ValueProvided),
        (Command::Put(PutRequest { ignore_lease: true, ..keep("a", 1) }), Error::LeaseProvided),
        (Command::Put(put("k", vec![0; MAX_REQUEST_BYTES])), Error::RequestTooLarge),
        (Command::Put(keep("absent", 9)), Error::LeaseNotFound),
        (of(&[read(9), write(), RequestPut(keep("absent", 9))]), Error::KeyNotFound),
        (of(&[write(), read(5)]), Error::FutureRevision),
        (of(&[write(), nest(read(2))]), Error::Compacted),
        (of(&[write(), nest(write())]), Error::DuplicateKey),
        (of(&[write(), RequestDeleteRange(delete("a", "z"))]), Error::DuplicateKey),
        (of(&vec![write(); 129]), Error::TooManyOps),
        (of(&[RequestTxn(txn(vec![read(0); 128]))]), Error::TooManyOps),
        (of(&[(0..32).fold(write(), |it, _| nest(it))]), Error::TxnTooDeep),
        (of(&vec![RequestTxn(txn(vec![read(0); 64])); 64]), Error::TooManyNestedOps),
        (Command::Compact(3), Error::Compacted),
        (Command::Compact(i64::MAX), Error::FutureRevision),
        (grant(1), Error::LeaseExists),
        (Command::Grant(LeaseGrantRequest { id: 2, ttl: i64::MAX }), Error::LeaseTtlTooLarge),
        (Command::Renew(2), Error::LeaseNotFound),
    ] {
        assert_eq!(store.run(command), Err(error));
        assert!(store.rows == rows);
    }
    for (command, limit) in [
        (of(&keys.map(|key| RequestPut(keep(key, 0)))), "one request may keep 3145728"),
        (Command::Txn(costly), "may compare 4194304 bytes"),
    ] {
        let error = store.run(command).unwrap_err().to_string();
        assert!(error.contains(limit) && store.rows == rows, "{error}");
    }
    assert_eq!(store.run(of(&[(0..31).fold(write(), |it, _| nest(it))])).unwrap().revision, 5);
}

#[test]
fn a_member_may_lower_or_raise_the_limit_on_operations() {
    let check = |ops, requests: Vec<Request>| {
        RequestLimits { ops, ..RequestLimits::DEFAULT }.check_txn(&txn(requests))
    };
    let nested = |count| vec![RequestTxn(txn(vec![RequestRange(all(0)); count]))];
    assert_eq!([check(3, nested(2)), check(3, nested(3))], [Ok(()), Err(Error::TooManyOps)]);

    let ranges = || (0..30_000).map(|it| delete(format!("{it}/"), format!("{it}/z")));
    let puts = (0..30_000).map(|it| RequestPut(put(format!("{it}/z"), "")));
    let mut many = Vec::from_iter(ranges().map(RequestDeleteRange).chain(puts));
    assert_eq!(check(60_000, many.clone()), Ok(()));
    many.push(RequestPut(put("777/y", "")));
    assert_eq!(check(60_000, many.clone()), Err(Error::TooManyOps));
    assert_eq!(check(60_001, many), Err(Error::DuplicateKey));
}

#[test]
fn a_put_conflicts_with_exactly_the_keys_that_overlapping_deletions_cover() {
    let spans = [("c", "e"), ("g", ""), ("b", "d"), ("k", "l"), ("j", "n"), ("k", ""), ("q", "p")];
    let deletions = spans.map(|(key, end)| RequestDeleteRange(delete(key, end)));
    let conflicts = ('a'..='r').filter(|key| {
        let requests = deletions.iter().cloned().chain([RequestPut(put(key.to_string(), ""))]);
        RequestLimits::DEFAULT.check_txn(&txn(requests)).is_err()
    });
    assert_eq!(String::from_iter(conflicts), "bcdgjklm");
}

#[test]
fn repeated_ranges_cannot_multiply_a_response_without_bound() {
    let mut store = Store::default();
    store.run(Command::Put(put("k", vec![0; 1 << 20]))).unwrap();
    let reader = store.reader();
    let read = |count| reader.txn(&txn(vec![RequestRange(all(0)); count]));
    assert_eq!(read(30).unwrap().responses.len(), 30);
    assert_eq!(read(33).err(), Some(Error::ResponseTooLarge));
}

#[test]
fn a_large_deletion_is_one_row_and_its_values_are_reclaimed() {
    let mut store = Store::default();
    store.batch(&Vec::from_iter((0..10).map(|n| Command::Put(put(vec![n], vec![n; 1 << 20])))));
    let (mut held, request) = (store.reader(), delete("\0", "\0"));
    let (mut outputs, changes) = store.batch(&[Command::DeleteRange(request.clone())]);
    let output = outputs.remove(0).unwrap();
    assert_eq!((changes.unwrap().events, store.rows.len()), (None, 12));
    assert!(held.delete_response(&request, &output).is_err(), "it precedes the deletion");
    held.set_budget(1 << 20);
    assert_eq!(held.range(&all(0)), Err(Error::ResponseTooLarge));

    store.run(Command::Compact(output.revision)).unwrap();
    store.reclaim(usize::MAX);
    assert_eq!(store.reader().delete_response(&request, &output).unwrap().prev_kvs.len(), 10);
    drop(held);
    store.reclaim(usize::MAX);
    assert_eq!(store.reader().delete_response(&request, &output), Err(Error::Compacted));
    assert!(store.rows.values().all(|value| value.len() < 10));

    store.restart();
    let history = store.reader().history(&KeyRange::all(), output.revision, true, 0).unwrap();
    assert_eq!(history.events.len(), 10);
    store.run(Command::Skip(5)).unwrap();
    store.reclaim(usize::MAX);
    assert_eq!((store.rows.len(), store.machine.moment().status().versions), (1, 0));
}

#[test]
fn a_countdown_applies_only_to_the_grant_or_renewal_that_it_timed() {
    let mut store = Store::default();
    let count = |stamp, remaining_ms| Command::CountDown(CountDown { id: 7, stamp, remaining_ms });
    store.batch(&[grant(7), Command::Revoke(7)]);
    store.restart();
    store.batch(&[grant(7), Command::Put(PutRequest { lease: 7, ..put("k", "v") }), count(1, 0)]);
    store.batch(&[Command::Renew(7), count(2, 0), count(3, 500), count(3, 900)]);
    store.restart();
    assert_eq!(store.reader().leases(), [Lease { id: 7, ttl: 60, stamp: 3, remaining_ms: 500 }]);
    assert_eq!(store.reader().lease_keys(7), ["k"]);
    let changes = store.batch(&[count(3, 0)]).1.unwrap();
    assert_eq!((changes.revision, changes.leases), (3, vec![(7, None)]));
}

#[test]
fn an_import_keeps_revisions_and_ends_watches() {
    let mut store = Store::default();
    let [a, b] = ["a", "b"].map(|key| Command::Put(put(key, "old")));
    store.batch(&[a, b, Command::DeleteRange(delete("b", "z"))]);
    let kvs = [("a", 0), ("b", 5), ("c", 6)].map(|(key, lease)| {
        let (key, value) = (key.into(), "new".into());
        KeyValue { key, value, create_revision: 2, mod_revision: 3, version: 2, lease }
    });
    let leases = vec![Lease { id: 5, ttl: 9, ..Lease::default() }];
    let import = Import { leases, kvs: kvs.to_vec(), revision_floor: 100, replace: false };
    for (replace, expected) in [(false, (1, 100)), (false, (0, 100)), (true, (2, 102))] {
        let output = store.run(Command::Import(Import { replace, ..import.clone() })).unwrap();
        assert_eq!((output.imported, output.revision), expected);
    }
    store.restart();
    let reader = store.reader();
    assert_eq!(reader.range(&all(0)).unwrap().kvs, kvs[..2]);
    assert_eq!(reader.history(&KeyRange::all(), 101, false, 0), Err(Error::Compacted));
    assert_eq!(reader.history(&KeyRange::all(), 102, false, 0).unwrap().events, []);
    assert!(store.run(Command::Import(Import { revision_floor: i64::MAX, ..import })).is_err());
}

/// If this fails, the stored format has changed: add a feature level.
#[test]
fn rows_and_commands_are_stored_as_they_were() {
    let hex = |bytes: &[u8]| String::from_iter(bytes.iter().map(|byte| format!("{byte:02x}")));
    let (mut store, put) = (Store::default(), Command::Put(put("k", "v")));
    let stored = postcard::to_vec(&Proposal::new(&put).unwrap()).unwrap();
    assert_eq!(hex(&stored), "01000812060a016b120176");
    store.batch(&[grant(1), put, Command::DeleteRange(delete("a", "z"))]);
    let rows = store.rows.iter().map(|(row, value)| format!("{}={}", hex(row), hex(value)));
    let expected = [
        "f5=080310011801",
        "f60000000000000001=0801103c180120e0d403",
        "f700000000000000020000000000016b0404020001=76",
        "f7000000000000000300000000010161017a00=",
    ];
    assert_eq!(Vec::from_iter(rows), expected);
}
