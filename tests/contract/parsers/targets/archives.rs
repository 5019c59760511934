//! Segments of an archive: what is accepted has a time for each change, survives being written
//! again, and is rejected when truncated.

use backup::Segment;
use etcd_proto::KeyValue;
use etcd_proto::times::TimeMark;
use xxhash_rust::xxh3::xxh3_64;

use super::Target;

pub fn target() -> Target {
    let change = |key: &'static str, mod_revision, version, lease| KeyValue {
        key: key.into(),
        value: "value".into(),
        create_revision: 2,
        mod_revision,
        version,
        lease,
    };
    let mark = |revision, time_ms| TimeMark { revision, time_ms };
    let segment = Segment {
        cluster_id: 31,
        after: 4,
        changes: vec![change("/a", 5, 2, 0), change("/b", 5, 1, 77), change("/a", 9, 0, 0)],
        times: vec![mark(5, 1_800_000_000_000), mark(9, 1_800_000_000_250)],
        leases: [(77, 60)].into(),
        late_since_ms: Some(1_799_999_999_000),
        id: 0xabc,
        part: 0,
        has_more: false,
        has_cluster_times: true,
        users_version: Some(3),
    };
    let mut seed = segment.to_bytes();
    seed.truncate(seed.len() - size_of::<u64>());
    Target { seeds: vec![seed, in_parts(&segment)], run: Box::new(run) }
}

/// A file of format 2 with one part for each change.
fn in_parts(segment: &Segment) -> Vec<u8> {
    let mut file = Vec::new();
    let empty = Segment { changes: Vec::new(), ..segment.clone() };
    for (at, change) in segment.changes.iter().enumerate() {
        let has_more = at + 1 < segment.changes.len();
        let part =
            Segment { changes: vec![change.clone()], part: at as u64, has_more, ..empty.clone() };
        part.write_part(&mut file).unwrap();
    }
    file
}

fn changes_of(file: &[u8]) -> Option<Vec<KeyValue>> {
    let parts = Result::<Vec<_>, _>::from_iter(Segment::read_parts(file)).ok()?;
    Some(parts.into_iter().flat_map(|part| part.changes).collect())
}

fn run(input: &[u8]) -> bool {
    if let Some(changes) = changes_of(input) {
        assert!(changes.is_sorted_by_key(|change| change.mod_revision));
        return true;
    }
    let checksum = xxh3_64(input);
    let sealed = [input, &checksum.to_be_bytes()].concat();
    let Ok(segment) = Segment::parse(sealed.clone().into()) else { return false };
    for change in &segment.changes {
        assert!((segment.after..=segment.last()).contains(&change.mod_revision));
        let time_ms = segment.time_of(change.mod_revision);
        assert!(segment.times.iter().any(|mark| mark.time_ms == time_ms));
    }
    let file = in_parts(&segment);
    assert_eq!(changes_of(&file).as_ref(), Some(&segment.changes));
    assert_eq!(changes_of(&file[..checksum as usize % file.len()]), None);
    assert_eq!(changes_of(&file.repeat(2)), None);
    assert_eq!(Segment::parse(segment.to_bytes().into()), Ok(segment));
    let truncated = sealed[..checksum as usize % sealed.len()].to_vec();
    assert!(Segment::parse(truncated.into()).is_err());
    true
}
