//! Unions of key ranges, for permission checks. Each role has a set of readable and a set of
//! writable `Ranges`, and `cover` decides whether a user's roles together permit a request.
//!
//! In etcd's notation, a range is a `key` and an exclusive `range_end`. An empty end means only
//! `key`, and the end `\0` means all keys from `key` on.

use etcd_proto::Permission;

/// An exclusive upper bound.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum End {
    Before(Vec<u8>),
    Open,
}

impl End {
    /// Converts etcd's `range_end`. A range with an empty or inverted end covers only `key`.
    fn of(key: &[u8], range_end: &[u8]) -> End {
        match range_end {
            b"\0" => End::Open,
            end if end > key => End::Before(end.into()),
            _ => End::Before([key, b"\0"].concat()),
        }
    }

    fn is_after(&self, key: &[u8]) -> bool {
        !matches!(self, End::Before(end) if end.as_slice() <= key)
    }
}

/// Sorted ranges that neither overlap nor touch.
pub struct Ranges(Vec<(Vec<u8>, End)>);

impl Ranges {
    pub(crate) fn union<'a>(permissions: impl Iterator<Item = &'a Permission>) -> Self {
        let mut ranges: Vec<_> = permissions
            .map(|it| (first(&it.key).to_vec(), End::of(&it.key, &it.range_end)))
            .collect();
        ranges.sort();
        // `dedup_by` drops the later of two joined ranges, so the earlier one takes the higher end.
        ranges.dedup_by(|(start, end), (_, previous_end)| {
            let is_joined = *previous_end >= End::Before(start.clone());
            if is_joined && *end > *previous_end {
                std::mem::swap(end, previous_end);
            }
            is_joined
        });
        Ranges(ranges)
    }

    /// The end of the range that contains a key.
    pub(crate) fn end_after(&self, key: &[u8]) -> Option<&End> {
        let count = self.0.partition_point(|(start, _)| start.as_slice() <= key);
        self.0[..count].last().map(|(_, end)| end).filter(|end| end.is_after(key))
    }
}

/// Returns a range's first key. No key is empty, so an empty start becomes the lowest key, `\0`.
fn first(key: &[u8]) -> &[u8] {
    if key.is_empty() { b"\0" } else { key }
}

/// Whether `sets` together contain all of the range `key..end`, given in etcd's notation.
pub fn cover<'a>(sets: impl Iterator<Item = &'a Ranges> + Clone, key: &[u8], end: &[u8]) -> bool {
    let reach = |key: &[u8]| sets.clone().filter_map(|set| set.end_after(key)).max();
    let mut reached = reach(first(key));
    if end.is_empty() {
        return reached.is_some();
    }
    let needed = End::of(key, end);
    // Hop from the end of one range to a range that contains that end, until there is a gap or the
    // needed end is reached.
    while let Some(bound @ End::Before(next)) = reached
        && *bound < needed
    {
        reached = reach(next);
    }
    reached.is_some()
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::key_range::Span;

    #[test]
    fn a_range_is_covered_exactly_if_each_of_its_keys_is() {
        let bounds = ["a", "a\0", "b", "b\0", "c", "d", "e"];
        // One key of each gap between the bounds.
        let keys = ["a", "a\0", "a1", "b", "b\0", "b1", "c", "c1", "d", "d1", "e", "e1"];
        let random = &mut SmallRng::seed_from_u64(1);
        let mut range = || {
            let start = random.random_range(0..bounds.len());
            let ends = [&bounds[start + 1..], &["", "\0"]].concat();
            let range_end = ends[random.random_range(0..ends.len())].into();
            Permission { key: bounds[start].into(), range_end, perm_type: 0 }
        };
        let has =
            |it: &Permission, key: &str| Span::new(&it.key, &it.range_end).contains(key.as_ref());
        for _ in 0..5000 {
            let (granted, asked) = ([(); 4].map(|()| range()), range());
            let sets = Vec::from_iter(granted.chunks(2).map(|role| Ranges::union(role.iter())));
            let expected =
                keys.iter().all(|key| !has(&asked, key) || granted.iter().any(|it| has(it, key)));
            let found = cover(sets.iter(), &asked.key, &asked.range_end);
            assert_eq!(found, expected, "{asked:?} of {granted:?}");
        }
    }
}
