use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use super::*;

fn history_row(revision: u64, name: &[u8], tail: &[u8]) -> Vec<u8> {
    let length = match name.len() {
        length @ ..0x80 => vec![length as u8],
        length => vec![length as u8 | 0x80, (length >> 7) as u8],
    };
    [&[0xf7][..], &revision.to_be_bytes(), &[0; 5], &length, name, tail].concat()
}

fn draw_change<'a>(random: &mut SmallRng, key: &'a [u8]) -> Change<'a> {
    let space = random.random_range(0..3);
    match random.random_range(0..200) {
        0 => Change::RemoveBefore { space, key },
        1 => Change::Drop { space },
        2..60 => Change::Remove { space, key },
        _ => Change::Put { space, key, value: &[] },
    }
}

/// Keys that begin alike, some another one, some with zeros.
fn draw_key(random: &mut SmallRng) -> Vec<u8> {
    if random.random_ratio(1, 3) {
        let name = vec![random.random_range(0..2); [0, 3, 200, 1010][random.random_range(0..4)]];
        let tail = Vec::from_iter(
            (0..random.random_range(0..8)).map(|_| [0, 1, 0x81][random.random_range(0..3)]),
        );
        let mut row = history_row(random.random_range(240..270), &name, &tail);
        row.truncate(if random.random_ratio(1, 4) {
            random.random_range(1..20)
        } else {
            row.len()
        });
        row[0] = if random.random_ratio(1, 5) { 0xfa } else { row[0] };
        return row;
    }
    let begin: &[u8] = [&b""[..], b"/a/common/beginning", b"\0\0\0"][random.random_range(0..3)];
    let rest = (0..random.random_range(0..12)).map(|_| random.random_range(0..2));
    begin.iter().copied().chain(rest).collect()
}

#[test]
fn changes_that_are_merged_come_to_the_same_as_one_by_one() {
    let mut random = SmallRng::seed_from_u64(1);
    for _ in 0..200 {
        let (mut merged, mut applied) = (Builder::default(), Index::default());
        for segment in 0..4 {
            let keys: Vec<_> = (0..400).map(|_| draw_key(&mut random)).collect();
            for (offset, key) in (0..).zip(&keys[..random.random_range(0..400)]) {
                let change = draw_change(&mut random, key);
                let place = RecordLocation::new(segment, offset, 10 + offset);
                commit(&mut applied, change, place);
                merged.push(&change, place);
            }
        }
        let merged = merged.finish();
        assert!(merged.all().eq(applied.all()));
        assert_eq!(merged.names.count(), applied.names.count());
        assert_eq!(merged.deletion_bytes(), applied.deletion_bytes());
        for segment in 0..4 {
            assert_eq!(merged.live_bytes_in(segment), applied.live_bytes_in(segment));
        }
    }
}

type Model = BTreeMap<(u32, Vec<u8>), RecordLocation>;

/// `RecordLocation`'s own comparison leaves `since` out.
fn exactly((key, place): (impl AsRef<[u8]>, RecordLocation)) -> (Vec<u8>, RecordLocation, u32) {
    (key.as_ref().to_vec(), place, place.since)
}

fn compare(index: &Index, view: Option<ViewId>, model: &Model, random: &mut SmallRng) {
    let space = random.random_range(0..2);
    let all = model.iter().filter(|it| it.0.0 == space).map(|it| exactly((&it.0.1, *it.1)));
    let all = Vec::from_iter(all);
    assert_eq!(index.last(view, space).map(exactly).as_ref(), all.last());
    let mut ends = [draw_key(random), draw_key(random)];
    ends.sort();
    let bounds = (Bound::Excluded(&ends[0][..]), Bound::Included(&ends[1][..]));
    let within = all.iter().filter(|it| ends[0] < it.0 && it.0 <= ends[1]).cloned();
    assert!(index.range(view, space, bounds).map(exactly).eq(within.clone()));
    let places = index.places(view.unwrap_or(index.current_view()), space, bounds, 5);
    assert!(places.into_iter().eq(within.take(5).map(|it| it.1)));
    let keys = Vec::from_iter(all.iter().map(|it| &it.0).chain(&ends).map(Vec::as_slice));
    let found = index.get_many(view.unwrap_or(index.current_view()), space, &keys);
    for (key, found) in keys.iter().zip(found) {
        assert_eq!(found, model.get(&(space, key.to_vec())).copied());
        assert_eq!(found, index.get(view, space, key));
    }
}

fn apply_to_model(model: &mut Model, change: Change<'_>, place: RecordLocation) {
    match change {
        Change::Put { space, key, .. } => {
            let since = model.get(&(space, key.into())).map_or(place.segment, |old| old.since);
            model.insert((space, key.into()), RecordLocation { since, ..place });
        }
        Change::Remove { space, key } => drop(model.remove(&(space, key.into()))),
        Change::RemoveBefore { space, key } => {
            model.retain(|it, _| it.0 != space || it.1[..] >= *key)
        }
        Change::Drop { space } => model.retain(|it, _| it.0 != space),
    }
}

fn commit(index: &mut Index, change: Change<'_>, place: RecordLocation) {
    let mut garbage = Garbage::default();
    index.begin_commit(&mut garbage);
    index.apply(&change, place, &mut garbage);
    garbage.free(|removed| index.subtract(removed));
}

#[test]
fn packed_and_whole_keys_behave_like_one_map_in_every_view() {
    let random = &mut SmallRng::seed_from_u64(2);
    let keys = Vec::from_iter((0..300).map(|_| draw_key(random)));
    let mut index = Index::default();
    let mut model = Model::new();
    let mut views = Vec::new();
    for step in 1..8_000 {
        let key = &keys[random.random_range(0..keys.len())];
        let change = draw_change(random, key);
        let place = RecordLocation::new(step / 20, step, 15 + step % 300);
        commit(&mut index, change, place);
        apply_to_model(&mut model, change, place);
        if step % 40 > 0 {
            continue;
        }
        compare(&index, None, &model, random);
        views.retain(|_| random.random_bool(0.6));
        views.push((index.begin_view(), model.clone()));
        views.iter().for_each(|(view, model)| compare(&index, Some(**view), model, random));
        let mut found = Vec::new();
        let mut next = Some((0, SearchPosition::START));
        while let Some(from) = next {
            next = index.search(place.segment - 1, from, 9, &mut found);
        }
        assert!(found.iter().all(|put| index.is_live(put)));
        let bytes: u32 = found.iter().map(|put| put.2.bytes).sum();
        assert_eq!(index.live_bytes_in(place.segment - 1), u64::from(bytes));
    }
    (0..3).for_each(|space| commit(&mut index, Change::Drop { space }, RecordLocation::ABSENT));
    assert!(index.names.count() > 0);
    views.clear();
    commit(&mut index, Change::Drop { space: 0 }, RecordLocation::ABSENT);
    assert_eq!((index.names.count(), index.live_bytes(), index.deletion_bytes()), (0, 0, 0));
}

#[test]
fn the_versions_of_a_key_share_its_name_in_all_spaces() {
    let mut index = Index::default();
    for revision in 0..1000 {
        let key = &history_row(
            revision,
            &vec![b'k'; [59, 300][revision as usize % 2]],
            &[2, revision as u8 % 128, 2, 0, 100],
        );
        let put = Change::Put { space: revision as u32 % 3, key, value: &[] };
        commit(&mut index, put, RecordLocation::new(1, 0, 99));
    }
    assert_eq!(index.names.count(), 2);
}

#[test]
fn loaded_keys_count_as_dense_until_changes_have_spread_them() {
    let (mut names, place) = (Interner::default(), RecordLocation::new(1, 0, 99));
    let key = |number: u32| number.to_be_bytes();
    let [mut loaded, mut grown] = [RecordLocations::default(), RecordLocations::default()];
    loaded.extend_whole((0..1100).map(|it| (key(it)[..].into(), place)), 1100);
    for number in 0..1100 {
        grown.update(&key(number), &mut names, |_| place);
    }
    let dense_bytes = loaded.memory_bytes();
    assert_eq!(2 * dense_bytes, grown.memory_bytes());
    loaded.remove(&key(0), &mut names);
    grown.remove(&key(0), &mut names);
    assert_eq!(loaded.memory_bytes(), dense_bytes, "a gap frees nothing");
    for number in 1100..1200 {
        loaded.update(&key(number), &mut names, |_| place);
        grown.update(&key(number), &mut names, |_| place);
    }
    assert_eq!(loaded.memory_bytes(), grown.memory_bytes());
}
