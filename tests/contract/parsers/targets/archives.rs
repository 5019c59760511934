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
    };
    let mut seed = segment.to_bytes();
    seed.truncate(seed.len() - size_of::<u64>());
    Target { seeds: vec![seed], run: Box::new(run) }
}

fn run(input: &[u8]) -> bool {
    let checksum = xxh3_64(input);
    let sealed = [input, &checksum.to_be_bytes()].concat();
    let Ok(segment) = Segment::parse(sealed.clone().into()) else { return false };
    for change in &segment.changes {
        assert!((segment.after..=segment.last()).contains(&change.mod_revision));
        let time_ms = segment.time_of(change.mod_revision);
        assert!(segment.times.iter().any(|mark| mark.time_ms == time_ms));
    }
    assert_eq!(Segment::parse(segment.to_bytes().into()), Ok(segment));
    let truncated = sealed[..checksum as usize % sealed.len()].to_vec();
    assert!(Segment::parse(truncated.into()).is_err());
    true
}
