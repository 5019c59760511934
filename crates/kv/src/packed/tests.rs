//! Each collection is compared with its counterpart in the standard library.

use std::collections::BTreeMap;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::packed::{Interner, KeyList, PrefixMap, Table, read_varints, write_varint};

/// One of few numbers, which differ in any of their bytes.
fn number(random: &mut SmallRng) -> u64 {
    let small = random.random_range(0..4_u64);
    [small, small << 7, small << 31, !small][random.random_range(0..4)]
}

fn string(random: &mut SmallRng) -> Vec<u8> {
    let prefix: &[u8] = [&b""[..], b"/a", b"/a/long/prefix", &[0; 110]][random.random_range(0..4)];
    let rest = (0..random.random_range(0..7)).map(|_| random.random_range(0..2) * 255);
    prefix.iter().copied().chain(rest).collect()
}

/// Collections grow and shrink in turn.
fn grows(random: &mut SmallRng, step: usize) -> bool {
    random.random_bool([0.9, 0.5, 0.0][step / 1000 % 3])
}

#[test]
fn a_table_behaves_like_an_ordered_map() {
    let random = &mut SmallRng::seed_from_u64(1);
    let mut table = Table::<2, 4>::default();
    let mut model = BTreeMap::new();
    for step in 0..18_000 {
        let record = [(); 4].map(|()| number(random));
        let key = [record[0], record[1]];
        assert_eq!(table.get(key), model.get(&key).copied());
        assert!(table.ascending(key).take(9).eq(model.range(key..).take(9).map(|it| *it.1)));
        assert!(
            table.descending(key).take(9).eq(model.range(..=key).rev().take(9).map(|it| *it.1))
        );
        if step % 211 == 0 {
            check_searches(&table, &model, record[2]);
            let rest = model.split_off(&key);
            let removed = table.remove_before(key);
            assert_eq!(removed.len(), model.len());
            assert_eq!(removed.memory_bytes(), removed.recounted_bytes());
            assert!(removed.iter().eq(std::mem::replace(&mut model, rest).into_values()));
        } else if grows(random, step) {
            assert_eq!(table.insert(record), model.insert(key, record));
        } else {
            assert_eq!(table.remove_if(key, |_| false), None);
            assert_eq!(table.remove(key), model.remove(&key));
        }
        assert_eq!(table.len(), model.len());
        assert_eq!(table.memory_bytes(), table.recounted_bytes());
        assert!(table.leaf_count() <= 2 + table.len() / 2);
    }
}

fn check_searches(table: &Table<2, 4>, model: &BTreeMap<[u64; 2], [u64; 4]>, value: u64) {
    let mut finder = table.finder();
    for (key, record) in model.iter().chain(model.iter().rev()) {
        assert_eq!(finder.get(*key), Some(*record));
    }
    for field in 0..4 {
        let mut selected = Vec::new();
        let mut next = Some([0; 2]);
        while let Some(from) = next {
            next = table.select(from, field, value, 3, |record| selected.push(*record));
        }
        assert!(selected.iter().eq(model.values().filter(|it| it[field] == value)));
    }
}

#[test]
fn a_prefix_map_behaves_like_an_ordered_map() {
    let random = &mut SmallRng::seed_from_u64(2);
    let mut map = PrefixMap::default();
    let mut model = BTreeMap::<Vec<u8>, Vec<u8>>::new();
    for step in 0..12_000 {
        let key = string(random);
        assert_eq!(map.get(&key), model.get(&key).map(Vec::as_slice));
        let has_tombstones = random.random();
        let mut cursor = if has_tombstones { map.cursor(&key) } else { map.live_cursor(&key) };
        let stride = random.random_range(1..12);
        let mut expected = model
            .range(key.clone()..)
            .filter(|it| has_tombstones || it.1.is_empty())
            .step_by(stride);
        for _ in 0..3 {
            let entry = cursor.key().map(|key| (key, cursor.value()));
            assert_eq!(entry, expected.next().map(|(key, value)| (&key[..], &value[..])));
            cursor.skip(stride);
        }
        if grows(random, step) {
            let value = vec![step as u8; step % 4];
            map.update(&key, |_| (&value, !value.is_empty()));
            model.insert(key, value);
        } else {
            map.remove(&key);
            model.remove(&key);
        }
        if step % 50 == 0 {
            assert_eq!(map.memory_bytes(), map.recounted_bytes());
            assert_eq!(map.live_count(), model.values().filter(|it| it.is_empty()).count());
        }
    }
    model.keys().for_each(|key| map.remove(key));
    assert_eq!(map.leaf_count(), 1);
}

#[test]
fn a_key_list_returns_what_was_pushed() {
    let random = &mut SmallRng::seed_from_u64(3);
    let mut keys = Vec::from_iter((0..101).map(|_| string(random)));
    keys.sort();
    let mut list = KeyList::default();
    keys.iter().for_each(|key| list.push(key));
    assert_eq!(Vec::from_iter((0..list.len()).map(|at| list.key(at))), keys);
    for key in &keys {
        assert_eq!(list.partition_point(|it| it < &key[..]), keys.partition_point(|it| it < key));
    }
}

#[test]
fn an_interner_keeps_each_string_once_and_only_while_it_is_referenced() {
    let random = &mut SmallRng::seed_from_u64(4);
    let mut interner = Interner::default();
    let mut held = Vec::new();
    for step in 0..9_000 {
        if grows(random, step) {
            let string = string(random);
            held.push((string.clone(), interner.acquire(&string)));
        } else if !held.is_empty() {
            let (string, id) = held.swap_remove(random.random_range(0..held.len()));
            assert_eq!(interner.get(id), string);
            interner.release(id);
        }
        if step % 333 == 0 {
            assert_eq!(interner.miscounted_bytes(), 0);
            assert_eq!(interner.count(), BTreeMap::from_iter(held.clone()).len());
        }
    }
    assert_eq!(interner.count(), 0);
}

#[test]
fn only_the_shortest_encoding_of_a_number_is_read() {
    let mut bytes = Vec::new();
    [0, 127, 128, u64::MAX].into_iter().for_each(|it| write_varint(it, |byte| bytes.push(byte)));
    assert_eq!(read_varints(&bytes), Some([0, 127, 128, u64::MAX, 0]));
    for invalid in [&bytes[..], &[0x80], &[0x80, 0], &[0xff; 11], &[&[0xff; 9][..], &[2]].concat()]
    {
        assert_eq!(read_varints::<3>(invalid), None);
    }
}
