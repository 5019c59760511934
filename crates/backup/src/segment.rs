//! A segment of an archive: the v3 changes of consecutive revisions.
//!
//! Uncompressed, it is the line `gryadka-changes 1`, a [`Segment`] as protobuf, and the XXH3 of both
//! in eight big-endian bytes.

use std::collections::BTreeMap;

use bytes::Bytes;
use etcd_proto::KeyValue;
use etcd_proto::times::TimeMark;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

/// The version of the archive's file names and segments.
pub const ARCHIVE_FORMAT: u32 = 1;
const HEADING: &[u8] = b"gryadka-changes 1\n";

#[derive(Clone, PartialEq, Message)]
#[doc(hidden)]
pub struct Segment {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// It has all changes after this revision, up to that of its last change.
    #[prost(int64, tag = "2")]
    pub after: i64,
    /// In the order in which they happened. A deletion has version 0.
    #[prost(message, repeated, tag = "3")]
    pub changes: Vec<KeyValue>,
    /// The first one covers the first change.
    #[prost(message, repeated, tag = "4")]
    pub times: Vec<TimeMark>,
    /// The granted TTLs of the changes' leases, in seconds, unless they had ended already.
    #[prost(btree_map = "int64, int64", tag = "5")]
    pub leases: BTreeMap<i64, i64>,
    /// Set if its times say only when the changes arrived, and they may be as old as this.
    #[prost(int64, optional, tag = "6")]
    pub late_since_ms: Option<i64>,
}

impl Segment {
    /// The revision of its last change.
    pub fn last(&self) -> i64 {
        self.changes.last().map_or(self.after, |change| change.mod_revision)
    }

    /// The time of a revision, in milliseconds since the Unix epoch.
    pub fn time_of(&self, revision: i64) -> i64 {
        let covering = self.times.partition_point(|mark| mark.revision <= revision);
        self.times.get(covering.saturating_sub(1)).map_or(0, |mark| mark.time_ms)
    }

    pub fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADING.len() + self.encoded_len() + size_of::<u64>());
        bytes.extend(HEADING);
        self.encode(&mut bytes).expect("a vector grows");
        bytes.extend(xxh3_64(&bytes).to_be_bytes());
        bytes
    }

    pub fn parse(bytes: Bytes) -> Result<Segment, &'static str> {
        let (checked, checksum) = bytes.split_last_chunk().ok_or("it is cut off")?;
        if xxh3_64(checked) != u64::from_be_bytes(*checksum) {
            return Err("its checksum does not match");
        }
        let message = checked.strip_prefix(HEADING).ok_or("its format is unknown")?;
        let segment = Segment::decode(bytes.slice_ref(message)).map_err(|_| "it is malformed")?;
        let revisions = segment.changes.iter().map(|change| change.mod_revision);
        let is_valid = segment.changes.first().is_some_and(|it| it.mod_revision > segment.after)
            && revisions.is_sorted()
            && !segment.times.is_empty();
        is_valid.then_some(segment).ok_or("its revisions are out of order")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_changed_or_missing_byte_is_noticed() {
        let segment = Segment {
            changes: vec![KeyValue { key: "k".into(), mod_revision: 5, ..KeyValue::default() }],
            times: vec![TimeMark { revision: 5, time_ms: 9 }],
            ..Segment::default()
        };
        let whole = segment.to_bytes();
        assert_eq!(Segment::parse(whole.clone().into()), Ok(segment));
        for at in 0..whole.len() {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            assert!(Segment::parse(damaged.into()).is_err(), "byte {at}");
            assert!(Segment::parse(whole[..at].to_vec().into()).is_err(), "cut off at {at}");
        }
    }
}
