//! A segment: the file in a continuous backup (archive) with the v3 changes of a revision range.
//!
//! A *part* is the line `gryadka-changes 1`, a [`Segment`] as protobuf, and the XXH3 of both in
//! eight big-endian bytes. In format 1, an uncompressed file is one part. In format 2, it is a
//! series of parts, each after its length in four big-endian bytes. A revision may span several
//! parts, so neither the writer nor a reader has to hold all of it.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};

use bytes::Bytes;
use etcd_proto::KeyValue;
use etcd_proto::times::TimeMark;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

/// The version of an archive's files. Format 3 has the segments of format 2, and adds increments
/// (`increment.rs`) and packs, which are files that bundle many small ones.
pub const ARCHIVE_FORMAT: u32 = 3;
/// The size limit when reading a part of format 2. Writers produce far smaller parts.
const MAX_PART_BYTES: u32 = 1 << 30;
const HEADING: &[u8] = b"gryadka-changes 1\n";

#[derive(Clone, PartialEq, Message)]
pub struct Segment {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// The segment has all changes after this revision, up to the revision of its last change.
    #[prost(int64, tag = "2")]
    pub after: i64,
    /// The changes, in the order in which they happened. A deletion has version 0.
    #[prost(message, repeated, tag = "3")]
    pub changes: Vec<KeyValue>,
    /// Timestamps, each of which applies from its revision on. The first covers the first change.
    #[prost(message, repeated, tag = "4")]
    pub times: Vec<TimeMark>,
    /// The granted TTL in seconds of each lease that the changes use. Ended leases are missing.
    #[prost(btree_map = "int64, int64", tag = "5")]
    pub leases: BTreeMap<i64, i64>,
    /// If set, the changes may be older than `times` says, but not older than this Unix time. It is
    /// set if the writer began the segment while catching up and some changes lack cluster times.
    #[prost(int64, optional, tag = "6")]
    pub late_since_ms: Option<i64>,
    /// The ID that also appears in the segment's file name; 0 in format 1.
    #[prost(uint64, tag = "7")]
    pub id: u64,
    /// The number of parts before this one.
    #[prost(uint64, tag = "8")]
    pub part: u64,
    /// Whether another part follows.
    #[prost(bool, tag = "9")]
    pub has_more: bool,
    /// Whether `times` are known to come from the cluster, rather than being arrival times.
    #[prost(bool, tag = "10")]
    pub has_cluster_times: bool,
    /// In the last part, the version of the users and roles after the last change, if it is known.
    #[prost(uint64, optional, tag = "11")]
    pub users_version: Option<u64>,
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

    /// Appends this part to a file of format 2.
    pub fn write_part(&self, output: &mut dyn Write) -> io::Result<()> {
        let bytes = self.to_bytes();
        let length = u32::try_from(bytes.len()).ok().filter(|it| *it <= MAX_PART_BYTES);
        output.write_all(&length.ok_or(io::ErrorKind::FileTooLarge)?.to_be_bytes())?;
        output.write_all(&bytes)
    }

    /// Iterates over the parts in a file of format 2. The iterator ends after the first error.
    pub fn read_parts(mut input: impl Read) -> impl Iterator<Item = io::Result<Segment>> {
        let mut expected = Some(0);
        let mut revision = i64::MIN;
        std::iter::from_fn(move || {
            let number = expected.take()?;
            Some(Segment::read_part(&mut input).and_then(|part| {
                if part.part != number || part.changes[0].mod_revision < revision {
                    return Err(io::Error::other("its parts are out of order"));
                }
                if !part.has_more && input.read(&mut [0])? > 0 {
                    return Err(io::Error::other("it has data after its end"));
                }
                expected = part.has_more.then_some(number + 1);
                revision = part.last();
                Ok(part)
            }))
        })
    }

    fn read_part(input: &mut dyn Read) -> io::Result<Segment> {
        let mut length = [0; size_of::<u32>()];
        input.read_exact(&mut length)?;
        let length = u32::from_be_bytes(length);
        let mut bytes = Vec::new();
        if input.take(length.min(MAX_PART_BYTES).into()).read_to_end(&mut bytes)? != length as usize
        {
            return Err(io::Error::other("it is cut off"));
        }
        Segment::parse(bytes.into()).map_err(io::Error::other)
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
