//! Counts of ranges at every readable revision, against the keys that a plain map had then.

use std::collections::BTreeSet;

use etcd_proto::request_op::Request::{RequestPut, RequestRange};
use etcd_proto::response_op::Response::ResponseRange;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::model::within;
use super::*;

fn draw_key(random: &mut SmallRng) -> Bytes {
    format!("{:03}", random.random_range(0..200)).into()
}

fn draw_range(random: &mut SmallRng, revision: i64) -> RangeRequest {
    let range_end = if random.random_bool(0.3) { "\0".into() } else { draw_key(random) };
    let (limit, count_only) = (random.random_range(1..4), random.random_bool(0.3));
    RangeRequest { key: draw_key(random), range_end, limit, count_only, ..all(revision) }
}

fn count(keys: &BTreeSet<Bytes>, range: &RangeRequest) -> i64 {
    keys.iter().filter(|key| within(key, &range.key, &range.range_end)).count() as i64
}

/// Creates two keys in one revision, and checks a count between the two.
fn create_two(store: &mut Store, keys: &mut BTreeSet<Bytes>, random: &mut SmallRng) {
    let (first, range) = (draw_key(random), draw_range(random, 0));
    let second = Bytes::from([&draw_key(random)[..], b"+"].concat());
    let [one, two] = [&first, &second].map(|key| RequestPut(put(key.clone(), "v")));
    let txn = txn([one, RequestRange(range.clone()), two]);
    let output = store.run(Command::Txn(txn.clone())).unwrap();
    let response = store.reader().txn_response(&txn, &output).unwrap().responses.remove(1);
    let Some(ResponseRange(between)) = response.response else { panic!("{response:?}") };
    keys.insert(first);
    assert_eq!(between.count, count(keys, &range), "{range:?}");
    keys.insert(second);
}

#[test]
fn counts_are_right_at_every_revision() {
    let seeds = if std::env::var_os("CAMPAIGN").is_some() { 200 } else { 4 };
    for seed in 0..seeds {
        let random = &mut SmallRng::seed_from_u64(seed);
        let (mut store, mut keys) = (Store::default(), BTreeSet::<Bytes>::new());
        let mut states = BTreeMap::from([(1, keys.clone())]);
        for _ in 0..300 {
            match random.random_range(0..60) {
                0 => store.restart(),
                1..3 => {
                    let revision =
                        *states.keys().nth(random.random_range(0..states.len())).unwrap();
                    if store.run(Command::Compact(revision)).is_ok() {
                        states = states.split_off(&revision);
                    }
                }
                choice @ 3..15 => {
                    let key = draw_key(random);
                    let end = if choice < 5 { draw_key(random) } else { Bytes::new() };
                    keys.retain(|other| !within(other, &key, &end));
                    store.run(Command::DeleteRange(delete(key, end))).unwrap();
                }
                _ => create_two(&mut store, &mut keys, random),
            }
            store.reclaim(random.random_range(0..8));
            let reader = store.reader();
            states.insert(reader.revision(), keys.clone());
            for age in [0, random.random_range(0..9), random.random_range(0..states.len())] {
                let Some((revision, keys)) = states.iter().nth_back(age) else { continue };
                let range = draw_range(random, *revision);
                let (response, count) = (reader.range(&range).unwrap(), count(keys, &range));
                assert_eq!(response.count, count, "seed {seed}: {range:?}");
                assert_eq!(response.more, !range.count_only && count > range.limit);
            }
        }
    }
}
